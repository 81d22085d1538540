package service

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node/watch"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node/web"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/service/internal/machine"
)

// This file is the replica's side of Op.Wait and Stream.Watch.

const (
	// waitBytesMax bounds the argument of a waiting query, which stays in memory.
	waitBytesMax = 16 << 10
	// After each change, every waiting query runs again. They take turns, and a turn lasts turnMin and turnFactor times
	// as long as the query, so that together they leave most of the state machine's time to commands.
	turnMin    = 100 * time.Microsecond
	turnFactor = 4
)

// waiting is what the waiting requests of a replica share.
type waiting struct {
	open atomic.Int32
	feed atomic.Pointer[machine.Feed]

	mu       sync.Mutex
	nextTurn time.Time
}

// beginWaiting admits a request that waits. Unless it fails, the caller must call endWaiting.
func (r *Replica) beginWaiting(ctx context.Context) (*machine.Feed, error) {
	if err := r.checkServing(); err != nil {
		return nil, err
	}
	if r.waiting.feed.Load() == nil { // a test has started the server
		ctx, cancel := context.WithTimeout(ctx, watch.BarrierTimeout)
		defer cancel()
		if err := r.node.Server.State(ctx, func(m replica.StateMachine) {
			if m, ok := m.(interface{ Feed() *machine.Feed }); ok {
				r.waiting.feed.Store(m.Feed())
			}
		}); err != nil {
			return nil, err
		}
	}
	if r.waiting.feed.Load() == nil {
		return nil, node.NewError("failed", "the state machine is wrapped in one that hides its changes")
	}
	if r.waiting.open.Add(1) > watch.OpenMax {
		r.endWaiting()
		return nil, watch.ErrTooMany
	}
	return r.waiting.feed.Load(), nil
}

func (r *Replica) endWaiting() { r.waiting.open.Add(-1) }

// checkServing returns an error if waiting clients should move to another replica.
func (r *Replica) checkServing() error {
	select {
	case <-r.stopping:
		return server.ErrClosed
	case <-r.node.Server.Done():
		return server.ErrClosed
	default:
	}
	return r.node.CheckState()
}

// answer is the outcome of an operation: a result or a rejection.
type answer struct {
	server.Result
	rejection *node.Error
	tag       string // of a query
}

// answerOf interprets the results of Replica.execute for a query.
func answerOf(result server.Result, err error) (answer, error) {
	a, text := answer{Result: result}, result.Reply
	if e, ok := errors.AsType[*node.Error](err); ok && e.Code == codeRejected {
		a.rejection, text = e, fmt.Appendf(nil, "\xff%s %s\n%s", e.Reason, e.Fields, e.Message)
	} else if err != nil {
		return answer{}, err
	}
	sum := sha256.Sum256(text)
	a.tag = hex.EncodeToString(sum[:12])
	return a, nil
}

// serveWait is awaitAnswer for a request with the parameter wait.
func (r *Replica) serveWait(q *web.Request, c *machine.Call, read func(context.Context) (server.Result, error)) (answer, bool, error) {
	defer watch.SuspendTimeouts(q, watch.WriteTimeout)()
	wait, err := watch.WaitOf(q)
	if err != nil {
		return answer{}, false, err
	}
	var tag *string
	if q.Params.Has("tag") {
		tag = new(q.Params.Get("tag"))
	}
	return r.awaitAnswer(q.Context(), c, tag, wait, &q.Share, read)
}

// awaitAnswer runs read until the tag of its answer differs from *tag, or for the time wait. If tag is nil, it stands for
// that of the first answer. It reports whether the answer has changed.
//
// Every answer comes from read, so it has the consistency that the client has asked for. read also runs at intervals
// while nothing changes, and fails if this replica has lost touch with the cluster.
func (r *Replica) awaitAnswer(ctx context.Context, c *machine.Call, tag *string, wait time.Duration, share *node.Share,
	read func(context.Context) (server.Result, error)) (a answer, changed bool, err error) {
	if len(c.Argument) > waitBytesMax {
		return a, false, node.NewError("too_large", fmt.Sprintf("the argument of a query that waits may have up to %d bytes", waitBytesMax))
	}
	feed, err := r.beginWaiting(ctx)
	if err != nil {
		return a, false, err
	}
	defer r.endWaiting()
	for until := time.Now().Add(wait); ; {
		waiter := feed.Changed.Register()
		attempt, cancel := context.WithTimeout(ctx, node.RequestTime)
		a, err = answerOf(read(attempt))
		cancel()
		if err != nil {
			return a, false, err
		}
		if tag == nil {
			tag = new(a.tag)
		}
		left := time.Until(until)
		if a.tag != *tag || left <= 0 {
			return a, a.tag != *tag, nil
		}
		a = answer{}
		share.Release()
		attempt, cancel = context.WithTimeout(ctx, min(left, watch.ProgressInterval))
		r.awaitChange(attempt, feed, waiter, c, *tag)
		cancel()
		if err := errors.Join(ctx.Err(), r.checkServing()); err != nil {
			return a, false, err
		}
	}
}

// awaitChange returns once this replica's state gives a query an answer with another tag, or it cannot wait any longer.
func (r *Replica) awaitChange(ctx context.Context, feed *machine.Feed, waiter watch.Waiter, c *machine.Call, tag string) {
	query := (&machine.Call{Name: c.Name, Argument: c.Argument}).Encode()
	for cost := time.Duration(0); waiter.Wait(ctx, r.stopping, r.node.Server.Done()) && r.awaitTurn(ctx, cost); {
		waiter = feed.Changed.Register()
		var now answer
		var took time.Duration
		if err := r.node.Server.State(ctx, func(m replica.StateMachine) {
			began := time.Now()
			result, err := resultOf(c.Name, r.ops[c.Name], m.Query(query, nil))
			a, _ := answerOf(server.Result{Reply: result}, err) // an error has no tag, so the caller will get it too
			now.tag, took = a.tag, time.Since(began)
		}); err != nil || now.tag != tag {
			return
		}
		cost = took
	}
}

// awaitTurn waits until a query of some cost may run, and reports false if it cannot wait that long.
func (r *Replica) awaitTurn(ctx context.Context, cost time.Duration) bool {
	w := &r.waiting
	w.mu.Lock()
	delay := max(time.Until(w.nextTurn), 0)
	if delay < watch.ProgressInterval { // a later turn would not be taken
		w.nextTurn = time.Now().Add(delay + turnMin + turnFactor*cost)
	}
	w.mu.Unlock()
	select {
	case <-time.After(delay):
		return true
	case <-ctx.Done():
	case <-r.stopping:
	}
	return false
}

// cursor is a client's position in a stream.
type cursor struct {
	replica *Replica
	stream  *machine.Stream
	share   *node.Share // holds the last batch
	from    uint64
}

// openStream returns a cursor at the index from or, if that is zero, after all acknowledged commands. Unless it fails,
// the caller must call endWaiting.
func (r *Replica) openStream(ctx context.Context, name string, from uint64, share *node.Share) (_ *cursor, err error) {
	feed, err := r.beginWaiting(ctx)
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			r.endWaiting()
		}
	}()
	c := &cursor{r, feed.Stream(name), share, from}
	if c.stream == nil {
		return nil, node.NewError("not_found", fmt.Sprintf("there is no stream %.64q", name))
	}
	applied, err := c.applied(ctx, server.Stale)
	if err == nil && (from == 0 || from > applied+1) { // this replica may lag
		applied, err = c.applied(ctx, server.Linearizable)
	}
	switch {
	case err != nil:
		return nil, err
	case from == 0:
		c.from = applied + 1
	case from > applied+1:
		return nil, compacted("that index is beyond the log, so it belongs to another history", 0)
	}
	if _, complete, oldest := c.stream.Next(c.from); !complete {
		return nil, compacted(eventsDropped, oldest)
	}
	return c, nil
}

// applied returns the index of the state that a read finds.
func (c *cursor) applied(ctx context.Context, level server.Level) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, watch.BarrierTimeout)
	defer cancel()
	return c.stream.Settle(func() (uint64, error) {
		var result server.Result
		err := c.replica.node.WithLeader(ctx, func() (err error) {
			result, err = c.replica.node.Server.Read(ctx, []byte{0}, level) // no operation runs
			return err
		})
		return uint64(result.Index), err
	})
}

const eventsDropped = "this replica no longer has the events at that index"

func compacted(why string, oldest uint64) error {
	e := node.NewError("compacted", why+"; run a query, and watch from the Index of its answer plus one")
	e.Oldest = oldest
	return e
}

// next returns the next batch, or one with index zero if there is none yet.
func (c *cursor) next(ctx context.Context) (machine.Batch, error) {
	for c.share.Release(); ; {
		if err := c.replica.checkServing(); err != nil {
			return machine.Batch{}, err
		}
		b, complete, oldest := c.stream.Next(c.from)
		if !complete {
			return b, compacted(eventsDropped, oldest)
		}
		size := len(b.JSON)
		if c.share.Fits(size) { // a slow client holds the batch, even after the stream has dropped it
			c.from = max(c.from, b.Index+1)
			return b, nil
		}
		limited, cancel := context.WithTimeout(ctx, watch.BarrierTimeout)
		err := c.share.Wait(limited, size)
		cancel()
		if err != nil {
			return machine.Batch{}, err
		}
	}
}

// await is like next, but waits for a batch. If it returns none, no command that was acknowledged by the end of the wait
// has one. It fails if no quorum is reachable.
func (c *cursor) await(ctx context.Context, wait time.Duration) (machine.Batch, error) {
	limited, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	for limited.Err() == nil {
		waiter := c.stream.Added.Register()
		if b, err := c.next(ctx); b.Index != 0 || err != nil {
			return b, err
		}
		waiter.Wait(limited, c.replica.stopping, c.replica.node.Server.Done())
	}
	if _, err := c.applied(ctx, server.Linearizable); err != nil {
		return machine.Batch{}, err
	}
	return c.next(ctx)
}

// serveStream serves the events from a log index on, as server-sent events or as a long poll.
func (r *Replica) serveStream(q *web.Request) error {
	defer watch.SuspendTimeouts(q, watch.WriteTimeout)()
	wait, err := watch.WaitOf(q)
	if err != nil {
		return err
	}
	from, err := watch.FromOf(q)
	if err != nil {
		return err
	}
	c, err := r.openStream(q.Context(), q.PathValue("name"), from, &q.Share)
	if err != nil {
		return err
	}
	defer r.endWaiting()
	r.admin.NameCluster(q.W)
	out := watch.NewWriter(q, watch.WriteTimeout)
	if watch.WantsEvents(q) {
		c.sendEvents(q.Context(), out)
		return nil
	}
	return c.sendPoll(q.Context(), out, wait)
}

// sendEvents sends one server-sent event per batch. It ends at any error, which the client gets when it reconnects.
func (c *cursor) sendEvents(ctx context.Context, out *watch.Writer) {
	out.BeginEvents(c.from)
	for out.Flush(); out.Err == nil; out.Flush() {
		b, err := c.await(ctx, watch.ProgressInterval)
		if b.Index == 0 && err == nil {
			out.Progress(c.from)
		}
		for ; b.Index != 0 && out.Err == nil; b, err = c.next(ctx) {
			out.Write(fmt.Sprintf("id: %d\ndata: ", b.Index))
			out.Write(b.JSON)
			out.Write("\n\n")
		}
		if err != nil {
			return
		}
	}
}

// sendPoll waits for a batch, and responds with those that there are and the index to resume from.
func (c *cursor) sendPoll(ctx context.Context, out *watch.Writer, wait time.Duration) error {
	b, err := c.await(ctx, min(wait, watch.ProgressInterval))
	for until := time.Now().Add(wait - watch.ProgressInterval); b.Index == 0 && err == nil && time.Now().Before(until); {
		b, err = c.await(ctx, min(time.Until(until), watch.ProgressInterval))
	}
	if err != nil {
		return err
	}
	out.W.Header().Set("Content-Type", jsonType)
	out.Write(`{"entries":[`)
	for before := ""; b.Index != 0; before = "," {
		out.Write(fmt.Sprintf(`%s{"index":%d,"events":`, before, b.Index))
		out.Write(b.JSON)
		out.Write("}")
		if out.Sent >= watch.PollBytes || out.Err != nil {
			break
		}
		b, _ = c.next(ctx) // the next request gets the error
	}
	out.Write(fmt.Sprintf("],\"next\":%d}\n", c.from))
	return nil
}

// connWriter lets a request flush its response and set its deadlines, even if middleware has wrapped the
// connection's ResponseWriter in one that cannot.
type connWriter struct {
	http.ResponseWriter
	conn http.ResponseWriter
}

// connKey is the context key of the connection's ResponseWriter.
type connKey struct{}

// Unwrap serves http.ResponseController.
func (w connWriter) Unwrap() http.ResponseWriter { return w.conn }

// FlushError serves http.ResponseController.
func (w connWriter) FlushError() error {
	if err := http.NewResponseController(w.ResponseWriter).Flush(); !errors.Is(err, http.ErrNotSupported) {
		return err
	}
	return http.NewResponseController(w.conn).Flush()
}
