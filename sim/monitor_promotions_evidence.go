package sim

import (
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/internal/check/spec"
)

// This file watches a learner, and fills in the learnerRecord by which monitor_promotions.go judges its promotion. The record
// has to show how far the learner has received the log and how far it has applied it, and whether it has stopped waiting for its
// state machine. A record that shows too much weakens the check, but one that shows too little would cause a false alarm.
//
// A learner whose promotion is planned waits until it has applied its log. Under a load that it cannot catch up with, it would
// wait forever, so it may stop. It says so by two flags in its responses to appends: it clears Blocked, which asks the leader to
// delay the promotion, and sets Unfit, which says that it should not be made leader.
//
// For example, the election timeout is 10 ticks. At tick 100, a learner that has applied 40 entries receives a plan that drops a
// voter for it. Until it has caught up, it may displace a healthy voter only if its state machine has proved to be slow. So it
// matters when it sends a response with Unfit and without Blocked:
//
//	at tick   having applied   stoppedWaiting
//	110       45               stays false: it has not measured its progress for gainTimeouts
//	120       40               stays false: its state machine may hang
//	120       50               is set

// gainTimeouts is for how many election timeouts, at least, a learner compares its progress with the leader's before it
// concludes that it cannot catch up.
const gainTimeouts = 2

// notePlans is called with the configuration that the process starts with, and with each that it adopts later.
func (pc *promotionCheck) notePlans(c *core.Configuration) {
	lower := func(first *core.Index) {
		if *first == 0 || c.Index < *first {
			*first = c.Index
		}
	}
	for _, op := range c.Planned {
		if op.Kind == confchange.Promote {
			lower(&pc.firstPlanSeenHere[op.ID-1])
			lower(&pc.learners[op.ID-1].firstPlanInCluster)
		}
	}
}

// beforeAppend is called before the replica receives the append a.
func (pc *promotionCheck) beforeAppend(a *core.AppendEntries) {
	h, raft := pc.host, pc.host.replica.Core()
	if c := raft.Configuration(); !spec.Promotes(&c, h.id) {
		pc.appliedBeforePlan = raft.Status().Applied
		pc.tickBeforePlan = h.clock.Delivered
	}

	if !blockedByStorage(h) {
		own := &pc.learners[h.index]
		own.offeredUnblocked = max(own.offeredUnblocked, a.Prev.Index+core.Index(len(a.Entries)))
	}
}

// afterAppend is called when the replica has handled an append. Its response reflects what it has applied by now.
func (pc *promotionCheck) afterAppend() {
	own := &pc.learners[pc.host.index]
	own.applied = max(own.applied, pc.host.replica.Core().Status().Applied)
}

// noteSent is called for each message that the replica sends, and sets stoppedWaiting. In a message that is no response to an
// append, both flags are false.
//
// A learner that has caught up sends the same flags if it is unfit for another reason, such as a slow disk. The monitor cannot
// tell that apart, and so may set stoppedWaiting needlessly.
func (pc *promotionCheck) noteSent(m *core.Message) {
	h, own := pc.host, &pc.learners[pc.host.index]
	saysItStopped := m.AppendEntriesResponse.Unfit && !m.AppendEntriesResponse.Blocked
	if !saysItStopped || own.stoppedWaiting {
		return
	}

	raft := h.replica.Core()
	c := raft.Configuration()
	if !spec.Promotes(&c, h.id) {
		return // a learner always says Unfit until it knows a plan for its promotion
	}
	if len(droppedVoters(&c)) == 0 {
		own.stoppedWaiting = true // the promotion displaces no voter, so the monitor asks for no reason
		return
	}

	// A learner that would displace a voter must show that its state machine is slow, and does not hang: it has applied
	// something since the plan arrived, and has had the time to measure its progress.
	hasApplied := raft.Status().Applied > pc.appliedBeforePlan
	hasMeasured := h.clock.Delivered-pc.tickBeforePlan >= gainTimeouts*h.electionTicksMin()
	own.stoppedWaiting = hasApplied && hasMeasured
}
