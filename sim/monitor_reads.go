package sim

import (
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/check/exempt"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// This file checks propertyReadsRefused. A read that a replica cannot serve must be refused in time, so that its client can
// try another replica. Clients have their own timeouts, so their history would not reveal a read that waits forever.
//
// A read passes through three stages (dissertation §6.4). T is the minimum election timeout.
//
//	stage         the read waits for                            bound                   checked
//	unconfirmed   at a follower, the leader's read index        2 T for each request    in monitor_reads_unconfirmed.go
//	              at a leader, a quorum's heartbeat responses   none                    no: without a quorum, it steps down
//	confirmed     the log to be applied, and earlier queries    2 T                     here, by checkConfirmedWait
//	querying      the state machine to run its query            none                    no: a query cannot be taken back
//
// After 2 T, the replica promises to refuse the read with RefusedTimeout. The bound on a confirmed read does not apply while the
// host declares that the state machine makes progress.
//
// The monitor does not see which read is in which stage. It only counts the reads of each stage. But reads leave the confirmed
// stage in the order in which they have entered it. So if that stage has been occupied for 2 T, and no read has left it, the
// first one is overdue. Whenever a read may have left, the monitor starts over. So it may report a violation late, but never
// falsely.
//
// For example, let T be 10 ticks. A follower gets a read at tick 100, and the leader's read index at tick 105. If the follower
// never applies the log up to that index, it must refuse the read at tick 125.

// readTimeouts is the bound on each of the two waits, in minimum election timeouts.
const readTimeouts = 2

// readWaitCheck times the reads of one process. All times are ticks of its host's clock.
type readWaitCheck struct {
	host *host

	// pending counts the reads of all three stages, and querying those of the last. The core reports the number of
	// unconfirmed ones as Status.ReadsWaiting. The rest are confirmed.
	pending  int
	querying int

	leaderWait    leaderWait // for the unconfirmed stage
	confirmedWait confirmedWait

	// checkDue is set by beforeTicks if afterTicks has anything to check: a read is unconfirmed or confirmed.
	checkDue bool
	// machineFit is the host's latest argument of replica.Replica.SetMachineFit.
	machineFit bool
	// oldReadFoundAt belongs to monitor_reads_early.go. It is the latest tick at which a read was found old enough to be refused.
	oldReadFoundAt uint64
}

// confirmedWait says, if running is set, since which tick the confirmed stage has been occupied without any read leaving it.
type confirmedWait struct {
	running bool
	since   uint64
}

// notYetQuerying returns the number of reads that are unconfirmed or confirmed.
func (rc *readWaitCheck) notYetQuerying() int { return rc.pending - rc.querying }

// hasConfirmed reports whether some read is certain to be in the confirmed stage. A leader's ReadsWaiting also counts the
// requests of its followers, so the result can be false although there is one.
func (rc *readWaitCheck) hasConfirmed(s *core.Status) bool {
	return rc.notYetQuerying() > s.ReadsWaiting
}

// noteRead is called before the replica receives a read.
func (rc *readWaitCheck) noteRead() {
	if rc.notYetQuerying() == 0 {
		rc.leaderWait.since = rc.host.clock.Delivered // no earlier read waits for the leader
	}
	rc.pending++
}

// noteTask is called for each task that the replica gives to its state machine. Only one TaskQuery is outstanding at a
// time, so that holds all the reads of the last stage. A barrier, which is a read without a query, passes through it too.
func (rc *readWaitCheck) noteTask(t *replica.Task) {
	if t.Kind == replica.TaskQuery {
		rc.querying = t.Queries()
		rc.confirmedWait.running = false // reads have left the confirmed stage
	}
}

// noteAnswer is called when the replica ends a read, with its result or with a refusal.
//
// Only a querying read gets a result. A confirmed read can be refused only with RefusedTimeout, and a querying one not at all.
// So any other refusal is of a new or unconfirmed read, and does not affect confirmedWait. The exception is a replica that halts:
// it refuses reads of every stage, but is not checked any more.
func (rc *readWaitCheck) noteAnswer(a *replica.Answer) {
	rc.pending--
	if a.Kind != replica.AnswerRefused {
		rc.querying--
	} else if a.Reason == core.RefusedTimeout {
		rc.confirmedWait.running = false // the read may have left the confirmed stage
	}
}

// toggleMachineFit reverses what the host declares about its state machine, and returns the new declaration.
func (rc *readWaitCheck) toggleMachineFit() bool {
	rc.machineFit = !rc.machineFit
	return rc.machineFit
}

// beforeTicks is called when the host's clock has advanced by n ticks that the replica has not seen yet. It brings both waits
// up to date with what has happened before those ticks.
func (rc *readWaitCheck) beforeTicks(n uint64) {
	h := rc.host
	rc.checkDue = rc.notYetQuerying() > 0
	if !rc.checkDue {
		return
	}
	status, previousTick := h.replica.Core().Status(), h.clock.Delivered-n

	// A new term restarts the wait for the leader: its first request is sent only once that term is durable.
	if status.Term != rc.leaderWait.term {
		rc.leaderWait.term = status.Term
		rc.leaderWait.since = previousTick
	}

	if !rc.hasConfirmed(&status) {
		rc.confirmedWait.running = false
	} else if !rc.confirmedWait.running {
		rc.confirmedWait = confirmedWait{running: true, since: previousTick}
	}
}

// afterTicks is called when the replica has handled those ticks, and so has had its chance to refuse overdue reads.
func (rc *readWaitCheck) afterTicks() {
	if !rc.checkDue || rc.host.replica.Halted() != nil {
		return
	}
	status := rc.host.replica.Core().Status()
	rc.checkConfirmedWait(&status)
	rc.checkLeaderWait(&status)
}

// checkConfirmedWait checks that no read has been in the confirmed stage for 2 T.
func (rc *readWaitCheck) checkConfirmedWait(status *core.Status) {
	h := rc.host
	if !rc.confirmedWait.running || !rc.hasConfirmed(status) {
		return
	}

	// This wait involves no other replica, so the replica uses its own timeout even while the cluster changes its timeouts.
	timeout := uint64(h.configured.own.election)
	waited := h.clock.Delivered - rc.confirmedWait.since
	if waited < readTimeouts*timeout {
		return
	}

	if rc.machineFit {
		// The host has said that the state machine makes progress. The replica then lets confirmed reads wait, and the monitor
		// does not ask whether they wait for the state machine or for entries.
		h.w.excuse(exempt.ReadBehindFitMachine)
		return
	}
	h.fail(propertyReadsRefused,
		"a read has waited for the state machine for %d ticks, and the election timeout is %d", waited, timeout)
}
