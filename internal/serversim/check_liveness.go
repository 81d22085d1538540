package serversim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/server"
)

const (
	// reconnectTime is the timeout of a handshake, which exceeds the silence after which a connection is given up.
	reconnectTime = 5 * time.Second
	// failoverTimeouts is the number of election timeouts in which an unfit leader steps down and another is elected.
	failoverTimeouts = 12
	// recoveryBound is how long anything else may take once no fault is in effect.
	recoveryBound  = 20 * time.Second
	AttemptTimeout = 2 * time.Second
)

// health records which machines are affected by a fault or a procedure.
type health struct {
	impaired [Slots]int
	since    [Slots]time.Duration // the end of the latest impairment
	faults   int                  // in effect, not counting procedures
	calm     time.Duration        // the end of the latest fault
	longest  time.Duration        // of the faults that have ended
	planned  int                  // faults that have not ended, or not begun
}

// noteEnd records the end of a fault.
func (h *health) noteEnd(began, now time.Duration) {
	h.calm = now
	h.longest = max(h.longest, now-began)
}

// Impair marks a slot as affected by a fault, until restore is called.
func (w *World) Impair(slots ...int) (restore func()) {
	undo, h := w.disturb(slots...), &w.health
	began := w.Now()
	w.locked(func() { h.faults++ })
	return func() {
		undo()
		w.locked(func() {
			h.faults--
			h.noteEnd(began, w.Now())
		})
	}
}

// awaitLastFault waits until no fault is in effect or still to come, and connections have had time to recover.
func (w *World) awaitLastFault() {
	for Sleep(w.Context(), RestartDelay) && w.FaultsRemain() {
	}
	Sleep(w.Context(), time.Second)
}

// FaultsRemain reports whether a planned fault is in effect or still to come.
func (w *World) FaultsRemain() (remain bool) {
	w.locked(func() { remain = w.health.planned > 0 })
	return remain
}

// CalmSince reports whether no fault has been in effect since a time, or just before it.
func (w *World) CalmSince(t time.Duration) (calm bool) {
	w.locked(func() { calm = w.health.faults == 0 && (w.health.calm == 0 || w.health.calm+reconnectTime < t) })
	return calm
}

var allSlots = []int{0, 1, 2, 3, 4, 5}

// ImpairAll is impair for all machines.
func (w *World) ImpairAll() (restore func()) { return w.Impair(allSlots...) }

// DisturbAll is disturb for all machines.
func (w *World) DisturbAll() (restore func()) { return w.disturb(allSlots...) }

// disturb is like impair, for a procedure.
func (w *World) disturb(slots ...int) (restore func()) {
	add := func(n int) {
		w.locked(func() {
			for _, slot := range slots {
				w.health.impaired[slot] += n
				w.health.since[slot] = w.Now()
			}
		})
	}
	add(1)
	return func() { add(-1) }
}

// healthySince returns the members that nothing has affected since a time, if they are a majority.
func (w *World) healthySince(set ReplicaSet, t time.Duration) (healthy []*Node) {
	members := set.Members()
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, n := range members {
		if w.health.impaired[n.Slot] == 0 && w.health.since[n.Slot] < t {
			healthy = append(healthy, n)
		}
	}
	if len(healthy) <= len(members)/2 {
		return nil
	}
	return healthy
}

// monitorAvailability probes members of a healthy majority. The workload checks the answers in every plan.
func (w *World) monitorAvailability(ctx context.Context) {
	for Sleep(ctx, 500*time.Millisecond) {
		began := w.Now()
		set := AnyOf(w, w.deployment.Sets())
		healthy := w.healthySince(set, began)
		if healthy == nil || w.ReadOnly() {
			continue
		}

		n := AnyOf(w, healthy)
		for w.Context().Err() == nil {
			err := w.probeIn(set, n)
			if err == nil || !w.Plan.BoundsAvailability() || !slices.Contains(w.healthySince(set, began), n) {
				break
			}

			if w.Now()-began > w.availabilityBound() {
				w.Fail(plan.Availability, fmt.Sprintf("%v has served no request since %.3f s, although no fault affects it "+
					"and its majority %v: %v", n, began.Seconds(), w.healthySince(set, began), err))
			}
			Sleep(w.Context(), RestartDelay)
		}
	}
}

// availabilityBound returns how long a healthy majority may fail to serve: the time to replace a dead connection, and to
// replace a leader.
func (w *World) availabilityBound() time.Duration {
	var timeout time.Duration
	for _, r := range w.Replicas() {
		timeout = max(timeout, r.electionTimeout())
	}
	return reconnectTime + failoverTimeouts*timeout
}

func (w *World) probe(n *Node) error { return w.probeIn(n.cluster, n) }

func (w *World) probeIn(set ReplicaSet, n *Node) error {
	r := set.ReplicaAt(n)
	if r == nil {
		return fmt.Errorf("%v is down", n)
	}
	ctx, cancel := context.WithTimeout(w.Context(), w.availabilityBound()) // a request that hangs is a failure too
	defer cancel()
	return set.Probe(ctx, r)
}

// A delayedError reports a condition that one of the product's timers may keep up for delay after the last fault.
type delayedError struct {
	error
	delay time.Duration
}

func (e delayedError) Unwrap() error { return e.error }

// Delayed returns an error for which await waits longer.
func Delayed(err error, delay time.Duration) error { return delayedError{err, delay} }

// Await retries until attempt succeeds, and reports whether it has. Faults extend the time that this may take.
func (w *World) Await(what string, attempt func(context.Context) error) bool {
	bound := recoveryBound
	pause := min(RestartDelay, w.Plan.ElectionTimeout()/3) + time.Millisecond // attempts must not keep step with the restarts of a replica
	for began := w.Now(); w.Context().Err() == nil; Sleep(w.Context(), pause) {
		ctx, cancel := context.WithTimeout(w.Context(), AttemptTimeout)
		err := attempt(ctx)
		cancel()
		if err == nil {
			return true
		}
		var h health
		w.locked(func() { h = w.health })
		if d, ok := errors.AsType[delayedError](err); ok {
			bound = max(bound, recoveryBound+d.delay)
		}
		// A pause that doubles after each failure can grow as long as the fault has lasted.
		if (h.faults == 0 && w.Now()-max(began, h.calm+h.longest) > bound) || w.Now()-began > 10*bound {
			w.Fail(plan.Recovery, fmt.Sprintf("%s has not succeeded since %.3f s: %v", what, began.Seconds(), err))
		}
	}
	return false
}

// Converged returns nil if every member serves, and has the membership that the operator expects.
func (c *Cluster) Converged(ctx context.Context) error {
	var want core.Configuration
	members := c.Members()
	for _, n := range members {
		want.Voters = append(want.Voters, n.id)
	}
	slices.Sort(want.Voters)
	var doubtful []core.ReplicaID
	var agreed core.ReplicaID
	c.world.locked(func() {
		agreed = c.agreed
		want.Learners = slices.Sorted(slices.Values(c.idle))
		doubtful = slices.Clone(c.doubtful)
	})
	var highest []core.ReplicaID
	for _, n := range members {
		p := n.serving()
		if p == nil {
			return fmt.Errorf("%v is down", n)
		}
		st, err := p.Server.Status(ctx)
		if !p.Quarantined() {
			err = errors.Join(err, p.checkedBarrier(ctx))
		}
		if err != nil {
			return fmt.Errorf("%v: %w", n, err)
		}
		got := &st.Configuration
		learners := slices.DeleteFunc(slices.Clone(got.Learners), func(id core.ReplicaID) bool { return slices.Contains(doubtful, id) })
		if !slices.Equal(got.Voters, want.Voters) || !slices.Equal(learners, want.Learners) || len(got.Outgoing) > 0 ||
			got.Index > st.Commit {
			return fmt.Errorf("%v has the voters %v and the learners %v; want %v and %v, committed", n, got.Voters, got.Learners,
				want.Voters, want.Learners)
		}
		if got.HighestID() < agreed { // a member that has just restarted may not have learned of it again
			return fmt.Errorf("%v would accept a new member with the ID %d, which has been used", n, agreed)
		}
		highest = append(highest, got.HighestID())
		for _, other := range members {
			if m := other.member(); got.Member(m.ID).Address != m.Address {
				return fmt.Errorf("%v has %v at %q instead of %q", n, other, got.Member(m.ID).Address, m.Address)
			}
		}
		if v := p.Server.Version(); v.Cluster != c.allowedVersion() && len(got.Learners) == 0 {
			return fmt.Errorf("%v is at cluster version %d of %d", n, v.Cluster, v.Supported)
		}
	}
	c.world.locked(func() { c.agreed = max(c.agreed, slices.Min(highest)) })
	return nil
}

func (w standalone) AwaitRecovery() {
	w.timersPaused.Store(w.EndlessTimers)
	w.timeRecordsPaused.Store(true)
	c := w.current()
	ok := w.Await("convergence", c.Converged)
	for _, n := range c.Members() {
		ok = ok && w.Await(fmt.Sprint("a request at ", n), func(context.Context) error { return w.probe(n) })
	}
	ok = ok && w.Await("settling", func(context.Context) error { return w.workload.Settled(c) })
	ok = ok && w.Await("the snapshots that the options call for", c.keepsSnapshots)
	if ok && w.Plan.EndsInCalm() && w.Await("a handshake between every two members", c.allHaveMet) {
		c.knock()
	}
	w.Network.ExpireHalfOpen()
	w.AwaitIdle()
}

// AwaitIdle waits until all replicas of each set have the same state, and nothing left to do.
func (w *World) AwaitIdle() {
	w.timeRecordsPaused.Store(true)
	for _, set := range w.deployment.Sets() {
		w.Await("the comparison of states", func(ctx context.Context) error { return w.compareStates(ctx, set) })
	}
	w.Await("becoming idle", w.idleEverywhere)
}

// compareStates reports a violation if members differ at the same index. It returns an error while their indexes do.
func (w *World) compareStates(ctx context.Context, set ReplicaSet) error {
	var digests []uint64
	var index core.Index
	byBuild := map[bool]uint64{}
	agree := true
	for i, r := range replicasOf(set) {
		digest := make(chan uint64, 1)
		before, err := r.Server.Status(ctx)
		err = errors.Join(err, r.Server.State(ctx, func(m replica.StateMachine) {
			if !r.Wrong.Load() && stateIndex(m) <= uint64(before.Applied) { // after a power loss, a state can be ahead of the log
				digest <- m.Digest()
			}
		}))
		after, err2 := r.Server.Status(ctx)
		if err := errors.Join(err, err2); err != nil {
			return err
		}
		if len(digest) == 0 || before.Applied != after.Last.Index || (i > 0 && index != before.Applied) {
			return fmt.Errorf("%v has applied %d of %d entries, and another member %d", r, before.Applied, after.Last.Index, index)
		}
		index, digests = before.Applied, append(digests, <-digest)
		// The default digest of a service tells nil from empty only in a build of version 1.
		build := w.Plan.Service && r.Server.Version().Supported == 1
		other, seen := byBuild[build]
		agree, byBuild[build] = agree && (!seen || other == digests[i]), digests[i]
	}
	if !agree {
		w.Fail(plan.Agreement, fmt.Sprintf("at index %d, the members %v have the digests %x", index, replicasOf(set), digests))
	}
	return nil
}

// idleEverywhere returns nil if no member holds memory for requests, or reports anything amiss.
func (w *World) idleEverywhere(ctx context.Context) error {
	Sleep(ctx, lookInterval) // otherwise the attempts keep step with the replicas' own periodic reads
	for _, r := range w.Replicas() {
		st, err := r.Server.Status(ctx)
		switch held := r.trail.Held(); {
		case err != nil:
			return err
		case r.trail.Unanswered(answerBound) != nil:
			return fmt.Errorf("at %v, %w", r, r.trail.Unanswered(answerBound))
		case r.trail.Gauges().Orders > 0:
			return fmt.Errorf("%v still waits for %d orders to its disk or its state machine", r, r.trail.Gauges().Orders)
		case len(held) > 0:
			return fmt.Errorf("%v still holds memory for %s", r, strings.Join(held, ", "))
		case st.RefusingWrites > 0 || st.UnappliedBytes > 0 || st.ReadsWaiting > 0:
			return fmt.Errorf("%v still reports a backlog: %+v", r, st)
		case r.isMoving():
			return fmt.Errorf("%v still reports that it is moving", r)
		case st.Missing != core.EntryID{} || st.Lost || st.Persisted < st.Commit:
			return fmt.Errorf("%v still lacks entries on its disk: %+v", r, st.Status)
		case st.Unfit != "":
			return fmt.Errorf("%v still reports that %s", r, st.Unfit)
		case st.Disk.Full:
			return fmt.Errorf("%v still reports a full disk", r)
		case slices.ContainsFunc(st.Links, func(k server.LinkStatus) bool { return st.Configuration.Retired(k.Peer) }):
			return fmt.Errorf("%v still reports a removed member: %+v", r, st.Links)
		}
	}
	return nil
}

func (r *Replica) isMoving() bool {
	_, moving := r.Server.Address()
	return moving
}

// slowDiskTimeouts is the number of election timeouts for which an idle replica may decline leadership after a slow
// write. The core estimates a write at ten timeouts at most, halves the estimate every twenty, and accepts half of one.
const slowDiskTimeouts = 5 * 20

// UnfitDelay returns how long the leader s may have to wait until its followers accept leadership.
func UnfitDelay(ctx context.Context, s *server.Server) time.Duration {
	settings, err := s.Settings(ctx)
	if err != nil {
		return 0
	}
	return slowDiskTimeouts * time.Duration(settings.ElectionTicks) * s.Tick()
}
