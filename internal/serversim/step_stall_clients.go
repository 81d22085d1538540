package serversim

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

// Stallable is implemented by a Workload whose clients can stall. Those of Guarded.Forbidden send an incomplete write.
type Stallable interface {
	Guarded
	// Reads returns the requests that show what the Writers have written.
	Reads(c *Cluster) Reads
	// Writers returns a new client of a process for each protocol.
	Writers(p *Process) []Writer
}

// Reads has the paths of a stream of server-sent events and of a read, and the same read as an inline Redis command.
type Reads struct{ Stream, Path, Redis string }

// A Writer makes one attempt at a write of at least that many bytes. It returns the write's index, or zero if the protocol
// does not tell. No connection breaks while it is used, so Check must report a write that takes effect without an answer.
type Writer func(ctx context.Context, bytes int) (index uint64, err error)

// Unanswered is what a Writer records as the answer to a write that got none.
const Unanswered = "none, so it must have no effect: only a graceful stop can have ended its connection"

const (
	// A stalled client has this many connections, so that it can occupy all of a small pool.
	stalledHTTP, stalledRedis = 48, 8
	// stalledBodyBytes is the size that it announces for a request. Together they exceed node.UploadsBytesMax.
	stalledBodyBytes = 768 << 10
	// largeWrites of largeWriteBytes each are more than the buffers of a connection hold.
	largeWrites, largeWriteBytes = 4, 32 << 10
)

// stallClient opens the connections of a client that stops in the middle of its requests, or never reads its replies or its
// streams. They stay open until stalled is done.
func (s *Step) stallClient(stalled context.Context, load Stallable, p *Process) {
	w, c := s.world, p.Cluster
	reads := load.Reads(c)
	var request, command string
	switch {
	case s.Is("sender"):
		write := load.Forbidden(c)
		request = w.requestHead(write.Method, write.Path, fmt.Sprint("Content-Length: ", stalledBodyBytes)) + write.Body
		command = write.Redis
	case s.Is("reader"):
		p.mustSucceed("a large write", func(ctx context.Context) error {
			_, err := load.Writers(p)[0](ctx, largeWriteBytes)
			return err
		})
		request = strings.Repeat(w.requestHead(http.MethodGet, reads.Path), largeWrites)
		command = strings.Repeat(reads.Redis+"\r\n", largeWrites)
	default:
		request = w.requestHead(http.MethodGet, reads.Stream, "Accept: text/event-stream")
	}

	send := func(text string, dial func(context.Context) (net.Conn, error)) {
		p.mustSucceed("a connection", func(ctx context.Context) error {
			conn, err := dial(ctx)
			if err != nil {
				return err
			}
			context.AfterFunc(stalled, func() { _ = conn.Close() })
			if _, err := conn.Write([]byte(text)); err != nil || !s.Is("stream") {
				return err
			}
			return awaitStatusOK(ctx, conn) // the stream must have begun before the writes that fill it
		})
	}
	for range stalledHTTP {
		send(request, func(ctx context.Context) (net.Conn, error) { return c.dialSecurely(ctx, "tcp", ClientAddress(p.Slot)) })
	}
	for i := 0; command != "" && i < stalledRedis; i++ {
		send(command, func(ctx context.Context) (net.Conn, error) { return c.DialRedis(ctx, p.Slot) })
	}
	Sleep(stalled, 2*w.CommitTime()) // for the requests to begin
}

// awaitStatusOK reads no more of a response than its status, which must be 200.
func awaitStatusOK(ctx context.Context, conn net.Conn) error {
	const want = "HTTP/1.1 200"
	deadline, _ := ctx.Deadline()
	_ = conn.SetReadDeadline(deadline) // the read reports a broken connection

	got := make([]byte, len(want))
	if _, err := io.ReadFull(conn, got); err != nil {
		return err
	}
	if string(got) != want {
		return fmt.Errorf("the response begins with %q", got)
	}
	return nil
}

// requestHead returns an HTTP request without its body.
func (w *World) requestHead(method, path string, header ...string) string {
	lines := append([]string{method + " " + path + " HTTP/1.1", "Host: localhost"}, header...)
	if tokens := w.clientTokens(); tokens != nil {
		lines = append(lines, "Authorization: Bearer "+tokens[0])
	}
	return strings.Join(lines, "\r\n") + "\r\n\r\n"
}

// healthyStream is a stream of server-sent events whose client keeps reading. Unlike the Go client, it never switches to
// another replica, which would hide a delay.
type healthyStream struct {
	delivered atomic.Uint64 // the ID of the last complete event
	close     context.CancelFunc
}

// follow opens a stream at the process.
func (p *Process) follow(path string) *healthyStream {
	w := p.world
	open, cancel := context.WithCancel(w.Context())
	stream := &healthyStream{close: cancel}

	p.mustSucceed("a new stream", func(ctx context.Context) error {
		defer context.AfterFunc(ctx, cancel)()
		q, err := http.NewRequestWithContext(open, http.MethodGet, "http://"+ClientAddress(p.Slot)+path, nil)
		if err != nil {
			return err
		}
		q.Header.Set("Accept", "text/event-stream")
		transport := p.Cluster.NewTransport()
		transport.Authorize(q)

		r, err := transport.RoundTrip(q)
		if err != nil {
			return err
		}
		w.Go(func() { stream.read(r) })
		if r.StatusCode != http.StatusOK {
			return errors.New(r.Status)
		}
		return nil
	})
	return stream
}

func (h *healthyStream) read(r *http.Response) {
	defer r.Body.Close()
	in := bufio.NewReader(r.Body)
	var id uint64
	for {
		line, err := in.ReadString('\n')
		if err != nil {
			return // await reports what is missing
		}
		if text, ok := strings.CutPrefix(line, "id: "); ok {
			id, _ = strconv.ParseUint(strings.TrimSpace(text), 10, 64) // the workload's own watches check the format
		}
		if line == "\n" {
			h.delivered.Store(id)
		}
	}
}

// await waits until the stream has delivered the changes up to an index.
func (h *healthyStream) await(ctx context.Context, index uint64) error {
	const poll = 10 * time.Millisecond
	for h.delivered.Load() < index {
		if !Sleep(ctx, poll) {
			return fmt.Errorf("entry %d is acknowledged, but a stream has delivered only entry %d", index, h.delivered.Load())
		}
	}
	return nil
}
