package client

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/servicekit/kvapi"
	"github.com/seaworthy-raft/seaworthy/kv"
)

// queueWatch is the watch of a waiter. It covers the waiter's ticket and the neighboursMax before it, or the lock if
// there are none before it.
type queueWatch struct {
	awaited []byte // the ticket before the waiter's own, or the lock
	far     bool   // more than nearMax tickets were before it
	ctx     context.Context
	cancel  context.CancelFunc

	moved atomic.Bool // one of the tickets has gone, or the watch has failed
	freed atomic.Bool // the lock has become free since the waiter's last step
}

// isFar reports whether the waiter can leave it to others to notice a stall.
func (w *waiter) isFar() bool {
	return w.watch != nil && w.watch.far && !w.watch.moved.Load() && w.full == nil
}

// follow replaces the watch by one that begins after an index. before has the tickets before the waiter's own, the nearest
// first.
func (w *waiter) follow(ctx context.Context, before *Reply, index uint64) {
	w.unwatch()
	q := &queueWatch{awaited: w.lock.key, far: before.More}
	q.ctx, q.cancel = context.WithCancel(context.WithoutCancel(ctx)) // a deadline would make the watch switch replicas
	w.watch = q
	if len(before.Items) == 0 {
		go w.watchLock(q, index)
		return
	}
	q.awaited = before.Items[0].Key
	neighbours := before.Items[:min(len(before.Items), neighboursMax)]
	go w.watchTickets(q, neighbours[len(neighbours)-1].Key, index)
}

func (w *waiter) unwatch() {
	if w.watch != nil {
		w.watch.cancel()
	}
}

// watchTickets watches the tickets from first to the waiter's own, until the awaited one is deleted.
func (w *waiter) watchTickets(q *queueWatch, first []byte, index uint64) {
	defer q.cancel() // after an error, the next step watches again
	opts := WatchOptions{Start: string(first), End: string(kv.NextKey(w.ticket)), From: index + 1}
	began := time.Now()
	var deleted uint64
	for c, err := range w.lock.client.watch(q.ctx, opts, true) {
		if bytes.Equal(c.Key, q.awaited) && c.Gone == kv.GoneDeleted {
			deleted = c.Index
			break
		}

		own := bytes.Equal(c.Key, w.ticket)
		called := own && bytes.HasPrefix(c.Value, []byte{kvapi.TicketCalled})
		switch {
		case called, c.Gone != "" && (own || bytes.Equal(c.Key, q.awaited)):
			w.wakeUp()
		case q.far && (c.Gone != "" || err != nil) && q.ctx.Err() == nil && !q.moved.Swap(true):
			time.AfterFunc(pollInterval, w.wakeUp) // the waiter may be near the front now, and then has to poll
			if time.Since(began) > pollInterval {
				// The leader may have changed, and a follower would report the release only after the next heartbeat.
				go w.lock.client.cluster.PreferLeader(q.ctx)
			}
		}
	}

	if deleted != 0 {
		q.freed.Store(w.pollLock(q.ctx, deleted))
		q.cancel()
		w.wakeUp()
	}
}

// pollLock waits briefly for the release of the lock after an index, and reports whether it has seen that. Usually the
// ticket before the waiter's was exchanged for the lock at that index, so there is nothing else to read. Unlike a stream,
// a long poll leaves its connection for the requests that follow.
func (w *waiter) pollLock(ctx context.Context, index uint64) bool {
	params := url.Values{"key": {string(w.lock.key)}, "from": {strconv.FormatUint(index+1, 10)}, "wait": {tryInterval.String()}}
	body, err := w.lock.client.Call(ctx, http.MethodGet, "/v1/watch?"+params.Encode(), nil)
	var poll struct{ Changes []kv.EntryChange }
	if err != nil || json.Unmarshal(body, &poll) != nil {
		return false // the next step reads the lock
	}
	return slices.ContainsFunc(poll.Changes, func(c kv.EntryChange) bool { return c.Gone != "" })
}

// watchLock watches only the lock. The first waiter is rarely called while that is held, and then answers at its next poll.
func (w *waiter) watchLock(q *queueWatch, index uint64) {
	defer q.cancel()
	for c := range w.lock.client.watch(q.ctx, WatchOptions{Key: string(w.lock.key), From: index + 1}, true) {
		if c.Gone != "" {
			q.freed.Store(true)
			w.wakeUp()
		}
	}
}

func (w *waiter) wakeUp() {
	select {
	case w.wake <- struct{}{}:
	default:
	}
}
