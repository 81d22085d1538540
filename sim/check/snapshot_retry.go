package check

import (
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// This file checks the part of PropertySnapshotPace that concerns failed saves. A save usually fails because the disk is full.
// A replica that retries at once keeps the disk busy, and one that never retries never compacts its log. The invariants are:
//
//   - After the nth failure in a row, the replica announces a delay of 2^n election timeouts, up to 64 (checkRetryDelay).
//   - In the event in which that delay ends, it begins a snapshot if one is possible (checkRetryHonored).
//
// To know n, the checker must reset its count when the replica does. A replica resets its own when a save succeeds, and at any
// tick at which it is idle: no delay is running, no snapshot is in progress, and it has nothing new to save. Only the functions
// in this file change the checker's copy:
//
//	what happens                        function           delay   count of failures
//	a save fails                        beginRetryDelay    begins  grows by one
//	a snapshot begins                   endRetry           ends    stays, because that snapshot may fail too
//	a save succeeds                     noteSaved                  is reset
//	the delay passes, and none begins   checkRetryHonored  ends    is reset
//	an urgent request, and none begins  noteRequest        ends    is reset at a later tick, if idle (resetFailuresIfIdle)
//
// For example, let the election timeout be 10 ticks:
//
//	tick 7   A save fails. The replica must announce a delay of 20 ticks.
//	tick 27  It must begin another snapshot.
//	tick 30  That fails too, and the delay is 40 ticks.
//	tick 50  A leader's snapshot arrives, and covers all entries.
//	tick 70  The delay ends with nothing to save. The next failure counts as the first again.
//
// The replica of a replica.Persistent state machine has a second count and a second delay, which the checker does not follow.
// Each of the two checks has an exemption for that, which snapshot_persistent.go explains.

// saveRetry is the checker's copy of the backoff of one process. All ticks are the replica's.
type saveRetry struct {
	failures uint32 // in a row

	// The remaining fields describe the last failure. They are zero from the start of the next snapshot.

	// delayEndsAt is the tick at which the delay ends. It is zero once the checker has recorded its end.
	delayEndsAt uint64
	// wantedIndex is the lowest index of a snapshot that would compact the log further than it was at the failure. The replica
	// wants such a snapshot until it has one, so a retry that is impossible when the delay ends may come later.
	wantedIndex core.Index
	// idleCheckFrom is the first tick after an urgent request has ended the delay. It is zero if there was no such request,
	// and once the replica has been found idle.
	idleCheckFrom uint64
	// handedAtTicks is the last entry that the replica had handed to its state machine when it received the ticks of the
	// current event. Ticks are an event's first input, so it is recorded at the failure and at the end of each later event.
	handedAtTicks core.Index
}

// The delay after a failed save starts at retryTimeoutsMin election timeouts, and doubles with each further failure,
// at most retryDoublingsMax times.
const (
	retryTimeoutsMin  = 2
	retryDoublingsMax = 5
	retryTimeoutsMax  = retryTimeoutsMin << retryDoublingsMax
)

// delayed reports whether a delay has begun, and the checker has not recorded its end.
func (s *saveRetry) delayed() bool { return s.delayEndsAt != 0 }

// hasDuties reports whether checkRetryHonored must be called at the end of this event.
func (s *saveRetry) hasDuties() bool { return s.delayed() || s.idleCheckFrom != 0 }

// justifiesSnapshot reports whether a snapshot may begin as a retry at the tick now. latest is the index of the replica's latest
// durable snapshot.
func (s *saveRetry) justifiesSnapshot(now uint64, latest core.Index) bool {
	if s.delayed() {
		return now >= s.delayEndsAt
	}
	return s.wantedIndex > latest
}

// beginRetryDelay records that a save of replica i has failed, and that it has announced a delay of so many ticks.
func (c *Checker) beginRetryDelay(i int, delayTicks uint64) {
	r := &c.replicas[i]
	s := &r.pace.retry
	s.failures++
	s.delayEndsAt = c.view.Ticks(i) + delayTicks
	s.wantedIndex = r.core.Status().Snapshot.Index + 1
	s.handedAtTicks = r.pace.handed
}

// checkRetryDelay checks the length of the delay that beginRetryDelay has just recorded.
func (c *Checker) checkRetryDelay(i int, delayTicks uint64) *violation {
	failures := c.replicas[i].pace.retry.failures
	timeouts := uint64(retryTimeoutsMin) << min(failures-1, retryDoublingsMax)

	// A run may change the election timeout, so the delay is checked against a range.
	least, most := c.view.ElectionTicks()
	fitsThisCount := delayTicks >= timeouts*uint64(least) && delayTicks <= timeouts*uint64(most)
	fitsSomeCount := delayTicks >= retryTimeoutsMin*uint64(least) && delayTicks <= retryTimeoutsMax*uint64(most)
	if fitsThisCount {
		return nil
	}
	if fitsSomeCount && c.excusesPersistentBackoff(i) {
		return nil // the replica's second count may apply
	}

	return c.violation(i, PropertySnapshotPace,
		"after %d failed saves it waits for %d ticks, want %d election timeouts", failures, delayTicks, timeouts)
}

// endRetry records that replica i has begun a snapshot, for any reason.
func (c *Checker) endRetry(i int) {
	c.resetFailuresIfIdle(i) // it may have been idle at this event's ticks, before it had the entries for this snapshot

	s := &c.replicas[i].pace.retry
	*s = saveRetry{failures: s.failures}
}

// noteSaved records that a save has succeeded.
func (s *saveRetry) noteSaved() { s.failures = 0 }

// noteRequest is called at the tick now, after the replica has received the host's request q. submitted is the highest index of
// a snapshot that the replica has, or whose final write it has submitted.
//
// An urgent request ends the delay if the replica then wants a snapshot of the requested kind. Usually that begins at once, and
// endRetry has been called already. So this matters only if none is possible yet.
func (s *saveRetry) noteRequest(q replica.SnapshotRequest, submitted core.Index, now uint64) {
	wantedForRequest := q.Index > submitted
	wantedSinceFailure := !q.Data && s.wantedIndex > submitted // that snapshot needs no data either
	if q.Urgent && s.delayed() && (wantedForRequest || wantedSinceFailure) {
		s.delayEndsAt = 0
		s.idleCheckFrom = now + 1
	}
}

// checkRetryHonored checks, at the end of an event, that replica i has not let a delay end without a retry. If it has begun a
// snapshot, endRetry has ended the delay, and there is nothing to check.
func (c *Checker) checkRetryHonored(i int) *violation {
	p := &c.replicas[i].pace
	s := &p.retry

	if s.delayed() && c.view.Ticks(i) >= s.delayEndsAt {
		// The delay has ended with this event's ticks, so only the entries handed over before them count.
		if c.canSnapshot(i, s.handedAtTicks) && !c.excusesPersistentNoRetry(i) {
			return c.violation(i, PropertySnapshotPace,
				"a save has failed, and at tick %d, when the next one was due, it begins none", s.delayEndsAt)
		}

		// The replica had nothing to save, or no longer wants to save it. Either way it was idle.
		s.delayEndsAt = 0
		s.failures = 0
	}

	c.resetFailuresIfIdle(i)
	s.handedAtTicks = p.handed
	return nil
}

// resetFailuresIfIdle resets the count of failures if an urgent request has ended the delay of replica i at an earlier tick, and
// the replica had nothing new to save at this event's ticks. Otherwise the question stays open until a snapshot begins, because a
// leader's snapshot can make the replica idle at any later tick.
//
// The test is not canSnapshot: a replica that has new entries, but cannot begin their snapshot yet, is not idle.
func (c *Checker) resetFailuresIfIdle(i int) {
	r := &c.replicas[i]
	s := &r.pace.retry
	if s.idleCheckFrom == 0 || c.view.Ticks(i) < s.idleCheckFrom {
		return
	}

	nothingNew := r.pace.compactionIndex(s.handedAtTicks) <= r.st.Snapshot.Index
	if nothingNew {
		s.idleCheckFrom = 0
		s.failures = 0
	}
}
