package server

import (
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
type refusals struct {
	active      bool
	first, last time.Duration
}

func (r *refusals) note(reason core.RefusalReason, now time.Duration) {
	if reason != core.RefusedUnappliedFull && reason != core.RefusedDiskStalled {
		return
	}
	r.last = now
	if !r.active {
		r.active, r.first = true, now
	}
}

// noteAccepted ends the period, unless only the reserve for small commands has admitted the proposals.
func (l *loop) noteAccepted() {
	if l.refusals.active && (!l.savesFail() || !l.logIsFull()) {
		l.refusals.active = false
	}
}

// reportRefusals publishes Status.RefusingWrites, and logs when it begins and ends.
func (l *loop) reportRefusals() {
	r, published := &l.refusals, &l.s.measures.refusing
	r.active = r.active && l.seen.Role == core.RoleLeader && l.now-r.last < refusalsForgottenAfter
	if r.active && r.last-r.first >= refusalsReportedAfter {
		if published.Swap(int64(r.last-r.first)) == 0 {
			l.s.logger.Error("this replica refuses writes, because its log is full or its disk has stalled; "+
				"check the disks, the snapshots and the followers", "unapplied_bytes", l.replica.Core().UnappliedBytes(),
				"snapshot_error", l.replica.SnapshotErr(false))
		}
	} else if published.Load() != 0 {
		published.Store(0)
		l.s.logger.Info("this replica has stopped refusing writes")
	}
}
