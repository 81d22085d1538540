package watch

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/servicekit/kvapi"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node/web"
)

const (
	// OpenMax bounds the concurrent watches of a replica.
	OpenMax = 4096
	// WriteTimeout is how long a client may take to read one change.
	WriteTimeout = 10 * time.Second
	// An idle stream sends a progress notification every ProgressInterval, after a barrier that may take
	// BarrierTimeout. A client switches replicas if it receives nothing for longer than their sum.
	ProgressInterval = 5 * time.Second
	BarrierTimeout   = 2 * time.Second
	// PollBytes ends the response to a long poll, after the entry that takes it beyond that size.
	PollBytes = 1 << 20

	// pollTime is the default wait of a long poll, and pollTimeMax the longest.
	pollTime    = 10 * time.Second
	pollTimeMax = time.Minute
)

// ErrTooMany refuses a watch beyond OpenMax.
var ErrTooMany = node.Busy("there are " + strconv.Itoa(OpenMax) + " watches at this replica already")

// WantsEvents reports whether a request asks for server-sent events instead of a long poll.
func WantsEvents(q *web.Request) bool {
	return strings.Contains(q.Header.Get("Accept"), web.EventsType)
}

// WaitOf returns how long a long poll may wait.
func WaitOf(q *web.Request) (time.Duration, error) {
	if !q.Params.Has("wait") {
		return pollTime, nil
	}
	wait, err := time.ParseDuration(q.Params.Get("wait"))
	if err != nil || wait < 0 || wait > pollTimeMax || WantsEvents(q) {
		return 0, web.BadRequest("wait must be a duration of at most a minute, such as 10s, and is not allowed for event streams")
	}
	return wait, nil
}

// FromOf returns the index at which a request wants to start, or zero if it names none.
func FromOf(q *web.Request) (uint64, error) {
	last := q.Header.Get("Last-Event-ID") // a browser resumes with its original URL and this header
	if last == "" && !q.Params.Has("from") {
		return 0, nil
	}
	n, err := strconv.ParseUint(cmp.Or(last, q.Params.Get("from")), 10, 63)
	if err != nil {
		return 0, web.BadRequest("from must be a log index, such as the Index of a response plus one")
	}
	if last != "" {
		n++
	}
	return max(n, 1), nil
}

// SuspendTimeouts lifts the server's timeouts, which count from the request on. The read timeout would cancel the
// context of a connected client, and the write timeout would swallow a late error. The function that it returns limits
// the time for the rest of the response.
func SuspendTimeouts(q *web.Request, writeTimeout time.Duration) (resume func()) {
	conn := http.NewResponseController(q.W)
	_, _ = conn.SetReadDeadline(time.Time{}), conn.SetWriteDeadline(time.Time{})
	return func() {
		var deadline time.Time // a server without a write timeout would not reset it for the next request
		if s, ok := q.Context().Value(http.ServerContextKey).(*http.Server); ok && s.WriteTimeout > 0 {
			deadline = time.Now().Add(writeTimeout)
		}
		_ = conn.SetWriteDeadline(deadline)
	}
}

// Writer writes a response piece by piece, each within Timeout. After an error it writes nothing more.
type Writer struct {
	W       http.ResponseWriter
	Timeout time.Duration
	Sent    int // bytes
	Err     error

	brief   bool // see kvapi.BriefHeader
	resumes bool // the request names its starting index
	known   int  // the bytes of Sent that have told the client nothing new
}

// errBrief ends a brief stream.
var errBrief = errors.New("the client has asked for a brief stream")

// NewWriter returns the writer of the response to a request.
func NewWriter(q *web.Request, timeout time.Duration) *Writer {
	from, _ := FromOf(q) // the route has checked it
	return &Writer{W: q.W, Timeout: timeout, brief: q.Header.Get(kvapi.BriefHeader) != "", resumes: from != 0}
}

// Write writes a piece.
func (w *Writer) Write(text string) {
	if w.Err == nil {
		_ = http.NewResponseController(w.W).SetWriteDeadline(time.Now().Add(w.Timeout))
		_, w.Err = io.WriteString(w.W, text)
		w.Sent += len(text)
	}
}

// Flush sends what has been written. It sets Err if the stream must end.
func (w *Writer) Flush() {
	if w.Err == nil {
		w.Err = http.NewResponseController(w.W).Flush()
	}
	if w.Err == nil && w.brief && w.Sent > w.known {
		w.Err = errBrief
	}
}

// BeginEvents begins a stream of server-sent events at an index.
func (w *Writer) BeginEvents(from uint64) {
	web.BeginStream(w.W, web.EventsType)
	w.Write("retry: 200\n")
	w.Progress(from)
	if w.resumes {
		w.known = w.Sent
	}
}

// Progress tells a client to resume at an index. The event has data because some clients, such as npm's eventsource,
// forget the ID of an event without data. Its type keeps it from onmessage, and to a client that ignores types it is an
// empty list of changes.
func (w *Writer) Progress(from uint64) {
	w.Write(fmt.Sprintf("id: %d\nevent: progress\ndata: []\n\n", from-1))
}
