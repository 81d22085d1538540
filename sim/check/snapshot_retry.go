package check

import (
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// This file checks that a replica backs off after it has failed to save a snapshot, which is part of PropertySnapshotPace.
// One that retries at once keeps a full disk busy, and one that never retries never compacts its log. The property is:
//
//	Rule 1  After its nth consecutive failure, it announces a delay of min(2^n, 64) election timeouts.  checkRetryDelay
//	Rule 2  When that delay expires, it begins a snapshot if one is possible.                           checkRetryHonored
//
// A replica also starts counting anew if it has had nothing left to save. The checker does not follow that decision. It
// bounds n from both sides instead:
//
//	n is at least   the failures since the replica's latest snapshot last changed. Until a later snapshot arrives from a
//	                leader, the entries of the failed one are still to be saved, so the count must continue.
//	n is at most    the failures since it last saved a snapshot, or let a delay expire with nothing to save.
//
// For example, let the election timeout be 10 ticks:
//
//	tick  event                                              at least  at most  the replica must
//	  7   a save fails                                          1         1     announce 20 ticks
//	 27   the delay expires                                                     begin a snapshot
//	 30   that fails too                                        2         2     announce 40 ticks
//	 50   a leader's snapshot arrives, and then new entries
//	 70   the delay expires                                                     begin a snapshot
//	 72   that fails too                                        1         3     announce 20 to 80 ticks
//
// A replica whose state machine keeps its own files (replica.Persistent) backs off separately for two kinds of snapshot. The
// checker keeps only one count, so each rule has an exemption for such a replica, in snapshot_persistent.go.

// The first delay is 2 election timeouts, and five doublings lead to the limit of 64.
const (
	retryTimeoutsMin  = 2
	retryDoublingsMax = 5
	retryTimeoutsMax  = retryTimeoutsMin << retryDoublingsMax
)

// retryTimeouts returns min(2^n, 64), for an n of at least 1.
func retryTimeouts(n uint32) uint64 { return retryTimeoutsMin << min(n-1, retryDoublingsMax) }

// saveRetry is what the checker remembers of the failed saves of one process. Only this file changes it. All ticks are the
// replica's.
type saveRetry struct {
	// failuresMin and failuresMax are the two bounds on n.
	failuresMin, failuresMax uint32
	// latestAtFailure is the index of the replica's latest durable snapshot when the last save failed.
	latestAtFailure core.Index

	// retryPending is set from a failure until the next snapshot begins.
	retryPending bool
	// delayEndsAt is the tick at which the running delay expires. It is zero if no delay is running.
	delayEndsAt uint64
	// handedAtTicks is the last entry that the replica had handed to its state machine when it received the current event's
	// ticks. It decides at a tick whether to retry, so entries from later in the event must not count. Ticks are an event's
	// first input, so this is the value from the end of the previous event, or from the failure.
	handedAtTicks core.Index
}

// delayed reports whether a delay has begun, and the checker has not recorded its end.
func (s *saveRetry) delayed() bool { return s.delayEndsAt != 0 }

// expired reports whether such a delay has run its full length at the tick now.
func (s *saveRetry) expired(now uint64) bool { return s.delayed() && now >= s.delayEndsAt }

// stillWanted reports whether the replica still lacks the snapshot that has failed: it has begun no other, and its latest one,
// at the index latest, is no later than at the failure.
func (s *saveRetry) stillWanted(latest core.Index) bool {
	return s.retryPending && latest <= s.latestAtFailure
}

// justifiesSnapshot reports whether the last failure is a reason to begin a snapshot at the tick now: its delay expires in this
// event, or has ended earlier and the snapshot is still wanted.
func (s *saveRetry) justifiesSnapshot(now uint64, latest core.Index) bool {
	if s.delayed() {
		return s.expired(now)
	}
	return s.stillWanted(latest)
}

// beginRetryDelay records that a save of replica i has failed, and that it has announced a delay of so many ticks.
func (c *Checker) beginRetryDelay(i int, delayTicks uint64) {
	r := &c.replicas[i]
	s := &r.pace.retry

	latest := r.core.Status().Snapshot.Index // r.st, the last observed status, may be out of date in the middle of an event
	if latest != s.latestAtFailure {
		s.failuresMin = 0
	}
	s.latestAtFailure = latest
	s.failuresMin++
	s.failuresMax++

	s.retryPending = true
	s.delayEndsAt = c.view.Ticks(i) + delayTicks
	s.handedAtTicks = r.pace.handed
}

// checkRetryDelay checks rule 1 for the delay that beginRetryDelay has just recorded.
func (c *Checker) checkRetryDelay(i int, delayTicks uint64) *violation {
	s := &c.replicas[i].pace.retry

	// A run may change the election timeout, so that is a range too.
	shortest, longest := c.view.ElectionTicks()
	within := func(timeoutsMin, timeoutsMax uint64) bool {
		return delayTicks >= timeoutsMin*uint64(shortest) && delayTicks <= timeoutsMax*uint64(longest)
	}

	if within(retryTimeouts(s.failuresMin), retryTimeouts(s.failuresMax)) {
		return nil
	}
	if within(retryTimeoutsMin, retryTimeoutsMax) && c.excusesPersistentBackoff(i) {
		return nil // the replica may have counted the failures of only one kind of snapshot
	}

	// The report names the bound that the delay has missed.
	failures := s.failuresMax
	if delayTicks < retryTimeouts(s.failuresMin)*uint64(shortest) {
		failures = s.failuresMin
	}
	return c.violation(i, PropertySnapshotPace,
		"after %d failed saves it waits for %d ticks, want %d election timeouts", failures, delayTicks, retryTimeouts(failures))
}

// checkRetryHonored checks rule 2 at the end of an event of replica i. A snapshot that has begun in the event has ended the
// delay, in noteBegun. So a delay that is found expired here has had no retry.
func (c *Checker) checkRetryHonored(i int) *violation {
	p := &c.replicas[i].pace
	s := &p.retry

	if s.expired(c.view.Ticks(i)) {
		if c.canSnapshot(i, s.handedAtTicks) && !c.excusesPersistentNoRetry(i) {
			return c.violation(i, PropertySnapshotPace,
				"a save has failed, and at tick %d, when the next one was due, it begins none", s.delayEndsAt)
		}

		// The replica has nothing to save, so it must count anew. If the exemption has applied instead, its failed snapshot had
		// data, and excusesPersistentBackoff then accepts any count.
		s.delayEndsAt = 0
		s.resetCount()
	}

	s.handedAtTicks = p.handed // for the next event
	return nil
}

// noteBegun records that a snapshot has begun, for any reason. The count continues, because that snapshot may fail too.
func (s *saveRetry) noteBegun() {
	s.retryPending = false
	s.delayEndsAt = 0
}

// resetCount records that the next failure must be the first, as it is after a successful save.
func (s *saveRetry) resetCount() {
	s.failuresMin = 0
	s.failuresMax = 0
}

// noteRequest is called after the replica has received the host's request q. submitted is the highest index of a snapshot that
// the replica has, or whose final write it has submitted.
//
// An urgent request ends the delay early, so rule 2 no longer applies; snapshot_requests.go checks that the request is met. That
// holds only if a snapshot is outstanding: the requested one or, for a request that any snapshot would meet, the failed one.
func (s *saveRetry) noteRequest(q replica.SnapshotRequest, submitted core.Index) {
	requestedIsOutstanding := q.Index > submitted
	failedIsOutstanding := !q.Data && s.stillWanted(submitted)
	if q.Urgent && (requestedIsOutstanding || failedIsOutstanding) {
		s.delayEndsAt = 0
	}
}
