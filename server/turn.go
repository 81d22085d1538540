package server

import (
	"runtime"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
)

// run is the loop's own goroutine. It holds the first turn and the last; see inbox.
func (l *loop) run() {
	l.begin()
	l.timer = time.NewTimer(0)
	defer l.timer.Stop()
	for l.iterate() {
		if l.rest() {
			l.awaitTurn()
		}
		l.yieldToProposers()
	}
	l.shutdown()
}

// awaitTurn returns when the loop's goroutine holds the turn. Another goroutine may handle its nudges.
func (l *loop) awaitTurn() {
	for closed := l.s.closed; ; l.s.inbox.nudge() {
		select {
		case <-l.s.inbox.wake:
			return
		case <-l.timer.C:
		case <-closed:
			closed = nil
		}
	}
}

// rest gives up the turn, unless there is more work. The caller must not use the loop after it has returned true.
func (l *loop) rest() bool {
	now := l.clock.now()
	// A timer that fires early costs only an iteration, which is less than moving it every time.
	if at := l.postponedDeadline(l.deadline()); at < l.timerAt || l.timerAt == 0 {
		l.timerAt = at
		l.timer.Reset(at - now)
	}
	l.restedAt = now
	return l.s.inbox.release(l, l.gathers(), l.proposalsMax() == 0)
}

// gatherBytesMax is the size of proposals from which it does not pay to wait for more.
const gatherBytesMax = 256 << 10

// gathers reports whether new proposals should wait, so that they share their messages and system calls with later ones.
// They wait while the previous batch is neither durable here nor committed. That delays them little, because the disks
// could not have started on them. A new tick also ends the wait, so that stalled disks do not keep the core from
// refusing them.
func (l *loop) gathers() bool {
	if l.proposedAt != l.ticked {
		return false
	}
	st := l.replica.Core().Status()
	return st.Role == core.RoleLeader && l.proposed > max(st.Persisted, st.Commit)
}

// yieldMax is the time after which yieldToProposers does not yield again.
const yieldMax = 4 * time.Millisecond

// yieldToProposers lets runnable goroutines add to the next batch, for as long as it grows. When the processors are
// saturated, many small batches would spend them on fsyncs and messages. When one is idle, yielding takes no time.
func (l *loop) yieldToProposers() {
	if !l.crowded || l.gathers() {
		return
	}
	l.yielded = true
	for before, end := uint64(0), l.clock.now()+yieldMax; l.clock.now() < end; runtime.Gosched() {
		queued := l.s.inbox.queuedProposalBytes()
		if queued == before || queued >= gatherBytesMax {
			return
		}
		before = queued
	}
}

// takeProposals returns the proposals for this iteration. A request that is not a read never overtakes a proposal,
// unless the log already has all the work that it may hold.
func (l *loop) takeProposals(b *batch) []*request {
	bytesMin := uint64(0)
	waits := l.gathers() || (l.crowded && !l.yielded)
	if waits && !slices.ContainsFunc(b.requests, func(r *request) bool { return r.kind != requestRead }) {
		bytesMin = gatherBytesMax
	}
	l.taken = l.s.inbox.takeProposals(l.taken, bytesMin, l.proposalsMax())
	l.yielded = false
	if len(l.taken) > 0 {
		l.crowded = len(l.taken) > 1
	}
	return l.taken
}
