package kvload

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/internal/serversim"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/verify/caller"
	"github.com/seaworthy-raft/seaworthy/verify/server/simclient"
)

// watcher runs one watch after another, each on its own range and from its own index. The workload's lock guards its fields.
type watcher struct {
	*user
	options client.WatchOptions
	// position is the first change in the history that the watch has not passed.
	position int
	// floating is set while a watch from now on has not shown where it has begun. That is at position or later.
	floating bool
	// awaited is set once the check of recovery waits for the watch.
	awaited bool
}

// startWatchers starts streams of the Go client, and long polls. In a short plan, the streams keep breaking.
func (l *workload) startWatchers(h *history, clients *goClients) {
	through := clients.shared
	if l.world.Plan.Short != "" {
		through = l.newGoClient(simclient.ConfigFrom(l.world, l.world.FrailHost))
	}
	stream := func(w *watcher, ctx context.Context) error { return w.stream(ctx, through) }

	// The watches of one replica wait together, so some runs have many.
	all := []func(*watcher, context.Context) error{stream, (*watcher).poll}
	for _, follow := range slices.Repeat(all, pick(l.world.NewRandom(), 1, 1, 3)) {
		w := &watcher{user: l.newUser(h, clients, "a watch")}
		l.mu.Lock()
		l.watchers = append(l.watchers, w)
		l.mu.Unlock()
		l.world.Go(func() {
			defer w.Disconnect()
			for ctx := l.world.Context(); !h.cluster.Ended() && ctx.Err() == nil; w.pause(ctx) {
				w.restart()
				l.world.Logf("the watch of %.40v ends: %v", w.options, follow(w, ctx))
			}
		})
	}
}

// pause lets the watcher fall behind, and reports whether it continues.
func (w *watcher) pause(ctx context.Context) bool {
	longest := max(4*w.world.Plan.Pause, 2*w.world.Plan.ElectionTimeout())
	return serversim.Sleep(ctx, time.Duration(w.Random.Int64N(int64(longest)))) && !w.history.cluster.Ended()
}

// restart draws the next watch. It begins now, at the end of the history, or with changes that some replicas may lack.
//
// It no longer goes back once it is awaited. Each such attempt can wait for a dead address before it ends with ErrCompacted,
// so a random number of them would fit into no deadline.
func (w *watcher) restart() {
	start, end := w.bounds()
	w.mu.Lock()
	defer w.mu.Unlock()
	h := w.history
	first := w.options == client.WatchOptions{}
	w.options = pick(w.Random, client.WatchOptions{Prefix: keyPrefix}, client.WatchOptions{Prefix: keyPrefix},
		client.WatchOptions{Prefix: w.key()}, client.WatchOptions{Key: w.key()}, client.WatchOptions{Start: string(start), End: string(end)})

	w.options.From = h.tip().index + 1
	switch n := w.Random.IntN(6); {
	case first && h.parent != nil: // as a watch of the parent would continue
		w.options.From = h.parent.tip().index + 1
	case w.awaited:
	case n == 0:
		w.options.From = 0
	case n == 1: // it may be ahead of every replica
		w.options.From += w.Random.Uint64N(4)
	case n < 4:
		w.options.From = pick(w.Random, h.states...).index + 1
	}
	w.floating = w.options.From == 0
	w.position = h.changesFrom(min(w.options.From-1, h.tip().index) + 1)
}

// expected returns the next change that the watch must deliver, or nil. The caller holds the lock.
func (w *watcher) expected() *change {
	o := &w.options
	for all := w.history.changes; w.position < len(all); w.position++ {
		c := &all[w.position]
		inRange := c.key >= o.Start && (o.End == "" || c.key < o.End) && strings.HasPrefix(c.key, o.Prefix)
		if inRange && (o.Key == "" || c.key == o.Key) && c.index >= o.From {
			return c
		}
	}
	return nil
}

// anchor notes the index at which a watch from now on has turned out to begin. The caller holds the lock.
func (w *watcher) anchor(index uint64) {
	if w.floating {
		w.position = max(w.position, w.history.changesFrom(index))
		w.floating = false
	}
}

func (w *watcher) deliver(c *kv.EntryChange) {
	ended := w.history.cluster.Ended()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.anchor(c.Index)
	got, want := changeOf(c.Index, &c.Change), w.expected()
	if want != nil && got == *want {
		w.position++
	} else if !ended || w.options.From != 0 { // a watch from now on may have begun in the next cluster
		w.world.Fail(plan.Watches, fmt.Sprintf("the watch of %.40v has delivered %v, but the next change is %v", w.options, got, want))
	}
}

// stream follows the changes with the Go client, which resumes at other replicas by itself.
func (w *watcher) stream(ctx context.Context, through *client.Client) error {
	from := w.options.From
	if from == 0 { // nothing shows whether it has begun, so the check of recovery must not wait for it
		limited, cancel := context.WithTimeout(ctx, 10*w.world.Plan.ElectionTimeout())
		defer cancel()
		ctx = limited
	}

	for change, err := range through.Watch(ctx, w.options) {
		if err != nil {
			w.checkEnd(err, from)
			return err
		}
		from = change.Index
		w.deliver(&change)
		if w.oneIn(30) {
			break
		}
	}
	return nil
}

// checkEnd reports a violation if a watch has given up on changes that every replica has had.
func (w *watcher) checkEnd(err error, from uint64) {
	ended := w.history.cluster.Ended()
	w.mu.Lock()
	defer w.mu.Unlock()
	h := w.history
	if w.world.Plan.Lowers(plan.ChangesLimit) && h.changesFrom(from) < len(h.changes) {
		return // later changes may have displaced it
	}
	if errors.Is(err, client.ErrCompacted) && !errors.Is(err, client.ErrOtherCluster) && from > h.restored && h.parent == nil && !ended {
		w.world.Fail(plan.Watches, fmt.Sprintf("a watch at index %d has ended, but no replica lacks what follows index %d: %v",
			from, h.restored, err))
	}
}

// poll follows the changes at random members: with long polls, and with brief streams that it resumes as a browser would.
func (w *watcher) poll(ctx context.Context) error {
	o := w.options
	q := httpRequest{method: http.MethodGet, path: "/v1/watch"}.with("wait", (3 * w.world.Plan.ElectionTimeout()).String())
	for _, param := range [][2]string{{"key", o.Key}, {"prefix", o.Prefix}, {"start", o.Start}, {"end", o.End}} {
		if param[1] != "" {
			q = q.with(param[0], param[1])
		}
	}

	for from := o.From; w.pause(ctx) && !w.oneIn(30); {
		next := q
		switch {
		case from > 1 && w.oneIn(4):
			next = q.with("from", "1")
			next.header = []string{"Accept", "text/event-stream", "Seaworthy-Brief", "1", "Last-Event-ID", fmt.Sprint(from - 1)}
		case from != 0:
			next = q.with("from", fmt.Sprint(from))
		}
		attempt, cancel := context.WithTimeout(ctx, 10*w.world.Plan.ElectionTimeout())
		w.slot = w.Slot()
		r, err := w.sendWithin(attempt, next)
		cancel()

		switch {
		case err == nil && r.Status == http.StatusGone:
			return errors.New(r.String())
		case err == nil && r.Status == http.StatusOK:
			for _, page := range pagesOf(r) {
				for i := range page.Changes {
					w.deliver(&page.Changes[i])
				}
				w.checkProgress(from, page.Next)
				from = page.Next
			}
		}
	}
	return ctx.Err()
}

// A page is the answer to a long poll, or one event of a stream.
type page struct {
	Changes []kv.EntryChange
	Next    uint64
}

// event matches a complete server-sent event.
var event = regexp.MustCompile(`id: (\d+)\n(?:event: .*\n)?((?:data: .*\n)+)\n`)

// pagesOf returns the pages of a response. One that is not valid JSON has no changes, so the watch misses them.
func pagesOf(r *caller.Response) (pages []page) {
	if r.Header.Get("Content-Type") == "application/json" {
		pages = make([]page, 1)
		_ = json.Unmarshal([]byte(r.Body), &pages[0])
		return pages
	}
	for _, parts := range event.FindAllStringSubmatch(r.Body, -1) {
		p := page{Next: uint64(number(parts[1])) + 1}
		_ = json.Unmarshal([]byte(strings.ReplaceAll("\n"+parts[2], "\ndata: ", "")), &p.Changes)
		pages = append(pages, p)
	}
	return pages
}

// checkProgress checks the index from which a long poll is told to continue.
func (w *watcher) checkProgress(from, next uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	h := w.history
	w.anchor(next)
	missed, fork := w.expected(), h.states[0].index
	switch {
	case from != 0 && from < fork && next > fork: // the fork may have undone changes that the watch had delivered
		w.world.Fail(plan.Forks, fmt.Sprintf("a long poll has gone from index %d to %d, but a new history began at %d", from, next, fork))
	case next < from || next > max(from, h.last+1) || (missed != nil && missed.index < next):
		w.world.Fail(plan.Watches, fmt.Sprintf("a long poll has gone from index %d to %d, but the log ends at %d, and its next change is %v",
			from, next, h.last, missed))
	}
}

// caughtUp returns an error until the watch has delivered all changes. The caller holds the lock.
func (w *watcher) caughtUp() error {
	next := w.expected()
	if next == nil {
		return nil
	}
	w.awaited = true
	return fmt.Errorf("the watch of %.40v has not delivered %v", w.options, next)
}
