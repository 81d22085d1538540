package sim

import (
	"github.com/seaworthy-raft/seaworthy/core"
)

// This file checks the part of propertyReadsRefused that concerns a follower's unconfirmed reads; see monitor_reads.go.
//
// A follower asks the leader for a read index with a ReadIndex request, which serves all the reads that it has by then. A read
// that arrives later waits for the next request, which normally follows the response. But the host may call OverlapReads, which
// sends the next request at once. If the oldest request in flight has had no response for 2 T, the follower must refuse its
// unconfirmed reads. T is the minimum election timeout.
//
// For example, let T be 10 ticks:
//
//	tick 100   Read A arrives, and the follower sends request 1.
//	tick 103   Read B arrives.
//	tick 115   The response confirms A. The follower sends request 2, for B.
//	tick 135   No response has come, so the follower must refuse B.
//
// The monitor keeps one tick, leaderWait.since, and fails the run if a read is still unconfirmed 2 T later. That is no false
// alarm as long as since is not earlier than the start of the oldest request's wait. So the monitor advances since whenever
// such a wait may begin. To do that needlessly only delays a report.
//
//	a wait begins when                                      since is moved by
//	a new request is sent, except by OverlapReads           noteRequest
//	a response leaves an overlapping request the oldest     noteResponse
//	a request is held back until a new term is durable      beforeTicks, if the term has changed while reads were waiting
//	                                                        noteRead and checkLeaderWait, if no read was waiting for the leader

// leaderWait is the state of that check.
type leaderWait struct {
	since      uint64
	request    core.ReadID // the latest request that was sent
	term       core.Term   // the replica's term when beforeTicks last set checkDue
	overlapped bool        // the host has called OverlapReads in this process
}

// noteRequest is called when a follower sends a ReadIndex request. A retransmission begins no new wait.
func (rc *readWaitCheck) noteRequest(id core.ReadID) {
	if id != rc.leaderWait.request {
		rc.leaderWait.request = id
		rc.leaderWait.since = rc.host.clock.Delivered
	}
}

// duringOverlap runs overlap, in which the replica sends a new request without waiting for the response to the previous one.
// The oldest request stays the same, so the new one must not move since.
func (rc *readWaitCheck) duringOverlap(overlap func()) {
	since := rc.leaderWait.since
	overlap()
	rc.leaderWait.since = since
	rc.leaderWait.overlapped = true
}

// noteResponse is called when the replica has handled a ReadIndexResponse, before which it had unconfirmedBefore
// unconfirmed reads.
//
// With overlap, a response can settle the oldest request and leave a later one in flight, so that no new request shows it.
func (rc *readWaitCheck) noteResponse(unconfirmedBefore int) {
	if rc.leaderWait.overlapped && rc.host.replica.Core().Status().ReadsWaiting < unconfirmedBefore {
		rc.leaderWait.since = rc.host.clock.Delivered
	}
}

// checkLeaderWait is called after each batch of ticks. It checks that a follower's oldest request has not waited for 2 T.
func (rc *readWaitCheck) checkLeaderWait(status *core.Status) {
	h := rc.host
	if status.ReadsWaiting == 0 {
		rc.leaderWait.since = h.clock.Delivered // no request is in flight
		return
	}

	// While the cluster changes its timeouts, the core uses the longer of its own new one and the one that all have agreed on.
	timeout := uint64(max(h.configured.own.election, h.configured.agreed.election))
	waited := h.clock.Delivered - rc.leaderWait.since
	if status.Role == core.RoleFollower && waited >= readTimeouts*timeout {
		h.fail(propertyReadsRefused,
			"a read has waited for the leader for %d ticks, and the election timeout is %d", waited, timeout)
	}
}
