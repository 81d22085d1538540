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
//	Rule 3  Until then, it begins a snapshot only if it has another reason, such as a request.          justifiesSnapshot
//
// A replica resets n when a save succeeds. It also resets n when it finds, after the delay, that it has nothing left to save.
// The simulated hosts request no compaction beyond the entries that have been handed over. That reset therefore happens only if a
// leader's snapshot covers the entries of the failed one, even before that fails. The checker cannot always see it, so it keeps
// two bounds on n. The latest snapshot is the durable one with the highest index.
//
//	n is at least   1 if the latest snapshot covers the previous failed one, and the replica may have been idle since.
//	                Otherwise no reset can have occurred, so the bound rises by one.
//	n is at most    the failures since a reset that the checker has seen: a successful save, or a delay that has expired
//	                when no snapshot was possible
//
// For example, let the election timeout be 10 ticks:
//
//	tick  event                                              at least  at most  the replica must
//	  7   a save fails                                          1         1     announce 20 ticks
//	 27   the delay expires                                                     begin a snapshot
//	 30   that fails too                                        2         2     announce 40 ticks
//	 50   a leader's snapshot covers it; new entries follow
//	 70   the delay expires                                                     begin a snapshot
//	 72   that fails too                                        3         3     announce 80 ticks
//	 80   a leader's snapshot covers that one
//	152   the delay expires, and there is nothing to save       0         0
//
// A replica whose state machine keeps its own files (replica.Persistent) backs off separately for snapshots with and without
// data. The checker does not tell those apart, so each rule has an exemption for such a replica, in snapshot_persistent.go.

// The first delay is 2 election timeouts, and five doublings lead to the limit of 64.
const (
	retryTimeoutsMin  = 2
	retryDoublingsMax = 5
	retryTimeoutsMax  = retryTimeoutsMin << retryDoublingsMax
)

// retryTimeouts returns min(2^n, 64), for an n of at least 1.
func retryTimeouts(n uint32) uint64 { return retryTimeoutsMin << min(n-1, retryDoublingsMax) }

// saveRetry is what the checker remembers of the failed saves of one process. Only this file changes it. All ticks are the
// replica's. It is in one of three states:
//
//	state       retryPending  delayEndsAt  is entered when
//	no failure  false         zero         the process starts, or any snapshot begins
//	delayed     true          a tick       a save fails
//	delay over  true          zero         the delay expires without a retry, or an urgent request cancels it
type saveRetry struct {
	retryPending bool
	delayEndsAt  uint64

	// failuresMin and failuresMax are the two bounds on n.
	failuresMin, failuresMax uint32
	// failedIndex is the index of the last snapshot that failed, and latestAtFailure that of the latest snapshot at that time.
	failedIndex, latestAtFailure core.Index
	// mayHaveIdled is set if, since the last failure, there may have been a tick without a delay and with nothing to save.
	mayHaveIdled bool

	// handedBeforeTicks is the last entry that the replica had handed to its state machine before the current event's ticks,
	// which are an event's first input. The replica decides at a tick whether to retry, so rule 2 must not count entries from
	// later in the event. It is recorded at the failure, and then at the end of each event of the delay.
	handedBeforeTicks core.Index
}

// delayed reports whether the state is "delayed". It still is during the event in which the delay expires.
func (s *saveRetry) delayed() bool { return s.delayEndsAt != 0 }

// expired reports whether the state is "delayed", and the delay has run its full length at the tick now.
func (s *saveRetry) expired(now uint64) bool { return s.delayed() && now >= s.delayEndsAt }

// retryNeeded reports whether a replica whose highest snapshot is at index has yet to make up for a failed save: since the
// failure, it has neither begun a snapshot nor obtained a later one.
func (s *saveRetry) retryNeeded(index core.Index) bool {
	return s.retryPending && index <= s.latestAtFailure
}

// justifiesSnapshot reports whether the last failure is a reason to begin a snapshot at the tick now (rule 3). latest is the
// index of the latest snapshot. checkSnapshotHasReason reports a snapshot that has neither this reason nor another.
func (s *saveRetry) justifiesSnapshot(now uint64, latest core.Index) bool {
	if s.delayed() {
		return s.expired(now) // this is the retry of rule 2
	}
	return s.retryNeeded(latest) // the delay has ended without a retry, so that may come at any time
}

// beginRetryDelay records that a save of replica i has failed, and that it has announced a delay of so many ticks.
func (c *Checker) beginRetryDelay(i int, delayTicks uint64) {
	r := &c.replicas[i]
	s := &r.pace.retry

	latest := r.core.Status().Snapshot.Index // r.st, the last observed status, may be out of date in the middle of an event
	if s.mayHaveIdled && latest != 0 && latest >= s.failedIndex {
		s.failuresMin = 0 // the previous failure is covered, so the replica may have reset n since
	}
	s.mayHaveIdled = false
	s.failedIndex = r.pace.own.index
	s.latestAtFailure = latest
	s.failuresMin++
	s.failuresMax++

	s.retryPending = true
	s.delayEndsAt = c.view.Ticks(i) + delayTicks
	s.handedBeforeTicks = r.pace.handed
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
		if c.canSnapshot(i, s.handedBeforeTicks) && !c.excusesPersistentNoRetry(i) {
			return c.violation(i, PropertySnapshotPace,
				"a save has failed, and at tick %d, when the next one was due, it begins none", s.delayEndsAt)
		}

		// No snapshot was possible, so the replica must have reset n. The other way to get here is the exemption, which applies only
		// after a failed snapshot with data. The bounds no longer matter then, because excusesPersistentBackoff accepts any n.
		s.delayEndsAt = 0
		s.resetCount()
	}

	s.handedBeforeTicks = p.handed // for the next event
	return nil
}

// noteBegun records that a snapshot has begun, for any reason. That does not reset n, because that snapshot may fail too.
// hadWork says whether the replica had something to save at the ticks of this event. If so, and the delay has lasted until this
// event, it has not been idle.
func (s *saveRetry) noteBegun(hadWork bool) {
	if !s.delayed() || !hadWork {
		s.mayHaveIdled = true
	}
	s.retryPending = false
	s.delayEndsAt = 0
}

// resetCount records that the replica has reset n. notePublish calls it after a successful save.
func (s *saveRetry) resetCount() {
	s.failuresMin = 0
	s.failuresMax = 0
}

// noteRequest records that the replica has received the host's request q for a snapshot up to q.Index. submitted is the index
// of the highest snapshot that the replica has, or that waits only for its disk.
//
// An urgent request cancels the delay, so rule 2 no longer applies; snapshot_requests.go checks instead that the request is met.
// But the checker treats the delay as cancelled only if the replica has a snapshot to take:
//
//   - the requested one, if that is beyond submitted, or else
//   - the retry. A request for data does not hasten that, because the retry only compacts the log, and need not have data.
func (s *saveRetry) noteRequest(q replica.SnapshotRequest, submitted core.Index) {
	if q.Urgent {
		// While a leader's snapshot waits for the disk, the replica may cancel the delay although it has nothing to take.
		s.mayHaveIdled = true
	}

	needsNewSnapshot := q.Index > submitted
	hastensRetry := !q.Data && s.retryNeeded(submitted)
	if q.Urgent && (needsNewSnapshot || hastensRetry) {
		s.delayEndsAt = 0
	}
}
