package check

import (
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/exempt"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// This file checks the part of PropertySnapshotPace that concerns failed saves. A save usually fails because the disk is full.
// A replica that retries at once keeps the disk busy, and one that never retries never compacts its log. So it must announce a
// delay, which grows with each failure in a row (checkSaveFailed), and retry when that has ended (checkRetryHonored).
//
// For example, let the election timeout be 10 ticks:
//
//	tick 7   A save fails. The replica must announce a delay of 20 ticks.
//	tick 27  It must begin another snapshot.
//	tick 30  That fails too, and the delay is 40 ticks.
//	tick 50  A leader's snapshot arrives, and covers all entries.
//	tick 70  The delay ends with nothing to save. The next failure counts as the first again.
//
// A replica.Persistent state machine has two kinds of snapshot: markers, which have no data and only compact the log, and
// snapshots with data. Each kind has its own delay, unless replica.Options.SnapshotData makes all snapshots carry data. The
// checker does not know that option, so it requires only what holds either way: a snapshot is due if a marker is possible,
// and no delay of either kind is running.

// saveRetry is the state of the backoff after failed saves. All ticks are the replica's.
type saveRetry struct {
	failures uint32 // in a row
	// dueAt is the tick at which the delay ends, or zero if no delay is running.
	dueAt uint64
	// pendingIndex is one more than the index of the latest snapshot at the time of the failure, or zero. If there is nothing
	// to save when the delay ends, the retry comes with the next entry, unless a leader's snapshot covers pendingIndex first.
	pendingIndex core.Index
	// resetAt is the tick after an urgent request has cut the delay short, or zero. If there is nothing to save by then,
	// the replica resets its count of failures, as it would have done at dueAt.
	resetAt uint64
}

// The delay after a failed save starts at retryTimeoutsMin election timeouts, and doubles with each further failure,
// at most retryDoublingsMax times.
const (
	retryTimeoutsMin  = 2
	retryDoublingsMax = 5
	retryTimeoutsMax  = retryTimeoutsMin << retryDoublingsMax
)

// mayBegin reports whether a failed save may be retried at the tick now. latest is the index of the latest snapshot.
func (s *saveRetry) mayBegin(now uint64, latest core.Index) bool {
	if s.dueAt != 0 {
		return now >= s.dueAt
	}
	return s.pendingIndex > latest
}

// checkSaveFailed checks the delay, in ticks, that replica i announces after a failed save, and starts that delay.
func (c *Checker) checkSaveFailed(i int, delayTicks uint64) *violation {
	r := &c.replicas[i]
	p := &r.timing

	timeouts := uint64(retryTimeoutsMin) << min(p.retry.failures, retryDoublingsMax)
	p.retry.failures++

	// A run may change the election timeout, so the delay is checked against a range.
	least, most := c.view.ElectionTicks()
	right := delayTicks >= timeouts*uint64(least) && delayTicks <= timeouts*uint64(most)
	possible := delayTicks >= retryTimeoutsMin*uint64(least) && delayTicks <= retryTimeoutsMax*uint64(most)
	if !right {
		twoCounts := p.persistent.dataRequested || p.persistent.dataBegun
		if !possible || !twoCounts {
			return c.violation(i, PropertySnapshotPace,
				"after %d failed saves it waits for %d ticks, want %d election timeouts", p.retry.failures, delayTicks, timeouts)
		}
		c.excuse(exempt.PersistentBackoff) // the checker does not know which kind's count of failures applies
	}

	p.own.inProgress = false
	p.requests.unmet = replica.SnapshotRequest{} // from here on, checkRetryHonored requires the next snapshot
	p.handedEarlier = p.handed
	p.retry.dueAt = c.view.Ticks(i) + delayTicks
	p.retry.pendingIndex = r.core.Status().Snapshot.Index + 1
	if p.persistent.on {
		p.persistent.markerPending = true
		p.persistent.delaysEndAt = max(p.persistent.delaysEndAt, p.retry.dueAt)
	}
	return nil
}

// checkRetryHonored checks that the replica has begun a snapshot, if the delay after a failed save has ended. A snapshot
// that has begun has cleared dueAt.
func (c *Checker) checkRetryHonored(i int) *violation {
	p := &c.replicas[i].timing
	if p.retry.dueAt == 0 || c.view.Ticks(i) < p.retry.dueAt {
		return nil
	}

	// Ticks are the first input of an event, so the delay has ended before this event's entries were handed to the
	// state machine. Only the earlier ones, up to handedEarlier, give the retry something to save.
	if c.canSnapshot(i, p.handedEarlier) {
		dataFailed := p.persistent.on && !p.own.marker
		if !dataFailed {
			return c.violation(i, PropertySnapshotPace,
				"a save has failed, and at tick %d, when the next one was due, it begins none", p.retry.dueAt)
		}
		c.excuse(exempt.PersistentDataRetry) // the failure has canceled the request for data
	}

	// There was nothing to save, so the next failure counts as the first.
	p.retry.dueAt = 0
	p.retry.failures = 0
	return nil
}

// maybeResetFailures resets the count of failed saves if replica i had nothing to save at the tick saveRetry.resetAt.
func (c *Checker) maybeResetFailures(i int) {
	r := &c.replicas[i]
	retry := &r.timing.retry
	if retry.resetAt == 0 || c.view.Ticks(i) < retry.resetAt {
		return
	}
	if r.timing.reach(r.timing.handedEarlier) <= r.st.Snapshot.Index {
		retry.resetAt = 0
		retry.failures = 0
	}
}
