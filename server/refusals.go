package server

import (
	"log/slog"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
)

const (
	// refusalsReportedAfter keeps the refusals of a short burst out of the status and the log.
	refusalsReportedAfter = time.Second
	// refusalsForgottenAfter ends a period of refusals once clients have stopped trying. It exceeds holdMax.
	refusalsForgottenAfter = 10 * time.Second
)

// refusals is a period in which a leader has refused writes for lack of capacity, and accepted none in the usual way.
// It supplies Status.RefusingWrites.
type refusals struct {
	*raftState
	logger *slog.Logger

	publisher *publisher
	space     *space

	active      bool
	first, last time.Duration
}

func (r *refusals) note(reason core.RefusalReason) {
	if reason != core.RefusedUnappliedFull && reason != core.RefusedDiskStalled {
		return
	}
	r.last = r.now
	if !r.active {
		r.active, r.first = true, r.now
	}
}

// noteAccepted ends the period, unless only the reserve for small commands has admitted the proposals.
func (r *refusals) noteAccepted() {
	if r.active && (!r.space.savesFail() || !r.space.logIsFull()) {
		r.active = false
	}
}

// report publishes Status.RefusingWrites, and logs when it begins and ends.
func (r *refusals) report() {
	reported := r.publisher.refusingWrites() != 0
	r.active = r.active && r.seen.Role == core.RoleLeader && r.now-r.last < refusalsForgottenAfter
	if r.active && r.last-r.first >= refusalsReportedAfter {
		r.publisher.setRefusingWrites(r.last - r.first)
		if !reported {
			r.logger.Error("this replica refuses writes, because its log is full or its disk has stalled; "+
				"check the disks, the snapshots and the followers", "unapplied_bytes", r.replica.Core().UnappliedBytes(),
				"snapshot_error", r.replica.SnapshotErr(false))
		}
	} else if reported {
		r.publisher.setRefusingWrites(0)
		r.logger.Info("this replica has stopped refusing writes")
	}
}
