package check

import (
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// This file checks the part of PropertySnapshotPace that concerns requests. A host requests a snapshot, for example for a backup,
// and waits for it. In an idle cluster, no new entry would remind a replica that has put the request off, so the host would wait
// forever. A replica.SnapshotRequest has three fields:
//
//	Index   A snapshot meets the request only if it covers this entry. If the host passes zero, the replica fills in the highest
//	        that it can cover. The checker receives the request after that.
//	Data    A marker does not meet it. That is a snapshot without data, as a replica.Persistent state machine takes.
//	Urgent  It does not wait for the delay after a failed save.
//
// The checker follows one request at a time, normally the host's last, and drops it if a save fails. The invariant is that this
// request is met, or is blocked by something in requestBlocked, or was blocked or made at most one tick ago. The one tick is
// allowed because a replica whose obstacle has ended may wait for its next tick to act.
//
// For example, the host requests a snapshot up to entry 30 at tick 5, while one up to entry 20 is being saved. That one becomes
// durable at tick 9, and blocks the request until then. The replica must begin another at tick 9 or 10. If it has not by the
// end of an event at tick 11, that is a violation.

// snapshotRequests records which snapshots one process must take for its host, and which it may take.
type snapshotRequests struct {
	// unmet is the request that the checker follows. Its Index is zero if there is none. blockedAt is the last tick at which
	// it was blocked, or else the tick at which it was made.
	unmet     replica.SnapshotRequest
	blockedAt uint64
	// highestIndex is the highest index in any request of the host.
	highestIndex core.Index

	// The remaining fields justify a snapshot, but do not require one.

	// forced is set from OnTakeSnapshot to the end of that event. Replica.TakeSnapshot, unlike a request, begins a snapshot at
	// once or not at all.
	forced bool
	// peerIndex is the highest index that a snapshot has had to cover for a peer, because the replica could not read the
	// entries or the older snapshot that it meant to send.
	peerIndex core.Index
}

func (s *snapshotRequests) hasUnmet() bool { return s.unmet.Index != 0 }

func (s *snapshotRequests) noteBlocked(now uint64) { s.blockedAt = now }

func (s *snapshotRequests) notePeerNeeds(index core.Index) { s.peerIndex = max(s.peerIndex, index) }

// noteSaveFailed drops the request. The replica cancels one for data, and meets any other with the retry that
// checkRetryHonored requires.
func (s *snapshotRequests) noteSaveFailed() { s.unmet = replica.SnapshotRequest{} }

// justifySnapshot reports whether the host or a peer is a reason to begin a snapshot. latest is the index of the replica's latest
// durable snapshot. A request for data that only a marker covers is a reason too; excusesPersistentSnapshot allows for that.
func (s *snapshotRequests) justifySnapshot(latest core.Index) bool {
	return s.forced || s.highestIndex > latest || s.peerIndex > latest
}

// noteSnapshotRequest records that the host of replica i has requested a snapshot.
func (c *Checker) noteSnapshotRequest(i int, q replica.SnapshotRequest) {
	r := &c.replicas[i]
	s, now := &r.pace.requests, c.view.Ticks(i)
	s.highestIndex = max(s.highestIndex, q.Index)

	// A request for data is harder to meet, so only another for data replaces it.
	outranked := s.hasUnmet() && s.unmet.Data && !q.Data
	if !outranked {
		s.unmet = q
		s.blockedAt = now
	}

	// The other parts of the property keep their own records of requests.
	r.pace.persistent.noteRequest(q.Data)
	r.pace.retry.noteRequest(q, r.stored.submitted.Index)
}

// checkRequestHonored checks the invariant at the end of an event of replica i.
func (c *Checker) checkRequestHonored(i int) *violation {
	r := &c.replicas[i]
	s, now := &r.pace.requests, c.view.Ticks(i)

	// stored.submitted is the highest snapshot that the replica has started with, or whose final write it has submitted, be it its
	// own or a leader's. The rest is up to the disk.
	if !s.hasUnmet() || s.unmet.MetBy(&r.stored.submitted) {
		s.unmet = replica.SnapshotRequest{}
		return nil
	}
	if c.requestBlocked(i, now) {
		s.noteBlocked(now)
		return nil
	}
	if now > s.blockedAt+1 {
		return c.violation(i, PropertySnapshotPace,
			"it was asked for a snapshot up to entry %d (with data: %t), and has begun none since tick %d",
			s.unmet.Index, s.unmet.Data, s.blockedAt)
	}
	return nil
}

// requestBlocked reports whether anything keeps replica i from beginning the requested snapshot at the tick now.
//
// It assumes that a snapshot can cover the last entry that was handed over. A marker cannot, so a host must not name that entry
// in a request without Data, if its replica takes markers.
func (c *Checker) requestBlocked(i int, now uint64) bool {
	r := &c.replicas[i]
	p := &r.pace // p.handed is the last entry that the replica has handed to its state machine
	switch {
	case p.own.inProgress:
		return true // it takes one snapshot at a time; this one may be the requested one
	case p.handed < p.requests.highestIndex:
		return true // a requested entry has not been handed over, and lower requests may wait with that one
	case p.handed <= r.stored.submitted.Index:
		return true // only a snapshot with a higher index can replace the one that it has
	case p.handed < p.persistent.resumedIndex:
		return true // its Persistent state machine has resumed at a later entry, which the log must reach first
	case !p.requests.unmet.Urgent && now <= p.retry.delayEndsAt:
		return true // it is in the delay after a failed save; at its last tick, checkRetryHonored requires the snapshot instead
	case c.replaysEvicted(i):
		return true // it is replaying entries that are only on its disk, and can take a snapshot only at one in memory
	default:
		// A snapshot contains the members, which a joining replica may not know yet. The snapshot may be at any index from the
		// requested one on. If the members are known there, they are known at every later one, so this errs on the lenient side.
		return !c.knowsMembers(i, p.requests.unmet.Index)
	}
}
