package calls

import (
	"fmt"
	"io"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
)

// hashicorp/raft calls Snapshot and Persist on different goroutines, and asks its main goroutine for the configuration in
// between. The main goroutine may itself be waiting for the state machine: for room in the queue of commands, or for the
// Restore of a snapshot from the leader. So both calls can come before Persist, and if one of them waits for the snapshot,
// the node deadlocks. A seaworthy replica writes the snapshot regardless, which is why its simulation cannot show that.

// The names of the mishaps of a subject with UnwrittenSnapshots.
const (
	applyBeforeWrite   = "apply-before-persist"
	restoreBeforeWrite = "restore-before-persist"
)

// detacher has the further method of the Machine of such a subject. simtest.Adapter describes it.
type detacher interface {
	DetachedSnapshot() io.WriterTo
}

func unwrittenMishaps() []Mishap {
	return []Mishap{
		{Name: applyBeforeWrite, steps: appliesFirst, control: ordinarySnapshots},
		{Name: restoreBeforeWrite, steps: restoresFirst, control: ordinarySnapshots},
	}
}

// earlyAndLate returns the indexes of a small and of a larger state.
func earlyAndLate(log []core.Entry) (early, late core.Index) {
	return Script{Log: log[:len(log)/4]}.last(), Script{Log: log[:len(log)*3/4]}.last()
}

func appliesFirst(log []core.Entry) []Step {
	early, _ := earlyAndLate(log)
	return []Step{{Op: OpApplyFirst, Replica: 1, Index: early}}
}

func restoresFirst(log []core.Entry) []Step {
	early, late := earlyAndLate(log)
	return []Step{
		{Op: OpSnapshot, Replica: 1, Index: late, Snapshot: 1},
		{Op: OpWrite, Replica: 1, Snapshot: 1},
		{Op: OpRestoreFirst, Replica: 2, Index: early, Snapshot: 1},
		{Op: OpApply, Replica: 2, Index: Script{Log: log}.last()},
	}
}

// ordinarySnapshots makes the calls of both mishaps in the orders that any host has. It finds the bugs that those would
// also show, such as a snapshot that shares memory with the state.
func ordinarySnapshots(log []core.Entry) []Step {
	early, late := earlyAndLate(log)
	last := Script{Log: log}.last()
	return []Step{
		{Op: OpSnapshot, Replica: 1, Index: late, Snapshot: 1},
		{Op: OpWrite, Replica: 1, Snapshot: 1},
		{Op: OpRestore, Replica: 2, Index: early, Snapshot: 1},
		{Op: OpApply, Replica: 2, Index: last},
		{Op: OpSnapshot, Replica: 3, Index: early, Snapshot: 2},
		{Op: OpWrite, Replica: 3, Index: last, Snapshot: 2},
		{Op: OpRestore, Replica: 4, Snapshot: 2},
	}
}

// applyFirst has c take a snapshot, and apply the rest of the log before it releases that.
func (r *Run) applyFirst(c *replica) {
	began := time.Now()
	if !r.advance(len(r.log)) {
		return
	}
	patience := patienceAfter(time.Since(began))

	s := r.takeDetached(c)
	if s == nil {
		return
	}
	for c.at < len(r.log) && r.failure == nil {
		r.requireUnblocked(c, s, r.subject.Names.Apply, patience, func() { r.apply(c, c.at+1) })
	}
	r.finishDetached(c, s, false)
	r.compare(c, methodDiscard, nil)
}

// restoreFirst has c take a snapshot, and restore the later one with that number before it writes its own.
func (r *Run) restoreFirst(c *replica, id int) {
	later := r.snapshots[id]
	if later == nil || !later.usable || later.declined() || later.at < c.at {
		return
	}

	// Another replica shows how long this takes without a snapshot.
	other := r.replica(r.Next())
	defer r.Retire(other.id)
	events := len(r.events)
	began := time.Now()
	r.restoreFrom(other, later)
	patience := patienceAfter(time.Since(began))
	r.events = r.events[:events]

	s := r.takeDetached(c)
	if s == nil {
		return
	}
	r.requireUnblocked(c, s, r.subject.Names.Restore, patience, func() { r.restoreFrom(c, later) })
	r.finishDetached(c, s, true)
	for r.fuzzy && c.at < later.written && r.failure == nil { // as in restore
		r.apply(c, c.at+1)
	}
	r.compare(c, r.subject.Names.Write, nil)

	// The snapshot may fail, because the node has a later one now. If it succeeds, it must have the state of its own index.
	if r.failure == nil && s.err == nil && !r.fuzzy {
		fresh := r.replica(r.Next())
		defer r.Retire(fresh.id)
		r.restoreFrom(fresh, s)
		r.compare(fresh, r.subject.Names.Restore, nil)
	}
}

// takeDetached has c take a snapshot that only the caller finishes. It returns nil if there is none.
func (r *Run) takeDetached(c *replica) *snapshot {
	m, ok := c.Machine.(detacher)
	if !ok || len(c.pending) > 0 || !r.maySnapshot(c) {
		return nil
	}
	s := &snapshot{replica: c.id, at: c.at}
	r.note(event{op: OpSnapshot, replica: c.id, snapshot: s})
	r.call(c, r.subject.Names.Snapshot, nil, func() { s.source = m.DetachedSnapshot() })
	if s.source == nil {
		return nil
	}
	return s
}

// finishDetached releases s even if the run has failed, because it may hold a lock that Close needs.
func (r *Run) finishDetached(c *replica, s *snapshot, write bool) {
	if r.failure != nil {
		s.finish(false)
		return
	}

	method, op := r.subject.Names.Write, OpWrite
	if !write {
		method, op = methodDiscard, OpDiscard
	}
	r.note(event{op: op, replica: c.id, snapshot: s})
	r.call(c, method, nil, func() { s.finish(write) })
	s.written = s.at
	if s.panicked != nil {
		c.broken = true
		r.fail(c, &Failure{symptom: panicked, method: method, text: s.panicked.value, stack: s.panicked.stack})
	}
}

// patienceAfter returns how long a call may take if calls like it have taken usual. A call can wait for a snapshot in any
// way, such as on a mutex, in a sleep or in C, so only its duration tells. The upper bound is below the watchdog's limit.
func patienceAfter(usual time.Duration) time.Duration {
	return min(max(20*usual, 300*time.Millisecond), 2*time.Second)
}

// blockedRepeats is how many runs in a row must block before that is reported. A busy machine can delay any one call.
const blockedRepeats = 3

// requireUnblocked calls f, and fails the run if that has not returned in time. It then releases s, so that f can return.
func (r *Run) requireUnblocked(c *replica, s *snapshot, method string, patience time.Duration, f func()) {
	released := make(chan struct{})
	timer := time.AfterFunc(patience, func() {
		defer close(released)
		s.finish(false)
	})
	f()
	if timer.Stop() {
		return
	}

	<-released
	r.fail(c, &Failure{symptom: failed, method: method, blocked: true,
		text: fmt.Sprintf("%s does not return until the snapshot is released", method)})
}

// unwrittenAdvice explains a failure of either mishap.
func (x *explainer) unwrittenAdvice() string {
	n := x.subject.Names
	if x.kind == kindBlocks {
		return fmt.Sprintf("hashicorp/raft may call %s after %s and before %s, and then waits for it before it goes on with the "+
			"snapshot, so the node deadlocks. Let %[2]s return a copy or a copy-on-write view, and hold no lock. An open "+
			"transaction of bbolt blocks Close, and a write that grows the file beyond Options.InitialMmapSize.",
			x.f.method, n.Snapshot, n.Write)
	}
	return fmt.Sprintf("A follower may get the leader's snapshot while it takes its own, so hashicorp/raft may call %s between "+
		"%s and %s. %[1]s must not close or overwrite what the earlier snapshot reads, unless %[3]s then returns an error.",
		n.Restore, n.Snapshot, n.Write)
}
