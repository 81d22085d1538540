package serviceload

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/internal/serversim"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/service"
)

// Every change of the ledger emits its receipt, and changes the answer of the query read. So a stream must walk along the
// tree link by link, and a waiting query must never get the same link twice.

// watcher follows a cluster's changes. The workload's lock guards at and awaited.
type watcher struct {
	*user
	at *link // the last that it has seen, or nil
	// awaited is set once the check of recovery waits for the watcher.
	awaited bool
}

func (l *workload) startWatchers(h *history, c *typedClient) {
	for i, follow := range []func(*watcher, context.Context) error{c.watch, c.wait, (*watcher).pollStream, (*watcher).pollQuery} {
		w := &watcher{user: l.newUser(h, [...]string{"Stream.Watch", "Op.Wait", "a long poll of a stream", "a waiting HTTP query"}[i])}
		l.mu.Lock()
		l.watchers = append(l.watchers, w)
		l.mu.Unlock()
		l.world.Go(func() {
			defer w.Disconnect()
			for ctx := l.world.Context(); !h.cluster.Ended() && serversim.Sleep(ctx, 200*time.Millisecond); {
				l.world.Logf("%s ends: %v", w.Name, follow(w, ctx))
			}
		})
	}
}

// pause lets the watcher fall behind, and reports whether it should go on.
func (w *watcher) pause(ctx context.Context) bool {
	return serversim.Sleep(ctx, time.Duration(w.Random.Int64N(int64(8*w.world.Plan.Pause)))) && !w.history.cluster.Ended()
}

// see moves the watcher to the state in the answer of a query.
func (w *watcher) see(r *request, a answer, mustDiffer bool) bool {
	if w.finish(r, a).outcome != acknowledged {
		return false
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	k := w.links[a.receipt.Position]
	if mustDiffer && k == w.at {
		w.world.Fail(plan.Watches, fmt.Sprintf("%v\nit has waited for a change, and received the same answer", r))
	}
	w.at = k
	return k != nil
}

// rewind may take the watcher back to changes that some replicas lack. It returns the index to watch from. An awaited
// watcher stays where it is, because each further attempt could wait for a dead address.
func (w *watcher) rewind(index uint64) uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.awaited || w.at.Count == 0 || w.Random.IntN(2) == 0 {
		return index + 1
	}
	from := w.at.ancestor(1 + w.Random.Uint64N(w.at.Count)).Entry.Index
	for w.at.Entry.Index >= from {
		w.at = w.at.parent
	}
	return from
}

// deliver checks the events of one entry.
func (w *watcher) deliver(index uint64, events []Receipt) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, event := range events {
		k := w.links[event.Position]
		event.Filler = ""
		if k == nil || k.parent != w.at || k.Receipt != event || k.Entry.Index != index {
			w.world.Fail(plan.Watches, fmt.Sprintf("%s has delivered %+v at index %d, which does not follow %v", w.Name, event, index, w.at))
			return
		}
		w.at = k
	}
}

// checkCompacted reports a violation if a stream has lost events that fit into a snapshot, and were emitted when
// snapshots had room for them.
func (w *watcher) checkCompacted(what string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	h := w.history
	lowered := w.world.Plan.Lowers("service/internal/machine.savedBytesMax") ||
		w.world.Plan.Lowers("service/internal/machine.FeedBytesMax")
	fits := !lowered && !w.world.Plan.Large && h.tip.Count < 2000
	if fits && h.parent == nil && !h.cluster.Ended() && !w.at.Entry.Date.IsZero() {
		w.world.Fail(plan.Watches, fmt.Sprintf("%s has ended after %v, but every replica should have what follows: %s", w.Name, w.at, what))
	}
}

// watch reads the state, and follows the stream with the Go client, which resumes at other replicas by itself.
func (c *typedClient) watch(w *watcher, ctx context.Context) error {
	r := w.newRead()
	now, err := w.ops.read.Wait(ctx, c.Client, "", service.Update[Receipt]{})
	if !w.see(r, w.answerOf(now.Value, err), false) {
		return err
	}
	for events, err := range changes.Watch(ctx, c.Client, w.rewind(now.Index)) {
		if errors.Is(err, client.ErrCompacted) && !errors.Is(err, client.ErrOtherCluster) {
			w.checkCompacted(err.Error())
		}
		w.deliver(events.Index, events.Value)
		if err != nil || w.Random.IntN(120) == 0 {
			return err
		}
	}
	return nil
}

// wait follows the answer of a query with the Go client.
func (c *typedClient) wait(w *watcher, ctx context.Context) (err error) {
	var last service.Update[Receipt]
	for again := false; w.pause(ctx); again = true {
		r := w.newRead()
		if last, err = w.ops.read.Wait(ctx, c.Client, "", last); !w.see(r, w.answerOf(last.Value, err), again) {
			return err
		}
	}
	return nil
}

// get makes a request at a random member, which may wait for a second.
func (w *watcher) get(ctx context.Context, path string) (int, http.Header, string, answer) {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	r, err := w.Send(ctx, w.Slot(), http.MethodGet, path, "")
	switch {
	case err != nil:
		return 0, nil, "", claim(r, err)
	case r.Status == http.StatusOK && r.Header.Get("Tag") != "":
		return r.Status, r.Header, r.Body, w.result(r, nil)
	}
	return r.Status, r.Header, r.Body, claim(r, nil)
}

// pollQuery follows the answer of a query as curl would.
func (w *watcher) pollQuery(ctx context.Context) error {
	for tag := ""; w.pause(ctx); {
		r := w.newRead()
		status, header, _, a := w.get(ctx, "/v1/call/read?wait=1s&tag="+tag)
		if status == http.StatusNoContent { // which claims that the last answer is still current
			a.receipt = &w.at.Receipt
		}
		if w.see(r, a, tag != "" && status == http.StatusOK) {
			tag = header.Get("Tag")
		}
	}
	return nil
}

// pollStream reads the state, and follows the stream with long polls.
func (w *watcher) pollStream(ctx context.Context) error {
	r := w.newRead()
	_, header, _, a := w.get(ctx, "/v1/call/read")
	if !w.see(r, a, false) {
		return errors.New(a.text)
	}
	index, _ := strconv.ParseUint(header.Get("Index"), 10, 64) // result has checked it
	for from := w.rewind(index); w.pause(ctx); {
		var page struct {
			Entries []struct {
				Index  uint64
				Events []Receipt
			}
			Next uint64
		}
		switch status, _, body, _ := w.get(ctx, fmt.Sprintf("/v1/streams/changes?from=%d&wait=1s", from)); {
		case status == http.StatusGone:
			w.checkCompacted(body)
			return errors.New(body)
		case status == http.StatusOK && json.Unmarshal([]byte(body), &page) == nil:
			for _, entry := range page.Entries {
				w.deliver(entry.Index, entry.Events)
			}
			from = page.Next
		}
	}
	return nil
}

// watchersSettled returns an error until the watchers of a cluster have seen its last change. The caller holds the lock.
func (l *workload) watchersSettled(h *history) error {
	for _, w := range l.watchers {
		if w.history == h && (w.at == nil || w.at.Count < h.tip.Count) {
			w.awaited = true
			return fmt.Errorf("%s has not seen %v", w.Name, h.tip)
		}
	}
	return nil
}

// probeWakeUp looks for a lost wake-up, which the other watchers would survive: a replica looks again every five seconds.
// Within a process, stale reads need no network, and take turns with the waiters at the state machine. So once many of
// them have seen a change, the waiters must have seen it too.
func (u *user) probeWakeUp() {
	all := u.history.cluster.Processes()
	if len(all) == 0 {
		return
	}
	p := pick(u.Random, all...)
	local := u.tapOf(p).local.WithLevel(server.Stale)
	ctx, cancel := context.WithTimeout(u.world.Context(), 4*time.Second)
	defer cancel()
	first, err := u.ops.read.Wait(ctx, local, "", service.Update[Receipt]{})
	if err != nil {
		return
	}
	waited, watched := make(chan struct{}), make(chan struct{})
	u.world.Go(func() {
		defer close(waited)
		_, _ = u.ops.read.Wait(ctx, local, "", first)
	})
	u.world.Go(func() {
		defer close(watched)
		for range changes.Watch(ctx, local, first.Index+1) {
			break
		}
	})
	for seen := 0; seen < 10; {
		began := u.world.Now()
		now, err := u.ops.read.Wait(ctx, local, "", service.Update[Receipt]{})
		// A slow read may have been retried, and a repair may have taken the state back.
		if err != nil || u.world.Now()-began > 10*time.Millisecond || now.Index < first.Index || !serversim.Sleep(ctx, 50*time.Millisecond) {
			return
		}
		if now.Value.Count > first.Value.Count {
			seen++
		}
	}
	for i, done := range []chan struct{}{waited, watched} {
		select {
		case <-done:
		default:
			if p.Alive() && !u.world.Plan.Pauses() && !p.Quarantined() {
				u.world.Fail(plan.Watches, fmt.Sprintf("%s within %v still waits for a change after %+v, which ten reads have seen",
					[...]string{"Op.Wait", "Stream.Watch"}[i], p, first.Value))
			}
		}
	}
}
