package sim

import (
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/check/spec"
)

// This file checks the stages of a leadership transfer (dissertation §3.10). A transfer that stalls
// ends in an ordinary election, and one that was needless ends with another good leader. Either way the cluster recovers, so
// no other check would notice.
//
// There are three rules, one for each stage:
//
//	checkCause            A leader begins a transfer by itself only for a cause (propertyLeaderKept).
//	checkTimeoutNowSent   It sends TimeoutNow as soon as it knows that the target has its whole log
//	                      (propertyTransferProgress).
//	checkTakesOver        A target that can campaign does so as soon as TimeoutNow arrives (propertyTransferProgress).
//
// For example, leader 1 of term 5 has 20 entries, and transfers leadership to voter 2, which has acknowledged 18. The leader
// must send TimeoutNow in the step in which 2 acknowledges entry 20. Voter 2 must enter term 6 in the step in which it
// receives that message.
//
// A slow disk is a cause to transfer, and a reason not to campaign. The monitor knows only the longest wait for the disk in the
// life of a process. So after one long wait, checkCause and checkTakesOver accept anything from that process.
//
// monitor_step_down.go checks when a leader may give up leadership without a transfer.

// transferCheck checks those rules for one process, as a leader and as a target. In the core's state, Successor is the target
// of the transfer in progress, or zero.
type transferCheck struct {
	host *host

	// timeoutNowSentTo is the replica that was last sent TimeoutNow. It is zero after a turn that ends without a transfer.
	timeoutNowSentTo core.ReplicaID
}

// checkCause is called when a leader reports that it transfers leadership to target without a request from its host.
func (tc *transferCheck) checkCause(target core.ReplicaID) {
	h := tc.host
	c := h.replica.Core().Configuration()

	mustLeave := !spec.Votes(&c, h.id) || h.resigned
	targetPreferred := spec.Member(&c, target).Priority > spec.Member(&c, h.id).Priority
	// The core's threshold for a stalled disk adapts to the disk, but is never less than an election timeout.
	diskMayHaveStalled := tc.longestDiskWait() >= h.electionTicksMin()

	if !mustLeave && !targetPreferred && !diskMayHaveStalled {
		h.fail(propertyLeaderKept,
			"it transfers leadership to replica %d unasked, although it is a voter, its disk works, "+
				"and that replica has no higher priority", target)
	}
}

// longestDiskWait returns the longest time, in ticks, for which this process has waited for its disk, including a wait that
// has not ended yet.
func (tc *transferCheck) longestDiskWait() uint64 {
	h := tc.host
	if h.diskIdle() {
		return h.writes.busyTicksMax
	}
	return max(h.writes.busyTicksMax, h.clock.Delivered-h.writes.busySince)
}

// noteTimeoutNow is called when the replica sends TimeoutNow.
func (tc *transferCheck) noteTimeoutNow(to core.ReplicaID) { tc.timeoutNowSentTo = to }

// afterTurn is called with the replica's state whenever it has finished the work of an event. The host's successor is still
// that of the previous turn.
func (tc *transferCheck) afterTurn(s *core.SoftState) {
	if s.Successor == 0 {
		tc.timeoutNowSentTo = 0
	} else if s.Successor != tc.host.successor {
		tc.checkTimeoutNowSent() // the target is new, and may have the whole log already
	}
}

// afterMessage is called when the replica, which was in the state before, has handled m. diskWasIdle is true if it had no
// write pending when m arrived.
func (tc *transferCheck) afterMessage(m *core.Message, before *core.SoftState, diskWasIdle bool) {
	switch m.Kind {
	case core.KindTimeoutNow:
		// A TimeoutNow from an earlier term is obsolete. A pending write may be that of a snapshot, or may have stalled, and
		// both keep a replica from campaigning.
		if m.Term >= before.Term && diskWasIdle {
			tc.checkTakesOver(m)
		}

	case core.KindAppendEntriesResponse:
		fromTarget := before.Role == core.RoleLeader && m.Term == before.Term && m.From == before.Successor
		if !fromTarget || m.AppendEntriesResponse.Reject {
			return
		}
		if tc.host.w.hosts[m.From-1].hasDamagedDisk() {
			return // the leader may ignore the response, as one from before the damage
		}
		tc.checkTimeoutNowSent()
	}
}

// checkTimeoutNowSent checks that a leader has sent TimeoutNow to its target, if that has acknowledged its whole log.
func (tc *transferCheck) checkTimeoutNowSent() {
	h := tc.host
	status := h.replica.Core().Status()
	target := status.Successor
	if status.Role != core.RoleLeader || target == 0 || target == tc.timeoutNowSentTo {
		return
	}

	if p := h.peer(target); p.ID == target && p.Match == status.Last.Index {
		h.fail(propertyTransferProgress,
			"it transfers leadership to replica %d, which has its whole log, but sends no TimeoutNow", target)
	}
}

// checkTakesOver checks that the replica has campaigned after the TimeoutNow m, unless it has a reason to decline.
func (tc *transferCheck) checkTakesOver(m *core.Message) {
	h, raft := tc.host, tc.host.replica.Core()
	status, c := raft.Status(), raft.Configuration()
	if status.Term != m.Term {
		return // it has campaigned, which has raised its term
	}

	// m names the leader's last entry. By Log Matching, a log with that entry has all the earlier ones too.
	leadersLast := m.TimeoutNow.Last
	term, _, inLog := raft.Position(leadersLast.Index)
	hasWholeLog := inLog && term == leadersLast.Term

	mayLead := spec.Votes(&c, h.id) && !h.resigned
	hasItsData := !status.Lost && status.Missing == (core.EntryID{})
	// An election takes two writes in a row, the candidate's vote and a voter's, and the leader aborts the transfer after an
	// election timeout. So a replica may decline if it has ever waited for its disk for more than half of that.
	diskIsFast := h.writes.busyTicksMax <= h.electionTicksMin()/2

	if hasWholeLog && mayLead && hasItsData && diskIsFast {
		h.fail(propertyTransferProgress,
			"it is a voter with the leader's whole log and a fast disk, but does not campaign after %v", m)
	}
}
