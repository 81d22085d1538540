package kvload

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/internal/serversim"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/kv"
)

// watcher follows the keys with a prefix. The workload's lock guards position.
type watcher struct {
	*user
	prefix string
	// position is the first change in the history that the watch has not passed.
	position int
	// awaited is set once the check of recovery waits for the watch.
	awaited bool
}

func (l *workload) startWatchers(h *history, c *goClient) {
	for i, follow := range []func(*watcher, context.Context, uint64) error{c.watch, (*watcher).poll} {
		w := &watcher{user: l.newUser(h, [...]string{"Watch", "a long poll"}[i])}
		w.prefix = h.cluster.Name + [...]string{"/", registers, registers + "0"}[w.Random.IntN(3)]
		l.mu.Lock()
		l.watchers = append(l.watchers, w)
		l.mu.Unlock()
		l.world.Go(func() {
			defer w.Disconnect()
			ctx := l.world.Context()
			for from := w.origin(); !h.cluster.Ended() && ctx.Err() == nil; from = w.restart() {
				l.world.Logf("%s ends: %v", w.Name, follow(w, ctx, from))
				serversim.Sleep(ctx, 100*time.Millisecond)
			}
		})
	}
}

// origin returns the index of the history's first change. After a restore or a recovery, that is where a watch of the parent
// would continue.
func (w *watcher) origin() uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.history.base + 1
}

// restart skips to the end of the history, as a client does by reading the keys again, or goes back to changes that
// some replicas may lack. It returns the index to watch from.
//
// It no longer goes back once it is awaited. Each such attempt can wait for a dead address before it ends with ErrCompacted,
// so a random number of them would fit into no deadline.
func (w *watcher) restart() uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	h := w.history
	w.position = len(h.changes)
	if !w.awaited && w.position > 0 && w.Random.IntN(2) == 0 {
		w.position = h.from(h.changes[w.Random.IntN(w.position)].index)
	}
	if w.position == 0 {
		return h.base + 1
	}
	return h.changes[w.position-1].index + 1
}

// expected returns the next change that the watch must deliver, or nil. The caller holds the lock.
func (w *watcher) expected() *change {
	for all := w.history.changes; w.position < len(all); w.position++ {
		if strings.HasPrefix(all[w.position].key, w.prefix) {
			return &all[w.position]
		}
	}
	return nil
}

func (w *watcher) deliver(c *kv.EntryChange) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if got, want := changeOf(c.Index, &c.Change), w.expected(); want == nil || got != *want {
		w.world.Fail(plan.Watches, fmt.Sprintf("%s of %q has delivered %v, but the next change is %v", w.Name, w.prefix, got, want))
		return
	}
	w.position++
}

// watch follows the changes with the Go client, which resumes at other replicas by itself.
func (c *goClient) watch(w *watcher, ctx context.Context, from uint64) error {
	options := client.WatchOptions{Prefix: w.prefix, From: from}
	if strings.HasSuffix(w.prefix, "0") {
		options.Key, options.Prefix = w.prefix, ""
	} else if w.Random.IntN(2) == 0 {
		options.Start, options.End, options.Prefix = w.prefix, string(kv.PrefixEnd([]byte(w.prefix))), ""
	}
	for change, err := range c.Watch(ctx, options) {
		if err != nil {
			w.checkEnd(err, from)
			return err
		}
		from = change.Index
		w.deliver(&change)
		if w.Random.IntN(120) == 0 {
			break
		}
	}
	return nil
}

// checkEnd reports a violation if a watch has given up on changes that every replica has had.
func (w *watcher) checkEnd(err error, from uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.world.Plan.Lowers(plan.ChangesLimit) && w.history.from(from) < len(w.history.changes) {
		return // later changes may have displaced it
	}
	if errors.Is(err, client.ErrCompacted) && !errors.Is(err, client.ErrOtherCluster) && from > w.history.restored &&
		w.history.parent == nil && !w.history.cluster.Ended() {
		w.world.Fail(plan.Watches, fmt.Sprintf("a watch at index %d has ended, but no replica lacks what follows index %d: %v",
			from, w.history.restored, err))
	}
}

// checkProgress reports a violation if a watch has passed a restore or a recovery, which may have undone changes that it
// had delivered.
func (w *watcher) checkProgress(from, next uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if fork := w.history.forked; from < fork && next > fork && !w.history.cluster.Ended() {
		w.world.Fail(plan.Forks, fmt.Sprintf("%s has gone from index %d to %d, but a new history began at index %d",
			w.Name, from, next, fork))
	}
}

// poll follows the changes with long polls at random members.
func (w *watcher) poll(ctx context.Context, from uint64) error {
	for !w.history.cluster.Ended() && serversim.Sleep(ctx, time.Duration(w.Random.Int64N(int64(4*w.world.Plan.Pause)))) {
		attempt, cancel := context.WithTimeout(ctx, 3*time.Second)
		r, err := w.Send(attempt, w.Slot(), http.MethodGet, fmt.Sprintf("/v1/watch?prefix=%s&from=%d&wait=1s", w.prefix, from), "")
		cancel()
		var answer struct {
			Changes []kv.EntryChange
			Next    uint64
		}
		switch {
		case err == nil && r.Status == http.StatusGone:
			return errors.New(r.String())
		case err == nil && r.Status == http.StatusOK && json.Unmarshal([]byte(r.Body), &answer) == nil:
			for i := range answer.Changes {
				w.deliver(&answer.Changes[i])
			}
			w.checkProgress(from, answer.Next)
			from = answer.Next
		}
	}
	return ctx.Err()
}

// Settled implements serversim.Workload. All keys with a TTL have expired, the watches have caught up, and
// all callbacks have been called.
func (l *workload) Settled(c *serversim.Cluster) error {
	h := l.historyOf(c)
	if err := l.caughtUp(h); err != nil {
		return err
	}
	return l.takeFreeLock(h) // last, because its writes would hide whatever waits for the next entry
}

// caughtUp returns nil once keys have expired, and all clients have been notified.
func (l *workload) caughtUp(h *history) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	gone := map[string]bool{}
	all := append(h.inherited(), h.changes...)
	for i := len(all) - 1; i >= 0; i-- {
		if c := all[i]; c.gone != "" || isOpaque(c.key) {
			gone[c.key] = true
		} else if n := c.number(); !gone[c.key] && !isKind(c.key, counters) && n >= 1 && n <= len(l.writes) && l.writes[n-1].ttl > 0 {
			return fmt.Errorf("%v has not expired", c)
		}
	}
	for _, w := range l.watchers {
		if next := w.expected(); w.history == h && next != nil {
			w.awaited = true
			return fmt.Errorf("%s of %q has not delivered %v", w.Name, w.prefix, next)
		}
	}
	for _, e := range l.elections {
		if err := e.settled(); e.history == h && err != nil {
			return err
		}
	}
	return l.checkCallbacks()
}
