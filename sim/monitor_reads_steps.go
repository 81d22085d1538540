package sim

import "github.com/seaworthy-raft/seaworthy/core"

// This file checks two things that a replica must do in a single step for its unconfirmed reads, those that have no read index
// yet (dissertation §6.4). A leader confirms reads with a round of heartbeats, and a follower with a ReadIndex request to the
// leader. Reads that arrive meanwhile wait for the next round or request, unless the host calls OverlapReads to begin that now.
//
//	checkResponse   The response to a follower's latest ReadIndex request confirms or refuses at least one read.
//	checkOverlap    After OverlapReads, no read waits for a round or a request to begin, and none has been answered.
//
// If a replica omits either, a retransmission or the next round hides that, and reads are merely slower. Both rules belong to
// propertyPromises.
//
// For example, a follower has sent request 7 for one read, and two more reads have arrived since. The response to request 7
// must leave at most two reads unconfirmed. If the host calls OverlapReads before that, the follower must send request 8 for
// those two, and all three stay unconfirmed.

// readStepCheck checks those rules for one process.
type readStepCheck struct {
	host *host

	// lastSent is the ReadIndex request that was sent last. termOfLatest is its term if that request is certain to be the
	// replica's latest, and otherwise zero.
	lastSent     core.ReadID
	termOfLatest core.Term
	// releasing is set while the replica sends the messages that have waited for a write. A request among those may be
	// obsolete, because later ones may have overtaken it or been dropped.
	releasing bool
	// overlapped is set once the process has overlapped reads. Until then it has at most one request in flight.
	overlapped bool
}

// beginRelease and endRelease enclose the replica's handling of a completed write.
func (sc *readStepCheck) beginRelease() { sc.releasing = true }
func (sc *readStepCheck) endRelease()   { sc.releasing = false }

// noteRequest is called when a follower sends the ReadIndex request m.
func (sc *readStepCheck) noteRequest(m *core.Message) {
	sc.lastSent = m.ReadIndex.ID
	if sc.releasing {
		sc.termOfLatest = 0
	} else {
		sc.termOfLatest = m.Term
	}
}

// mustSettle reports whether the ReadIndexResponse m must confirm or refuse a read. It is called before the replica, whose
// status is s, receives m.
func (sc *readStepCheck) mustSettle(m *core.Message, s *core.Status) bool {
	if sc.overlapped && m.ReadIndexResponse.Refused == core.RefusedReadsFull {
		// The leader has too many reads to accept this request, but still serves the earlier ones. Their reads stay unconfirmed,
		// so a duplicate of this response finds reads waiting, and rightly settles none.
		return false
	}

	answersLatest := m.ReadIndexResponse.ID == sc.lastSent && sc.termOfLatest == s.Term
	return answersLatest && m.Term == s.Term && s.Role == core.RoleFollower && s.ReadsWaiting > 0
}

// checkResponse is called when the replica has handled a response for which mustSettle held. unconfirmedBefore is the
// number of its unconfirmed reads before that.
func (sc *readStepCheck) checkResponse(m *core.Message, unconfirmedBefore int) {
	if sc.host.replica.Core().Status().ReadsWaiting >= unconfirmedBefore {
		sc.host.fail(propertyPromises,
			"it has got %v for its latest request, and all its %d reads still wait for the leader", m, unconfirmedBefore)
	}
}

// checkOverlap is called after a call of OverlapReads that had reads to overlap. gaveResults is true if the host has
// received an answer or a task during that call.
func (sc *readStepCheck) checkOverlap(gaveResults bool) {
	h := sc.host
	sc.overlapped = true

	readsLeftOut := h.replica.Core().CanOverlapReads()
	if readsLeftOut || gaveResults {
		h.fail(propertyPromises, "after OverlapReads it must begin a round or request for all waiting reads, and answer none")
	}
}
