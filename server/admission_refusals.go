package server

import (
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
)

// This file builds the refusals for lack of capacity, and reports those that last.

// overload is the cause of a refusal for lack of capacity.
type overload string

const (
	overloadMachine   overload = "the state machine has too much work"
	overloadBandwidth overload = "the disks or the links to the followers are saturated"
	overloadLog       overload = "the log is full until a snapshot is saved"
	overloadQueue     overload = "too many bytes of commands are queued"
	overloadChanges   overload = "too many transfers and membership changes are queued"
	overloadWait      overload = "the call has ended while it was queued"
	overloadLink      overload = "the link to the leader is congested"
	overloadForwarded overload = "too many bytes of forwarded requests are in flight"
	// A leader's answer has only the reason, so a follower knows no more than this.
	overloadLeader overload = "the leader is overloaded"
)

// refuse returns the refusal for a cause. All causes share one reason, on which callers and peers rely.
func refuse(cause overload) *RefusedError {
	return &RefusedError{Reason: core.RefusedUnappliedFull, cause: cause}
}

const (
	// refusalsReportedAfter keeps the refusals of a short burst out of the status and the log.
	refusalsReportedAfter = time.Second
	// refusalsForgottenAfter ends a period of refusals once clients have stopped trying. It exceeds holdMax.
	refusalsForgottenAfter = 10 * time.Second
)

// refusalPeriod is a time in which a leader has refused writes because of a full log or a stalled disk, and accepted none in
// the usual way. It supplies Status.RefusingWrites.
type refusalPeriod struct {
	active      bool
	first, last time.Duration
}

// noteRefused is called when the log has not taken a proposal.
func (a *admission) noteRefused(reason core.RefusalReason) {
	if reason != core.RefusedUnappliedFull && reason != core.RefusedDiskStalled {
		return
	}
	if !a.refusing.active {
		a.refusing = refusalPeriod{active: true, first: a.now}
	}
	a.refusing.last = a.now
}

// noteAccepted ends the period, unless only the reserve for small commands has admitted the proposals.
func (a *admission) noteAccepted() {
	if a.refusing.active && (!a.space.savesFail() || !a.space.logIsFull()) {
		a.refusing.active = false
	}
}

// report publishes Status.RefusingWrites, and logs when it begins and ends.
func (a *admission) report() {
	r, reported := &a.refusing, a.publisher.refusingWrites() != 0
	r.active = r.active && a.seen.Role == core.RoleLeader && a.now-r.last < refusalsForgottenAfter
	if r.active && r.last-r.first >= refusalsReportedAfter {
		a.publisher.setRefusingWrites(r.last - r.first)
		if !reported {
			a.logger.Error("this replica refuses writes, because its log is full or its disk has stalled; "+
				"check the disks, the snapshots and the followers", "unapplied_bytes", a.replica.Core().UnappliedBytes(),
				"snapshot_error", a.replica.SnapshotErr(false))
		}
	} else if reported {
		a.publisher.setRefusingWrites(0)
		a.logger.Info("this replica has stopped refusing writes")
	}
}
