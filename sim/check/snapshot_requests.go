package check

import (
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// This file checks the part of PropertySnapshotPace that concerns requests. A host requests a snapshot, for example for a backup,
// and waits for it. In an idle cluster, no new entry would remind a replica that has put the request off, so the host would wait
// forever. A replica.SnapshotRequest has three fields:
//
//	Index   A snapshot meets the request only if it covers this entry. The checker never receives zero here, because the
//	        replica has already replaced the host's zero by the highest index that it can cover.
//	Data    A marker does not meet the request. A marker is a snapshot without data, of a state machine with its own disk.
//	Urgent  The request does not wait for the delay after a failed save.
//
// The checker follows one request at a time, normally the host's last, and drops it if a save fails. The invariant is that this
// request is met, or has an obstacle that requestMustWait lists, or had one or was made at most one tick ago. The one tick is
// allowed because a replica whose obstacle has ended may wait for its next tick to act.
//
// The check has one precondition. A marker stops one entry short of the last that the replica has handed to its state machine.
// A host whose replica takes markers must not name that last entry in a request without Data: the replica would rightly wait
// for another entry, and the checker would report it.
//
// For example, the host requests a snapshot up to entry 30 at tick 5, while one up to entry 20 is being saved. That one becomes
// durable at tick 9, and is an obstacle until then. The replica must begin another at tick 9 or 10. If it has not by the
// end of an event at tick 11, that is a violation.

// snapshotRequests records which snapshots one process must take for its host, and which it may take.
type snapshotRequests struct {
	// unmet is the request that the checker follows. Its Index is zero if there is none. excusedUntil is the last tick at
	// which it had an obstacle, or else the tick at which it was made.
	unmet        replica.SnapshotRequest
	excusedUntil uint64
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

func (s *snapshotRequests) noteObstacle(now uint64) { s.excusedUntil = now }

func (s *snapshotRequests) notePeerNeeds(index core.Index) { s.peerIndex = max(s.peerIndex, index) }

// noteSaveFailed drops the request, because a failed save cancels the requests for data. The replica keeps the others, but the
// checker then requires only the retry (snapshot_retry.go), and does not check which entries that covers.
func (s *snapshotRequests) noteSaveFailed() { s.unmet = replica.SnapshotRequest{} }

// justifySnapshot reports whether the host has forced a snapshot, or the host or a peer needs one beyond the index latest, which
// is that of the replica's latest durable snapshot. It ignores Data: a snapshot that only replaces a marker needs an exemption.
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
		s.excusedUntil = now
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
	if c.requestMustWait(i, now) {
		s.noteObstacle(now)
		return nil
	}
	if now > s.excusedUntil+1 {
		return c.violation(i, PropertySnapshotPace,
			"it was asked for a snapshot up to entry %d (with data: %t), and has begun none since tick %d",
			s.unmet.Index, s.unmet.Data, s.excusedUntil)
	}
	return nil
}

// requestMustWait reports whether an obstacle keeps replica i from beginning the requested snapshot at the tick now.
func (c *Checker) requestMustWait(i int, now uint64) bool {
	r := &c.replicas[i]
	p := &r.pace // p.handed is the last entry that the replica has handed to its state machine
	switch {
	case p.own.inProgress:
		return true // it takes one snapshot at a time; this one may be the requested one
	case p.handed < p.requests.highestIndex:
		// The replica merges the requests of a kind into the one with the highest index, and waits for that entry.
		return true
	case p.handed <= r.stored.submitted.Index:
		return true // only a snapshot with a higher index can replace the one that it has
	case p.handed < p.persistent.resumedIndex:
		return true // its state machine has started from its own disk at a later entry, so it lacks the state at p.handed
	case !p.requests.unmet.Urgent && now <= p.retry.delayEndsAt:
		// It is in the delay after a failed save. The tick at which that expires is left to checkRetryHonored.
		return true
	case c.replaysEvicted(i):
		return true // it is replaying entries that are only on its disk, and can take a snapshot only at one in memory
	default:
		// A snapshot must contain the members as of its index, and a joining replica knows them only from some entry on. The
		// checker requires no snapshot unless that entry is at or before the requested one.
		return !c.knowsMembers(i, p.requests.unmet.Index)
	}
}
