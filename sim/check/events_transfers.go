package check

import (
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/exempt"
	"github.com/seaworthy-raft/seaworthy/sim/internal/spec"
)

// This file checks a replica's reports (core.Event) about transfers of leadership, as part of PropertyTrueEvents. An
// operator must be able to tell from them why leadership has moved, or has failed to move:
//
//   - EventTransfer says that the leader has begun a transfer by itself. If the checker cannot tell whether the host has asked
//     for the transfer (mayTransferForHost), it allows the report but does not require it.
//   - EventTransferAborted says that a transfer, requested or not, was given up.
//
// The checker sees transfers in Status.Successor, which is the target of the current one, or zero. A report is required
// if that field proves its cause, and allowed if the field is consistent with it. For example, without any request:
//
//	Successor  the replica          required                     also allowed
//	0 → 2      leads                Transfer 2
//	2 → 3      leads the same term  TransferAborted 2, Transfer 3
//	3 → 0      has stepped down                                  TransferAborted 3
//	3 → 3      leads the same term                               TransferAborted 3, which then requires Transfer 3
//
// In the third row, the transfer may have succeeded or failed. In the last row, the leader may have given up a transfer and
// begun another to the same target between two observations of its status. Only its reports reveal that. So noteAbortReport
// sets the flag r.transfer.begunAgain, and the checker's next observation of the status treats the transfer as new: it requires
// Transfer 3 (requireTransferReports), and then clears the flag (observeTransfer). The status is observed before each report
// is judged, so every abort of this kind requires its own Transfer.
//
// The reports also show how often a leader begins a transfer, so checkPriorityBackoff is here too.

// transferReports is what the checker remembers of the transfers of one process, to judge its reports.
type transferReports struct {
	// endedTarget is the target of a transfer that has ended in the current event, until an abort is reported or
	// checkAfterEvent clears it. Otherwise it is zero.
	endedTarget core.ReplicaID

	// priorityTarget is the target of the last transfer that counts for checkPriorityBackoff, and priorityAt is its tick.
	priorityTarget core.ReplicaID
	priorityAt     uint64
}

// requireTransferReports records the reports that follow from a change of replica i, from its previous status to st.
func (c *Checker) requireTransferReports(i int, st *core.Status) {
	r := &c.replicas[i]
	old := &r.st

	ended := old.Successor != 0 && st.Successor != old.Successor
	if ended {
		r.reports.aboutTransfers.endedTarget = old.Successor

		// A transfer that succeeds deposes the leader. So if it still leads the same term, it has given up, unless the
		// host's request has replaced the transfer. request.active is set while the replica is receiving one.
		stillLeads := old.Role == core.RoleLeader && st.Role == core.RoleLeader && st.Term == old.Term
		if stillLeads && !r.request.active {
			r.reports.require(core.EventTransferAborted, old.Successor)
		}
	}

	// The role does not matter here: a replica that has stepped down since it began the transfer must report it too.
	begun := st.Successor != 0 && (st.Successor != old.Successor || r.transfer.begunAgain)
	if begun && !c.mayTransferForHost(i) {
		r.reports.require(core.EventTransfer, st.Successor)
	}
}

// mayTransferForHost returns true if a transfer that replica i begins now may be its host's wish: the replica is receiving
// a request for one, or was asked to resign at any time since it started.
func (c *Checker) mayTransferForHost(i int) bool {
	r := &c.replicas[i]
	return r.request.active || r.resignation.requested
}

// checkTransferReport checks an EventTransfer that was not required.
func (c *Checker) checkTransferReport(i int, e core.Event) *violation {
	// The checker cannot tell whether the host or the leader itself has caused the current transfer.
	if c.mayTransferForHost(i) && c.replicas[i].st.Successor == e.Replica {
		return c.excuse(exempt.ReportOfRequestedTransfer)
	}
	return c.reportWithoutCause(i, e)
}

// checkAbortReport checks an EventTransferAborted that was not required.
func (c *Checker) checkAbortReport(i int, e core.Event) *violation {
	r := &c.replicas[i]

	// No transfer has the target zero, which stands for "none" in both fields below.
	if e.Replica == 0 {
		return c.reportWithoutCause(i, e)
	}
	// The transfer has ended in this event, with a step-down or during a request.
	if r.reports.aboutTransfers.endedTarget == e.Replica {
		return nil
	}
	// The status still names that target, so the leader claims to have begun another transfer to it.
	if r.st.Successor == e.Replica {
		return nil
	}
	return c.reportWithoutCause(i, e)
}

// noteAbortReport records that replica i has rightly reported the abort of its transfer to target. If the status still names
// that target, the next observation takes it for a new transfer.
func (c *Checker) noteAbortReport(i int, target core.ReplicaID) {
	r := &c.replicas[i]
	r.reports.aboutTransfers.endedTarget = 0
	r.transfer.begunAgain = r.st.Successor == target
}

// A leader transfers leadership to a voter of higher priority by itself. It refuses proposals during each attempt, so it must
// back off if that voter cannot win, or does not stay leader. By the rule of core/priority.go, a replica leads for 8 election
// timeouts before its first attempt, and each attempt at the same target doubles that wait. The wait returns to 8 only after the
// target has led for at least the doubled wait.
//
// So after an attempt, at least 2 * 8 timeouts pass before the next at the same target: either the replica waits that long, or
// the target leads that long. The checker verifies only this distance, and neither the first wait nor the further doublings.
const (
	priorityWaitTimeouts = 8
	priorityGapTimeouts  = 2 * priorityWaitTimeouts
)

// checkPriorityBackoff is called when replica i reports a transfer to target. It checks that two successive transfers for the
// sake of priority, to the same target, are at least priorityGapTimeouts apart. With an election timeout of 10 ticks, one at
// tick 100 permits the next at tick 260.
//
// No property states this rule, and the set of properties is released. So it is reported under the one about transfers.
func (c *Checker) checkPriorityBackoff(i int, target core.ReplicaID) *violation {
	r, conf := &c.replicas[i], c.configuration(i)

	// The report names no reason, so the checker finds it by elimination. A leader reports a transfer for one of three: its disk
	// has stalled, it is no longer a voter, or the target has a higher priority. The first two allow no wait. A transfer for the
	// host is not reported, so one that the checker has only allowed counts here too.
	ownDiskStalled := r.reports.stall.reported // it has reported that; see events_disks.go
	if ownDiskStalled || !spec.Votes(conf, r.id) {
		return nil
	}
	// Priority is not the reason for this transfer.
	if spec.Member(conf, target).Priority <= spec.Member(conf, r.id).Priority {
		return nil
	}

	t, now := &r.reports.aboutTransfers, c.view.Ticks(i)
	timeout, _ := c.view.ElectionTicks() // the shortest in this run
	gap, gapMin := now-t.priorityAt, priorityGapTimeouts*uint64(timeout)
	if t.priorityTarget == target && gap < gapMin {
		return c.violation(i, PropertyTransfer,
			"it hands over leadership to replica %d, which has a higher priority, %d ticks after it has last done so; want at least %d",
			target, gap, gapMin)
	}

	t.priorityTarget = target
	t.priorityAt = now
	return nil
}
