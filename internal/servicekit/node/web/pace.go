package web

import (
	"io"
	"net/http"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node"
)

// pacedReader is a large body, which must arrive at a minimum pace while other requests need its memory.
type pacedReader struct {
	body  io.Reader
	pacer node.Pacer
}

func (q *Request) pace(body io.Reader) *pacedReader {
	interrupt := func() error { return http.NewResponseController(q.W).SetReadDeadline(time.Now()) }
	return &pacedReader{body: body, pacer: node.Pacer{Contended: q.upload.Contended, Interrupt: interrupt}}
}

// Read implements io.Reader.
func (r *pacedReader) Read(b []byte) (int, error) {
	return r.pacer.Transfer(func() (int, error) { return r.body.Read(b) })
}

// pacedWriter does the same for the response to a request that holds memory.
type pacedWriter struct {
	http.ResponseWriter
	q     *Request
	pacer *node.Pacer // nil until it is needed
}

// supervisor returns the pacer, or nil if the request holds no memory.
func (w *pacedWriter) supervisor() *node.Pacer {
	q := w.q
	if !q.Share.Held() && !q.upload.Held() && q.Budget == nil {
		return nil
	}

	if w.pacer == nil {
		w.pacer = &node.Pacer{Contended: q.contended, Interrupt: func() error {
			return http.NewResponseController(w.ResponseWriter).SetWriteDeadline(time.Now())
		}}
	}
	return w.pacer
}

// contended reports whether q holds memory that other requests need.
func (q *Request) contended() bool {
	return (q.Share.Held() && q.node.RepliesContended()) || q.upload.Contended() || (q.Budget != nil && q.Budget.Contended())
}

// Write implements io.Writer.
func (w *pacedWriter) Write(b []byte) (int, error) {
	pacer := w.supervisor()
	if pacer == nil {
		return w.ResponseWriter.Write(b)
	}
	return pacer.Write(w.ResponseWriter, b)
}

// FlushError serves http.ResponseController.
func (w *pacedWriter) FlushError() error {
	conn, pacer := http.NewResponseController(w.ResponseWriter), w.supervisor()
	if pacer == nil {
		return conn.Flush()
	}
	_, err := pacer.Transfer(func() (int, error) { return 0, conn.Flush() })
	return err
}

// Unwrap serves http.ResponseController.
func (w *pacedWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
