package check

import (
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/check/exempt"
)

// This file checks a replica's reports (core.Event) about transfers of leadership, as part of PropertyTrueEvents. An
// operator must be able to tell from them why leadership has moved, or has failed to move:
//
//   - EventTransfer says that the leader has begun a transfer by itself. A correct core makes none for a transfer that its host
//     has asked for. Where the checker cannot tell which it was (mayTransferForHost), it accepts a report and also its absence.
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
// begun another to the same target. The status does not show that, so the checker learns it from the reports, through the flag
// r.transfer.begunAgain:
//
//  1. The leader reports TransferAborted 3, while Successor is still 3. noteAbortReport sets the flag.
//  2. The checker next reads the status, before it judges another report or when the event ends. requireTransferReports finds
//     the flag, and requires Transfer 3.
//  3. Later in that same reading of the status, observeTransfer clears the flag.

// transferReports is what the checker remembers of the transfers of one process, to judge its reports.
type transferReports struct {
	// endedTarget is the target of a transfer that has ended in the current event, until an abort is reported or
	// checkAfterEvent clears it. Otherwise it is zero.
	endedTarget core.ReplicaID

	// priorityTarget and priorityAt belong to events_priority.go. They are the target and the tick of the last transfer to a
	// voter of higher priority.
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

// mayTransferForHost returns true if the host may have asked for a transfer that replica i begins now. That is so during an
// operator's request (from OnRequest to OnRequested), and at any time after the host has asked this process to resign.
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
	// The status still names that target, so the leader claims to have begun another transfer to it: the table's last row.
	if r.st.Successor == e.Replica {
		return nil
	}
	return c.reportWithoutCause(i, e)
}

// noteAbortReport records that replica i has rightly reported the abort of its transfer to target. If the status still names
// that target, the leader has begun another transfer to it.
func (c *Checker) noteAbortReport(i int, target core.ReplicaID) {
	r := &c.replicas[i]
	r.reports.aboutTransfers.endedTarget = 0
	r.transfer.begunAgain = r.st.Successor == target
}
