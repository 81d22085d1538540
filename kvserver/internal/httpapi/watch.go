package httpapi

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/host/node"
	"github.com/seaworthy-raft/seaworthy/internal/host/node/web"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/store"
	"github.com/seaworthy-raft/seaworthy/server"
)

const (
	// watchesMax bounds the concurrent watches. Each holds one change in memory. At most largeMax of them may be
	// writing a value above largeBytes at a time.
	watchesMax = 4096
	largeBytes = 16 << 10
	largeMax   = 32
	// watchWriteTimeout is how long a client may take to read one change.
	watchWriteTimeout = 10 * time.Second
	// An idle stream sends a progress notification every progressInterval, after a barrier that may take
	// barrierTimeout. A client switches replicas if it receives nothing for longer than their sum.
	progressInterval = 5 * time.Second
	barrierTimeout   = 2 * time.Second
	// A watch that was woken by a change outside its range sleeps for throttlePerWatch times the number of watches.
	// That bounds the wakeups of all watches to 100,000 per second, whatever the write rate.
	throttlePerWatch = 10 * time.Microsecond
	// pollTime is the default wait of a long poll, and pollTimeMax the longest. The response ends after the entry that
	// takes it beyond pollBytes.
	pollTime    = 10 * time.Second
	pollTimeMax = time.Minute
	pollBytes   = 1 << 20
)

// watches tracks the open watches.
type watches struct {
	open         atomic.Int32
	large        chan struct{} // semaphore of size largeMax
	writeTimeout time.Duration // watchWriteTimeout, except in tests
}

func newWatches() watches {
	return watches{large: make(chan struct{}, largeMax), writeTimeout: watchWriteTimeout}
}

// watch serves the changes from a log index on, as server-sent events or as a long poll.
func (h *Handler) watch(q *web.Request) error {
	defer h.suspendTimeouts(q)()
	params := q.Params
	within, err := watchedKeys(params)
	if err != nil {
		return err
	}
	events := strings.Contains(q.Header.Get("Accept"), "text/event-stream")
	wait := pollTime
	if text := params.Get("wait"); params.Has("wait") {
		if wait, err = time.ParseDuration(text); err != nil || wait < 0 || wait > pollTimeMax || events {
			return web.BadRequest("wait must be a duration of at most a minute, such as 10s, and is not allowed for event streams")
		}
	}
	if h.service.Changes == nil {
		return node.NewError("not_found", "watches are not enabled on this replica")
	}
	if h.service.Changes.Ended(h.service.Server.Done()) {
		return server.ErrClosed
	}
	if h.diverged() {
		return server.ErrDiverged
	}
	defer h.watches.open.Add(-1)
	if h.watches.open.Add(1) > watchesMax {
		return node.Busy("there are " + strconv.Itoa(watchesMax) + " watches at this replica already")
	}
	from, err := h.watchedFrom(q, params)
	if err != nil {
		return err
	}
	r, err := h.service.Changes.Read(within, from)
	if err != nil {
		return err
	}
	h.NameCluster(q.W)
	s := &watchWriter{ResponseWriter: q.W, watches: &h.watches, done: q.Context().Done()}
	if events {
		h.sendEvents(s, q, r)
		return nil
	}
	return h.sendPoll(s, q, r, wait)
}

// suspendTimeouts lifts the server's timeouts, which count from the request on. The read timeout would cancel the
// context of a connected client, and the write timeout would swallow a late error. The function that it returns limits
// the time for the rest of the response.
func (h *Handler) suspendTimeouts(q *web.Request) (resume func()) {
	conn := http.NewResponseController(q.W)
	_, _ = conn.SetReadDeadline(time.Time{}), conn.SetWriteDeadline(time.Time{})
	return func() {
		var deadline time.Time // a server without a write timeout would not reset it for the next request
		if s, ok := q.Context().Value(http.ServerContextKey).(*http.Server); ok && s.WriteTimeout > 0 {
			deadline = time.Now().Add(h.watches.writeTimeout)
		}
		_ = conn.SetWriteDeadline(deadline)
	}
}

func watchedKeys(params url.Values) (kv.KeyRange, error) {
	if params.Has("key") {
		if params.Has("prefix") || params.Has("start") || params.Has("end") {
			return kv.KeyRange{}, web.BadRequest("use only one of key, prefix, or start and end")
		}
		key := []byte(params.Get("key"))
		return kv.KeyRange{Start: key, End: append(key, 0)}, nil
	}
	c, err := rangeOf(params, kv.OpScan)
	if err != nil {
		return kv.KeyRange{}, err
	}
	return kv.KeyRange{Start: c.Key, End: c.End}, nil
}

// watchedFrom returns the index at which a watch starts. By default, that is just after all acknowledged writes.
func (h *Handler) watchedFrom(q *web.Request, params url.Values) (uint64, error) {
	last := q.Header.Get("Last-Event-ID") // a browser resumes with its original URL and this header
	if last == "" && !params.Has("from") {
		err := h.barrier(q.Context())
		return h.service.Changes.Next(), err
	}
	n, err := strconv.ParseUint(cmp.Or(last, params.Get("from")), 10, 63)
	if err != nil {
		return 0, web.BadRequest("from is the index of an entry: one more than the Index of an answer")
	}
	if last != "" {
		n++
	}
	if n >= forkedIndexMin && n > h.service.Changes.Next() {
		if err := h.barrier(q.Context()); err != nil { // this replica may lag, or may not know of a recovery yet
			return 0, err
		}
		st, err := h.service.Server.Status(q.Context())
		if err != nil {
			return 0, err
		}
		if n > uint64(st.Last.Index)+aheadMax {
			e := node.NewError("compacted",
				"that index belongs to another history; read the keys, and watch from the Index of that answer")
			e.Oldest = h.service.Changes.Next()
			return 0, e
		}
	}
	return max(n, 1), nil
}

// A watch may begin at an entry that does not exist yet. But an index as high as those after a restore or a recovery,
// and more than aheadMax beyond the log, was issued by another history.
const (
	forkedIndexMin = 1 << 34
	aheadMax       = 1 << 10
)

// barrier waits until this replica has applied all acknowledged writes. It fails if no quorum is reachable.
func (h *Handler) barrier(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, barrierTimeout)
	defer cancel()
	return h.service.Barrier(ctx)
}

// diverged reports whether this replica's changes may be wrong. Its watches then end, and resume at another replica.
func (h *Handler) diverged() bool { return h.service.Server.Divergence().Stopped }

// await returns the next change as soon as there is one. At time until it returns false, which guarantees that no write
// acknowledged by then has changed the range. It fails if the reader was too slow, the client or the replica is gone,
// or no quorum is reachable.
func (h *Handler) await(q *web.Request, r *store.Reader, until time.Time) (kv.EntryChange, bool, error) {
	ctx, cancel := context.WithDeadline(q.Context(), until)
	defer cancel()
	for woken := false; !h.service.Changes.Ended(h.service.Server.Done()); woken = true {
		if h.diverged() {
			return kv.EntryChange{}, false, server.ErrDiverged
		}
		c, ok, err := r.Next()
		if ok || err != nil {
			return c, ok, err
		}
		if woken {
			time.Sleep(time.Duration(h.watches.open.Load()) * throttlePerWatch)
		}
		if !r.Wait(ctx, h.service.Server.Done()) {
			break
		}
	}
	if ctx.Err() == nil {
		return kv.EntryChange{}, false, server.ErrClosed
	}
	if err := h.barrier(q.Context()); err != nil {
		return kv.EntryChange{}, false, err
	}
	return r.Next()
}

// sendEvents sends one event per entry that has changed the range, until the client or the replica is gone. An event's
// ID is the entry's index; see also progressEvent. A client that is too slow is disconnected, and gets the error when
// it reconnects.
func (h *Handler) sendEvents(s *watchWriter, q *web.Request, r *store.Reader) {
	s.Header().Set("Content-Type", "text/event-stream")
	s.write("retry: 200\n" + progressEvent(r))
	for s.flush(); s.err == nil; s.flush() {
		c, ok, err := h.await(q, r, time.Now().Add(progressInterval))
		if err == nil && !ok {
			s.write(progressEvent(r))
		}
		for ok && s.err == nil && !h.diverged() && !h.service.Changes.Ended(h.service.Server.Done()) {
			index, before := c.Index, fmt.Sprintf("id: %d\ndata: [", c.Index)
			for ok && c.Index == index {
				s.change(before, &c)
				before = ",\ndata: "
				c, ok, err = r.Next()
			}
			if err == nil {
				s.write("]\n\n")
			}
		}
		if err != nil {
			return // clients discard an incomplete event
		}
	}
}

// progressEvent tells a client where to resume. It has data because some clients, such as npm's eventsource, forget the
// ID of an event without data. Its type keeps it from onmessage, and to a client that ignores types it is an empty list
// of changes.
func progressEvent(r *store.Reader) string {
	return fmt.Sprintf("id: %d\nevent: progress\ndata: []\n\n", r.From-1)
}

// sendPoll waits up to wait for a change, and responds with the changes and the index to resume from.
func (h *Handler) sendPoll(s *watchWriter, q *web.Request, r *store.Reader, wait time.Duration) error {
	c, ok, err := h.await(q, r, time.Now().Add(wait))
	if err != nil {
		return err
	}
	s.Header().Set("Content-Type", "application/json")
	s.write(`{"changes":[`)
	for index, before := c.Index, ""; ok && (c.Index == index || s.sent < pollBytes); before = "," {
		index = c.Index
		s.change(before, &c)
		c, ok, err = r.Next()
	}
	if err != nil || s.err != nil {
		panic(http.ErrAbortHandler) // so that the client sees that the response is incomplete
	}
	s.write(fmt.Sprintf("],\"next\":%d}\n", r.From))
	return nil
}

// watchWriter writes changes to a client. After an error it writes nothing more.
type watchWriter struct {
	http.ResponseWriter
	watches *watches
	done    <-chan struct{}
	sent    int // bytes
	err     error
}

func (s *watchWriter) write(text string) {
	if s.err == nil {
		_ = http.NewResponseController(s.ResponseWriter).SetWriteDeadline(time.Now().Add(s.watches.writeTimeout))
		_, s.err = io.WriteString(s.ResponseWriter, text)
		s.sent += len(text)
	}
}

func (s *watchWriter) flush() {
	if s.err == nil {
		s.err = http.NewResponseController(s.ResponseWriter).Flush()
	}
}

// change writes a separator and a change.
func (s *watchWriter) change(before string, c *kv.EntryChange) {
	if len(c.Value) > largeBytes {
		select {
		case s.watches.large <- struct{}{}:
			defer func() { <-s.watches.large }()
		case <-s.done:
			s.err = context.Canceled
		}
	}
	if s.err != nil {
		return
	}
	var text strings.Builder
	text.WriteString(before)
	out := json.NewEncoder(&text)
	out.SetEscapeHTML(false)
	if s.err = out.Encode(c); s.err == nil {
		s.write(strings.TrimSuffix(text.String(), "\n"))
	}
}
