package sim

import (
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/exempt"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// This file checks PropertyReadsRefused. A read that a replica cannot serve must be refused in time, so that its client can
// try another replica. Clients have their own timeouts, so their history would not reveal a read that waits forever.
//
// A read passes through three stages (dissertation §6.4). T is the minimum election timeout.
//
//	stage         the read waits for                            bound   checked by
//	unconfirmed   at a follower, the leader's read index        2 T     checkLeaderWait
//	              at a leader, a quorum's heartbeat responses   none    package check: a leader without a quorum steps down
//	confirmed     the log to be applied, and earlier queries    2 T     checkMachineWait
//	querying      the state machine to run its query            none    nothing: the replica cannot take a query back
//
// 2 T is the longest election timeout, and the time after which the replica promises to refuse the read with RefusedTimeout.
// The first bound is on each ReadIndex request, by which a follower asks for a read index. A read that arrives while one is in
// flight waits for that, and then for its own. The second bound is not checked while the host declares that the state machine
// makes progress. Neither is checked behind a layer, which is user code between the host and the replica (Options.Host),
// because that may hold a refusal back.
//
// mayTimeOut, at the end of the file, is the opposite bound: no read is refused for a timeout too early.
//
// The monitor does not see which read is in which stage. It counts the reads of each stage, and keeps one timer for each
// bound. The invariant is that a timer never starts before the wait that the replica is timing. When in doubt the monitor
// restarts it, so it may report a violation late, but never falsely.
//
// For example, let T be 10 ticks. A follower gets a read at tick 100, and sends a ReadIndex request. If no response comes,
// it must refuse the read at tick 120. If the response comes at tick 105 with an index that the follower never reaches, it
// must refuse the read at tick 125.

// readTimeouts is the bound on each of the two waits, in minimum election timeouts.
const readTimeouts = 2

// readWaitCheck times the reads of one process. All times are ticks of its host's clock.
type readWaitCheck struct {
	host *host

	// pending counts the reads of all three stages, and querying those of the last. The core reports the number of
	// unconfirmed ones as Status.ReadsWaiting. The rest are confirmed.
	pending  int
	querying int

	leaderWait  leaderWait
	machineWait machineWait

	// checkDue is set by beforeTicks if afterTicks has anything to check: a read is unconfirmed or confirmed, and there is
	// no layer.
	checkDue bool
	// machineFit is the host's latest argument of replica.Replica.SetMachineFit.
	machineFit bool
	// timedOutAt is the latest tick at which mayTimeOut has found a read that was old enough.
	timedOutAt uint64
}

// leaderWait is the timer for a follower's unconfirmed reads. The follower times its oldest ReadIndex request in flight.
// Normally it has only one. But its host may call OverlapReads, which sends another without waiting for the response.
//
// The invariant holds because the timer restarts whenever the oldest request may have become a newer one:
//
//	event                                       the oldest request         the timer   in
//	a read arrives, and no other is timed       is about to be made        restarts    noteRead
//	a new request is sent                       is that one                restarts    noteRequest
//	a new request is sent by OverlapReads       stays the same             continues   duringOverlap
//	a response settles reads after an overlap   may be a later one         restarts    noteResponse
//	the term has changed                        may be new, and unsent     restarts    beforeTicks
//	no read is unconfirmed                      does not exist             restarts    checkLeaderWait
//
// The first row does not apply to a read that arrives while all the others are confirmed. But those set checkDue, so the last row
// has restarted the timer at the latest tick, unless a read was unconfirmed then. In any case, the read's request restarts it.
type leaderWait struct {
	since      uint64
	request    core.ReadID // the latest request that was sent
	term       core.Term   // the replica's term when beforeTicks last set checkDue
	overlapped bool        // the host has called OverlapReads in this process
}

// machineWait is the timer for confirmed reads, which wait for entries to arrive and be applied, and for earlier queries.
// They leave that stage in the order in which they have entered it. So if the stage has been occupied since a tick, and no
// read has left it, the first one has waited since that tick.
type machineWait struct {
	running bool
	since   uint64
}

// timed returns the number of reads in the two stages that have a bound: unconfirmed and confirmed.
func (rc *readWaitCheck) timed() int { return rc.pending - rc.querying }

// hasConfirmed reports whether some read is certain to be in the confirmed stage. A leader's ReadsWaiting also counts the
// requests of its followers, so the result can be false although there is one.
func (rc *readWaitCheck) hasConfirmed(s *core.Status) bool { return rc.timed() > s.ReadsWaiting }

// noteRead is called before the replica receives a read.
func (rc *readWaitCheck) noteRead() {
	if rc.timed() == 0 {
		rc.leaderWait.since = rc.host.clock.Delivered
	}
	rc.pending++
}

// noteRequest is called when a follower sends a ReadIndex request. A retransmission does not restart the timer.
func (rc *readWaitCheck) noteRequest(id core.ReadID) {
	if id != rc.leaderWait.request {
		rc.leaderWait.request = id
		rc.leaderWait.since = rc.host.clock.Delivered
	}
}

// duringOverlap runs overlap, in which the replica sends a new request without waiting for the response to the previous one.
// The oldest request stays the same, so the new one must not restart the timer.
func (rc *readWaitCheck) duringOverlap(overlap func()) {
	since := rc.leaderWait.since
	overlap()
	rc.leaderWait.since = since
	rc.leaderWait.overlapped = true
}

// noteResponse is called when the replica has handled a ReadIndexResponse, before which it had unconfirmedBefore
// unconfirmed reads.
//
// With overlap, a response can settle the oldest request and leave a later one in flight, so that no new request shows it.
func (rc *readWaitCheck) noteResponse(unconfirmedBefore int) {
	if rc.leaderWait.overlapped && rc.host.replica.Core().Status().ReadsWaiting < unconfirmedBefore {
		rc.leaderWait.since = rc.host.clock.Delivered
	}
}

// noteTask is called for each task that the replica gives to its state machine. Only one TaskQuery is outstanding at a
// time, so that holds all the reads of the last stage. A barrier, which is a read without a query, passes through it too.
func (rc *readWaitCheck) noteTask(t *replica.Task) {
	if t.Kind == replica.TaskQuery {
		rc.querying = t.Queries()
		rc.machineWait.running = false // reads have left the confirmed stage
	}
}

// noteAnswer is called when the replica ends a read, with its result or with a refusal.
//
// Only a querying read gets a result. A confirmed read can be refused only with RefusedTimeout, and a querying one not at all.
// So any other refusal is of a new or unconfirmed read, and does not affect machineWait. The exception is a replica that halts:
// it refuses reads of every stage, but is not checked any more.
func (rc *readWaitCheck) noteAnswer(a *replica.Answer) {
	rc.pending--
	if a.Kind != replica.AnswerRefused {
		rc.querying--
	} else if a.Reason == core.RefusedTimeout {
		rc.machineWait.running = false // the read may have left the confirmed stage
	}
}

// toggleMachineFit reverses what the host declares about its state machine, and returns the new declaration.
func (rc *readWaitCheck) toggleMachineFit() bool {
	rc.machineFit = !rc.machineFit
	return rc.machineFit
}

// beforeTicks is called when the host's clock has advanced by n ticks that the replica has not seen yet. It brings the timers
// up to date with what has happened before those ticks.
func (rc *readWaitCheck) beforeTicks(n uint64) {
	h := rc.host
	rc.checkDue = rc.timed() > 0 && h.layer == nil
	if !rc.checkDue {
		return
	}
	status, previousTick := h.replica.Core().Status(), h.clock.Delivered-n

	// The first request of a term is held until that term is durable, so the monitor may not have seen it yet.
	if status.Term != rc.leaderWait.term {
		rc.leaderWait.term = status.Term
		rc.leaderWait.since = previousTick
	}

	if !rc.hasConfirmed(&status) {
		rc.machineWait.running = false
	} else if !rc.machineWait.running {
		rc.machineWait = machineWait{running: true, since: previousTick}
	}
}

// afterTicks is called when the replica has handled those ticks, and so has had its chance to refuse overdue reads.
func (rc *readWaitCheck) afterTicks() {
	if !rc.checkDue || rc.host.replica.Halted() != nil {
		return
	}
	status := rc.host.replica.Core().Status()
	rc.checkMachineWait(&status)
	rc.checkLeaderWait(&status)
}

// checkMachineWait checks that no read has been in the confirmed stage for 2 T.
func (rc *readWaitCheck) checkMachineWait(status *core.Status) {
	h := rc.host
	if !rc.machineWait.running || !rc.hasConfirmed(status) {
		return
	}

	// This wait involves no other replica, so the replica uses its own timeout even while the cluster changes its timeouts.
	timeout := uint64(h.configured.own.election)
	waited := h.clock.Delivered - rc.machineWait.since
	if waited < readTimeouts*timeout {
		return
	}

	if rc.machineFit {
		// The host has said that the state machine makes progress. The replica then lets confirmed reads wait, and the monitor
		// does not ask whether they wait for the state machine or for entries.
		h.w.excuse(exempt.ReadBehindFitMachine)
		return
	}
	h.fail(PropertyReadsRefused,
		"a read has waited for the state machine for %d ticks, and the election timeout is %d", waited, timeout)
}

// checkLeaderWait checks that no read has been in the unconfirmed stage for 2 T at a follower.
func (rc *readWaitCheck) checkLeaderWait(status *core.Status) {
	h := rc.host
	if status.ReadsWaiting == 0 {
		rc.leaderWait.since = h.clock.Delivered // no request is in flight
		return
	}

	// While the cluster changes its timeouts, the core uses the longer of its own new one and the one that all have agreed on.
	timeout := uint64(max(h.configured.own.election, h.configured.agreed.election))
	waited := h.clock.Delivered - rc.leaderWait.since
	if status.Role == core.RoleFollower && waited >= readTimeouts*timeout {
		h.fail(PropertyReadsRefused,
			"a read has waited for the leader for %d ticks, and the election timeout is %d", waited, timeout)
	}
}

// mayTimeOut reports whether the replica may refuse a read with RefusedTimeout now. It is the opposite bound, for the check
// of refusals: some read of this host must have arrived at least 2 T ago, by the shorter of the timeouts in use.
func (rc *readWaitCheck) mayTimeOut() bool {
	h, now := rc.host, rc.host.clock.Delivered
	if h.layer != nil {
		h.w.excuse(exempt.Layered) // the layer may be holding the refusal of the read that has waited
		return true
	}
	if rc.timedOutAt == now {
		return true // a follower refuses its younger reads together with the oldest, which is no longer pending
	}

	timeout := uint64(min(h.configured.own.election, h.configured.agreed.election))
	if rc.hasReadAsOldAs(readTimeouts * timeout) {
		rc.timedOutAt = now
		return true
	}
	return false
}

// hasReadAsOldAs reports whether a pending read has arrived at this host at least the given number of ticks ago. It searches
// the simulator's table of all clients' operations.
func (rc *readWaitCheck) hasReadAsOldAs(ticks uint64) bool {
	h := rc.host
	for i := range h.w.requests.slots {
		op := &h.w.requests.slots[i]
		pendingHere := op.out && int(op.host) == h.index // out: a replica has it, and has not ended it
		arrivedAt := op.ticks
		if op.read && pendingHere && h.clock.Delivered-arrivedAt >= ticks {
			return true
		}
	}
	return false
}
