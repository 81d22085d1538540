package short

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/serversim"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/verify/caller"
)

const (
	key      = "k"
	lastKey  = "k-last" // holds the word of the last transaction
	padding  = "~"
	wordEnds = ")]"
	// patience is the longest timeout of a call.
	patience = 2 * time.Second
)

// volley starts a few clients. Each writes at one node, and reads at another.
func (r *run) volley() {
	for range 1 + rand.IntN(4) {
		r.startClient(func() {
			if oneIn(4) {
				r.protocol.read()
			}
			r.protocol.write()
			r.protocol.read()
		})
	}
	if r.reconfigures && oneIn(2) {
		r.startClient(r.addLearner)
	}
	if e, ok := r.protocol.(expirer); ok && oneIn(6) {
		r.startClient(func() { r.checkExpiry(e) })
	}
	if w, ok := r.protocol.(conditionalWriter); ok && oneIn(8) {
		r.startClient(func() { r.checkStaleCondition(w) })
	}
	if protocol, ok := r.protocol.(redis); ok && oneIn(4) {
		r.startClient(pick(protocol.writeTogether, protocol.writeTogether, protocol.scriptsTogether))
	}
}

func (r *run) startClient(f func()) {
	r.clients.Add(1)
	go func() {
		defer r.clients.Add(-1)
		leaveProcess()
		if r.sleep(pick(0, rand.N(r.plan.Pause))) && !r.healed.Load() {
			f()
		}
	}()
}

// deadline returns a context that is patient, or that expires or is canceled at any point of a call.
func (r *run) deadline() (context.Context, context.CancelFunc) {
	limit := between(r.plan.Pause/10, 4*election)
	switch rand.IntN(5) {
	case 0:
		return context.WithTimeout(r.Context(), limit)
	case 1:
		ctx, cancel := context.WithCancel(r.Context())
		time.AfterFunc(limit, cancel)
		return ctx, cancel
	}
	return context.WithTimeout(r.Context(), patience)
}

// now returns the time, but never the same twice, so that the calls of one instant keep their order.
func (r *run) now() time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.clock = max(r.clock+1, r.Now())
	return r.clock
}

func (r *run) begin(name string) *call { return &call{name: name, began: r.now()} }

func (r *run) beginWrite(name string) *call {
	size := rand.IntN(24)
	if r.plan.Large && oneIn(3) { // the command then has about the size of a buffer or a threshold
		size = 64<<rand.IntN(7) - size
	}
	c := r.begin(name)
	c.word = fmt.Sprintf("(%d%s)", r.words.Add(1), strings.Repeat(padding, size))
	return c
}

func (r *run) beginTransaction(name string, guard *call) *call {
	c := r.beginWrite(name)
	c.word = "[" + strings.Trim(c.word, "()") + "]"
	c.guard = guard
	return c
}

// allowAge lets a stale read miss the writes of the time that it has reported.
func (c *call) allowAge(age time.Duration) { c.began -= min(age, c.began) }

// end adds a call to the history, and returns it.
func (r *run) end(c *call, outcome caller.Outcome, answer string) *call {
	c.ended = r.now()
	c.outcome = outcome
	c.answer = answer
	r.locked(func() { r.calls = append(r.calls, c) })
	r.Log("client", c.String())
	return c
}

func (r *run) endWith(c *call, err error) *call {
	if err == nil {
		return r.end(c, caller.Acknowledged, "ok")
	}
	return r.end(c, outcomeOf(err), err.Error())
}

func outcomeOf(err error) caller.Outcome {
	if errors.Is(err, server.ErrUnknown) {
		return caller.Unknown
	}
	return caller.OfError(err)
}

// either returns what two attempts at the same change claim together.
func either(a, b caller.Outcome) caller.Outcome {
	if a == caller.Refused || b == caller.Acknowledged {
		return b
	}
	return a
}

// inSession sends two writes in a session of their own. It repeats each, and finally sends the first again too late. The
// second sometimes reuses the serial of the first.
func (r *run) inSession(send func(c *call, serial int) (caller.Outcome, string)) {
	var first *call
	for _, serial := range []int{1, pick(1, 2)} {
		c := r.beginWrite("a write in a session")
		outcome, answer := send(c, serial)
		retried, again := send(c, serial)
		if outcome == caller.Acknowledged && retried == outcome && answer != again {
			r.Fail(plan.ExactlyOnce, fmt.Sprintf("a retry has got another reply\n%v\n%s\n%s", c, answer, again))
		}
		first = cmp.Or(first, r.end(c, either(outcome, retried), answer+"; "+again))
	}
	if first.outcome != caller.Refused {
		send(&call{word: first.word}, 1)
	}
}

// acknowledged returns some of the calls that have succeeded so far.
func (r *run) acknowledged(include func(*call) bool) []*call {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(r.calls), func(c *call) bool { return !c.acknowledged() || !include(c) })
}

// A watcher is a protocol with watches.
type watcher interface {
	// watch delivers the changes after a read that has an index, until it fails or deliver returns false.
	watch(after *call, deliver func(change) bool) error
}

// keepWatching runs one watch after another. Each begins after the latest read, or after an earlier one, whose successors
// some replicas may have compacted.
func (r *run) keepWatching(protocol watcher) {
	for r.sleep(rand.N(election)) {
		reads := append([]*call{{}}, r.acknowledged(func(c *call) bool { return c.word == "" && c.index != 0 })...)
		after := pick(reads[len(reads)-1], pick(reads...))
		w := &watch{from: after.value}
		r.locked(func() {
			r.watches = append(r.watches, w)
			r.watched = len(after.value)
		})

		err := protocol.watch(after, func(c change) bool {
			r.locked(func() {
				w.changes = append(w.changes, c)
				if c.key == key {
					r.watched = len(c.value)
				}
			})
			return r.healed.Load() || !oneIn(40)
		})
		r.Logf("the watch after index %d ends: %v", after.index, err)
		if err != nil {
			r.protocol.read()
		}
	}
}

// An expirer is a protocol with keys that expire.
type expirer interface {
	putFor(key string, ttl time.Duration) caller.Outcome
	// exists makes a linearizable read.
	exists(key string) (bool, error)
}

// checkExpiry reads a key at any replicas around its deadline. It must not expire early, and never reappear.
func (r *run) checkExpiry(e expirer) {
	name := fmt.Sprint("e", r.words.Add(1))
	ttl := between(tick, 5*election).Truncate(time.Millisecond)
	promised := r.Now() + ttl*1e6/(1e6+serversim.ClockDriftPPM)
	if e.putFor(name, ttl) != caller.Acknowledged {
		return
	}

	gone := false
	expired := func() error {
		exists, err := e.exists(name)
		switch {
		case err != nil:
			return err
		case exists && gone:
			r.Fail(plan.Linearizability, fmt.Sprintf("the key %s has expired, and exists again", name))
		case !exists && r.Now() < promised:
			r.Fail(plan.TimeBounds, fmt.Sprintf("the key %s with a TTL of %v has expired %v early", name, ttl, promised-r.Now()))
		}
		gone = !exists
		return unless(gone, name+" still exists")
	}
	r.sleep(promised - r.Now() - rand.N(r.plan.Pause+tick))
	for range 4 {
		_ = expired() // it may be late while there are faults
		r.sleep(rand.N(2 * tick))
	}
	r.locked(func() { r.expiring = append(r.expiring, expired) })
}
