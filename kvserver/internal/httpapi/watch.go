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

	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/service"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/web"
	"github.com/seaworthy-raft/seaworthy/server"
)

const (
	// watchesMax is how many clients may watch at once. Each holds one change in memory, and those with more than largeBytes take turns:
	// largeMax of them at a time.
	watchesMax = 4096
	largeBytes = 16 << 10
	largeMax   = 32
	// takeTime is how long a client may take for a change.
	takeTime = 10 * time.Second
	// quietTime is after what silence a stream says that it is still there, and touchTime how long the other replicas may need to confirm
	// that nothing is missing. A client looks for another replica if it hears nothing for longer than both.
	quietTime = 5 * time.Second
	touchTime = 2 * time.Second
	// restTime, for each watch that there is, is how long one does not listen after it was woken for what it does not care for. So all of
	// them together are not woken more than 100,000 times a second, however many they are and however much others write.
	restTime = 10 * time.Microsecond
	// pollTime is how long an answer in JSON waits for something to say, unless the client asks for another time, up to pollTimeMax.
	// It ends after the entry with which it has more than pollBytes.
	pollTime    = 10 * time.Second
	pollTimeMax = time.Minute
	pollBytes   = 1 << 20
)

// watches are those who watch at the moment.
type watches struct {
	open     atomic.Int32
	large    chan struct{} // has room for largeMax
	takeTime time.Duration // takeTime, but for tests
}

func newWatches() watches { return watches{large: make(chan struct{}, largeMax), takeTime: takeTime} }

// watch tells what changes from an entry on: as server-sent events, or in an answer that waits until there is something.
func (h *Handler) watch(q *web.Request) error {
	conn := http.NewResponseController(q.W)
	_ = conn.SetReadDeadline(time.Time{}) // or the context would end with it, although the client is there
	if s, ok := q.Context().Value(http.ServerContextKey).(*http.Server); ok && s.WriteTimeout == 0 {
		defer func() { _ = conn.SetWriteDeadline(time.Time{}) }() // the next request does not get one of its own
	}
	how := q.Params
	within, err := watchedKeys(how)
	if err != nil {
		return err
	}
	events := strings.Contains(q.Header.Get("Accept"), "text/event-stream")
	wait := pollTime
	if text := how.Get("wait"); how.Has("wait") {
		if wait, err = time.ParseDuration(text); err != nil || wait < 0 || wait > pollTimeMax || events {
			return web.BadRequest("wait is a time of at most a minute, such as 10s, and not for events")
		}
	}
	if h.service.Changes == nil {
		return service.NewError("not_found", "this replica does not keep what has changed")
	}
	if h.service.Changes.Ended(h.service.Server.Done()) {
		return server.ErrClosed
	}
	defer h.watches.open.Add(-1)
	if h.watches.open.Add(1) > watchesMax {
		return service.Busy("there are " + strconv.Itoa(watchesMax) + " watches at this replica already")
	}
	from, err := h.watchedFrom(q, how)
	if err != nil {
		return err
	}
	r, err := h.service.Changes.Read(within, from)
	if err != nil {
		return err
	}
	h.nameCluster(q.W)
	s := &sender{ResponseWriter: q.W, watches: &h.watches, gone: q.Context().Done()}
	if events {
		h.sendEvents(s, q, r)
		return nil
	}
	return h.sendAnswer(s, q, r, wait)
}

func watchedKeys(how url.Values) (kv.KeyRange, error) {
	if how.Has("key") {
		if how.Has("prefix") || how.Has("start") || how.Has("end") {
			return kv.KeyRange{}, web.BadRequest("there are key, prefix, or start and end")
		}
		key := []byte(how.Get("key"))
		return kv.KeyRange{Start: key, End: append(key, 0)}, nil
	}
	c, err := rangeOf(how, kv.OpScan)
	if err != nil {
		return kv.KeyRange{}, err
	}
	return kv.KeyRange{Start: c.Key, End: c.End}, nil
}

// watchedFrom returns the index of the first entry that a watch is about. If the client names none, that is the one after all that were
// acknowledged before.
func (h *Handler) watchedFrom(q *web.Request, how url.Values) (uint64, error) {
	last := q.Header.Get("Last-Event-ID") // a browser goes on, and asks the same as before
	if last == "" && !how.Has("from") {
		err := h.touch(q.Context())
		return h.service.Changes.Next(), err
	}
	n, err := strconv.ParseUint(cmp.Or(last, how.Get("from")), 10, 63)
	if err != nil {
		return 0, web.BadRequest("from is the index of an entry: one more than the Index of an answer")
	}
	if last != "" {
		n++
	}
	if n >= forkedIndexMin && n > h.service.Changes.Next() {
		if err := h.touch(q.Context()); err != nil { // this replica may lag, or may not have heard of a recovery yet
			return 0, err
		}
		st, err := h.service.Server.Status(q.Context())
		if err != nil {
			return 0, err
		}
		if n > uint64(st.Last.Index)+aheadMax {
			e := service.NewError("compacted", "that index belongs to another history; read the keys, and watch from the Index of that answer")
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

// touch returns when this replica has everything that was acknowledged before. It fails if the replica has lost touch with the others.
func (h *Handler) touch(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, touchTime)
	defer cancel()
	return h.service.Barrier(ctx)
}

// await returns the next change as soon as there is one, or false at that time: then nothing in the range has changed that was
// acknowledged before. It fails if the reader was too slow, the client or the replica has gone, or the replica has lost touch.
func (h *Handler) await(q *web.Request, r *service.Reader, until time.Time) (kv.EntryChange, bool, error) {
	ctx, cancel := context.WithDeadline(q.Context(), until)
	defer cancel()
	for woken := false; !h.service.Changes.Ended(h.service.Server.Done()); woken = true {
		c, ok, err := r.Next()
		if ok || err != nil {
			return c, ok, err
		}
		if woken {
			time.Sleep(time.Duration(h.watches.open.Load()) * restTime)
		}
		if !r.Wait(ctx, h.service.Server.Done()) {
			break
		}
	}
	if ctx.Err() == nil {
		return kv.EntryChange{}, false, server.ErrClosed
	}
	if err := h.touch(q.Context()); err != nil {
		return kv.EntryChange{}, false, err
	}
	return r.Next()
}

// sendEvents sends an event for each entry that has changed something, until one of the two goes. The id of an event is the index of its
// entry; an event without data only says how far the watch has come. A client that is too slow comes back, and is told so then.
func (h *Handler) sendEvents(s *sender, q *web.Request, r *service.Reader) {
	s.Header().Set("Content-Type", "text/event-stream")
	s.say(fmt.Sprintf("retry: 200\nid: %d\n\n", r.From-1))
	for s.flush(); s.err == nil; s.flush() {
		c, ok, err := h.await(q, r, time.Now().Add(quietTime))
		if err == nil && !ok {
			s.say(fmt.Sprintf("id: %d\n\n", r.From-1))
		}
		for ok && s.err == nil && !h.service.Changes.Ended(h.service.Server.Done()) {
			index, before := c.Index, fmt.Sprintf("id: %d\ndata: [", c.Index)
			for ok && c.Index == index {
				s.change(before, &c)
				before = ",\ndata: "
				c, ok, err = r.Next()
			}
			if err == nil {
				s.say("]\n\n")
			}
		}
		if err != nil {
			return // an event that does not end counts for nothing
		}
	}
}

// sendAnswer waits until there is something to say, or for that time, and answers with the changes and the index to go on from.
func (h *Handler) sendAnswer(s *sender, q *web.Request, r *service.Reader, wait time.Duration) error {
	c, ok, err := h.await(q, r, time.Now().Add(wait))
	if err != nil {
		return err
	}
	s.Header().Set("Content-Type", "application/json")
	s.say(`{"changes":[`)
	for index, before := c.Index, ""; ok && (c.Index == index || s.sent < pollBytes); before = "," {
		index = c.Index
		s.change(before, &c)
		c, ok, err = r.Next()
	}
	if err != nil || s.err != nil {
		panic(http.ErrAbortHandler) // so that the client does not take it for complete
	}
	s.say(fmt.Sprintf("],\"next\":%d}\n", r.From))
	return nil
}

// sender writes changes to a client. After an error it writes nothing more.
type sender struct {
	http.ResponseWriter
	watches *watches
	gone    <-chan struct{}
	sent    int // bytes
	err     error
}

func (s *sender) say(text string) {
	if s.err == nil {
		_ = http.NewResponseController(s.ResponseWriter).SetWriteDeadline(time.Now().Add(s.watches.takeTime))
		_, s.err = io.WriteString(s.ResponseWriter, text)
		s.sent += len(text)
	}
}

func (s *sender) flush() {
	if s.err == nil {
		s.err = http.NewResponseController(s.ResponseWriter).Flush()
	}
}

// change writes what stands before a change, and the change.
func (s *sender) change(before string, c *kv.EntryChange) {
	if len(c.Value) > largeBytes {
		select {
		case s.watches.large <- struct{}{}:
			defer func() { <-s.watches.large }()
		case <-s.gone:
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
		s.say(strings.TrimSuffix(text.String(), "\n"))
	}
}
