package check

import (
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// This file checks that a replica backs off after it has failed to save a snapshot, which is part of PropertySnapshotPace.
// One that retries at once keeps a full disk busy, and one that never retries never compacts its log. The property is:
//
//	Rule 1  After the nth failure in a row, it announces a delay of min(2^n, 64) election timeouts.  checkRetryDelay
//	Rule 2  In the event in which that delay expires, it begins a snapshot if one is possible.       checkRetryHonored
//
// The 2^n comes from a first delay of 2 timeouts, doubled by each of the n-1 later failures. The limit of 64 is five doublings.
//
// A row of failures ends when a save succeeds. It also ends when the replica is idle, which means that a tick finds it with no
// delay running, no snapshot in progress, and no new entries to save. A replica can therefore be idle only between the end of
// a delay and its next snapshot. So the checker finds n from the way in which each delay ends:
//
//	the delay ends because                             the row of failures                   recorded by
//	a snapshot begins                                  continues, unless that one is saved   endRetry, noteSaved
//	it expires, and no snapshot begins                 ends at once                          noteExpiredWithoutRetry
//	an urgent request cuts it short, and none begins   ends at the first idle tick, if any   noteRequest, noteIdleTick
//
// For example, let the election timeout be 10 ticks:
//
//	tick 7   A save fails. n is 1, so the replica must announce a delay of 20 ticks.
//	tick 27  The delay expires. The replica must begin another snapshot.
//	tick 30  That fails too. n is 2, and the delay is 40 ticks.
//	tick 50  A leader's snapshot arrives, and covers all entries.
//	tick 70  The delay expires with nothing to save. The row ends, so n is 1 at the next failure.
//
// The replica of a replica.Persistent state machine backs off separately for two kinds of snapshot. The checker follows only
// one row, so each rule has an exemption for such a replica, in snapshot_persistent.go.

// The terms of the delay in rule 1.
const (
	retryTimeoutsMin  = 2
	retryDoublingsMax = 5
	retryTimeoutsMax  = retryTimeoutsMin << retryDoublingsMax
)

// saveRetry is what the checker remembers of the failed saves of one process. Only this file changes it. All ticks are the
// replica's.
type saveRetry struct {
	failures uint32 // n, the length of the current row

	// The remaining fields describe the last failure, until the next snapshot begins. At most one of the two ticks is nonzero.

	// delayEndsAt is the tick at which the running delay expires.
	delayEndsAt uint64
	// mayIdleFrom is the first tick after an urgent request has cut the delay short. It is zero again once the row has ended.
	mayIdleFrom uint64
	// wantedIndex is one more than the index of the latest snapshot at the failure. The log is still to be compacted, so the
	// failure makes the replica want a snapshot of at least this index until it has one.
	wantedIndex core.Index
	// handedAtTicks is the last entry that the replica had handed to its state machine when it received the current event's
	// ticks. It decides at a tick whether to retry and whether it is idle, so entries from later in the event must not count.
	// Ticks are an event's first input, so this is the value from the end of the previous event, or from the failure.
	handedAtTicks core.Index
}

// delayed reports whether a delay has begun, and the checker has not recorded its end.
func (s *saveRetry) delayed() bool { return s.delayEndsAt != 0 }

// expired reports whether such a delay has run its full length at the tick now.
func (s *saveRetry) expired(now uint64) bool { return s.delayed() && now >= s.delayEndsAt }

// hasDuties reports whether checkRetryAfterEvent must be called at the end of this event.
func (s *saveRetry) hasDuties() bool { return s.delayed() || s.mayIdleFrom != 0 }

// justifiesSnapshot reports whether the last failure is a reason to begin a snapshot at the tick now: its delay expires in this
// event, or has ended earlier and the replica still wants the snapshot. latest is the index of its latest durable one.
func (s *saveRetry) justifiesSnapshot(now uint64, latest core.Index) bool {
	if s.delayed() {
		return s.expired(now)
	}
	return s.wantedIndex > latest
}

// beginRetryDelay records that a save of replica i has failed, and that it has announced a delay of so many ticks.
func (c *Checker) beginRetryDelay(i int, delayTicks uint64) {
	r := &c.replicas[i]
	latest := r.core.Status().Snapshot.Index // r.st, the last observed status, may be out of date in the middle of an event

	s := &r.pace.retry
	s.failures++
	s.delayEndsAt = c.view.Ticks(i) + delayTicks
	s.wantedIndex = latest + 1
	s.handedAtTicks = r.pace.handed
}

// checkRetryDelay checks rule 1 for the delay that beginRetryDelay has just recorded.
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
		return nil // the replica may have counted the failures of only one kind of snapshot
	}

	return c.violation(i, PropertySnapshotPace,
		"after %d failed saves it waits for %d ticks, want %d election timeouts", failures, delayTicks, timeouts)
}

// checkRetryAfterEvent is called at the end of an event of replica i. A snapshot that has begun in the event has ended the delay,
// in endRetry. So a delay that is found expired here has had no retry.
func (c *Checker) checkRetryAfterEvent(i int) *violation {
	p := &c.replicas[i].pace

	if p.retry.expired(c.view.Ticks(i)) {
		if v := c.checkRetryHonored(i); v != nil {
			return v
		}
		p.retry.noteExpiredWithoutRetry()
	}

	c.noteIdleTick(i)
	p.retry.handedAtTicks = p.handed // for the next event
	return nil
}

// checkRetryHonored checks rule 2 for a delay of replica i that has expired without a retry.
func (c *Checker) checkRetryHonored(i int) *violation {
	s := &c.replicas[i].pace.retry
	if c.canSnapshot(i, s.handedAtTicks) && !c.excusesPersistentNoRetry(i) {
		return c.violation(i, PropertySnapshotPace,
			"a save has failed, and at tick %d, when the next one was due, it begins none", s.delayEndsAt)
	}
	return nil
}

// The remaining functions find the end of a row of failures, in the order of the table.

// endRetry records that replica i has begun a snapshot, for any reason. The row continues, because that snapshot may fail too.
func (c *Checker) endRetry(i int) {
	// One event can bring an idle tick, and then the entries for this snapshot. That tick has ended the row first.
	c.noteIdleTick(i)

	s := &c.replicas[i].pace.retry
	*s = saveRetry{failures: s.failures}
}

// noteSaved records that a save has succeeded, which ends the row.
func (s *saveRetry) noteSaved() { s.failures = 0 }

// noteExpiredWithoutRetry ends the delay and the row. Rule 2 has held, so the checker takes the replica for idle. Later idle
// ticks need no test, because the count stays zero until the next failure.
//
// That is right because only a lack of new entries can prevent a retry. The other obstacles in canSnapshot belong to the start of
// a process: it does not know the members yet, or is still replaying its log. It was past those when it began the failed
// snapshot.
func (s *saveRetry) noteExpiredWithoutRetry() {
	s.delayEndsAt = 0
	s.failures = 0
}

// noteRequest is called at the tick now, after the replica has received the host's request q. If that has begun a snapshot,
// endRetry has ended the delay already. submitted is the highest index of a snapshot that the replica has, or whose final write
// it has submitted.
//
// An urgent request cuts the delay short if the replica is left wanting a snapshot of the requested kind. It may want that for
// the request itself. Or it may still want the one for its failure, which is of the kind that a request without Data asks for.
func (s *saveRetry) noteRequest(q replica.SnapshotRequest, submitted core.Index, now uint64) {
	wantedForRequest := q.Index > submitted
	wantedForFailure := !q.Data && s.wantedIndex > submitted
	if q.Urgent && s.delayed() && (wantedForRequest || wantedForFailure) {
		s.delayEndsAt = 0
		s.mayIdleFrom = now + 1 // the tick now came before the request, while the delay was running
	}
}

// noteIdleTick ends the row of replica i if its delay was cut short, and a tick since then has found it idle. No delay is running
// and no snapshot is in progress while mayIdleFrom is set, so it is idle if it has no new entries to save. The test is repeated
// in every event, because a leader's snapshot can cover those entries at any time.
func (c *Checker) noteIdleTick(i int) {
	r := &c.replicas[i]
	s := &r.pace.retry
	if s.mayIdleFrom == 0 || c.view.Ticks(i) < s.mayIdleFrom {
		return
	}

	retryIndex := r.pace.compactionIndex(s.handedAtTicks) // the index at which a retry would have been taken
	if retryIndex <= r.st.Snapshot.Index {
		s.mayIdleFrom = 0
		s.failures = 0
	}
}
