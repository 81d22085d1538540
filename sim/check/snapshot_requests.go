package check

import (
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// This file checks the part of PropertySnapshotPace that concerns requests. A host requests a snapshot up to some index, for
// example for a backup, and waits for it. In an idle cluster, no new entry would remind a replica that has put the request
// off, so the host would wait forever.
//
// The invariant is that an unmet request is never feasible for more than one tick: by then the replica must have begun a
// snapshot. The one tick is allowed because a replica whose obstacle has ended may wait for its next tick to act.
//
// For example, the host requests a snapshot up to entry 30 at tick 5, while one up to entry 20 is being saved. That one becomes
// durable at tick 9, which makes the request feasible. The replica must begin another at tick 9 or 10. If it has not by the
// end of an event at tick 11, that is a violation.

// snapshotRequests records which snapshots one process was asked for, or needs.
type snapshotRequests struct {
	// unmet is the host's request that no snapshot has met yet. Its Index is zero if there is none. feasibleAt is the tick
	// since which nothing has kept the replica from meeting it.
	unmet      replica.SnapshotRequest
	feasibleAt uint64
	// highestIndex is the highest index that the host has requested.
	highestIndex core.Index

	// The remaining fields permit a snapshot, but do not require one.

	// takeCalled is set from OnTakeSnapshot to the end of that event.
	takeCalled bool
	// neededIndex is the highest index for which a snapshot was needed: by the host, or by a peer for which the replica
	// could not read entries or a chunk.
	neededIndex core.Index
}

// noteNeeded permits snapshots until the latest one covers index.
func (s *snapshotRequests) noteNeeded(index core.Index) { s.neededIndex = max(s.neededIndex, index) }

// permit reports whether a request or a need is a reason to begin a snapshot. latest is the index of the latest snapshot.
func (s *snapshotRequests) permit(latest core.Index) bool {
	return s.takeCalled || s.neededIndex > latest
}

// noteSnapshotRequest records that the host of replica i has requested a snapshot.
func (c *Checker) noteSnapshotRequest(i int, q replica.SnapshotRequest) {
	r := &c.replicas[i]
	p, newest, now := &r.timing, r.stored.newest.Index, c.view.Ticks(i)
	p.requests.noteNeeded(q.Index)
	p.requests.highestIndex = max(p.requests.highestIndex, q.Index)
	if q.Data && p.persistent.on {
		p.persistent.dataRequested = true
	}

	// The checker follows one request at a time. That is the latest, except that one for data outranks one that a marker,
	// which is a snapshot without data, would meet.
	outranked := p.requests.unmet.Index != 0 && p.requests.unmet.Data && !q.Data
	if !outranked {
		p.requests.unmet = q
		p.requests.feasibleAt = now
	}

	// An urgent request ends the delay after a failed save, if one is running (dueAt is set), in two cases: the newest
	// snapshot does not cover its index, or it needs no data and no snapshot has been added since the failure.
	uncovered := q.Index > newest
	retryPending := !q.Data && p.retry.pendingIndex > newest
	if q.Urgent && p.retry.dueAt != 0 && (uncovered || retryPending) {
		p.retry.dueAt = 0
		p.retry.resetAt = now + 1
	}
}

// checkRequestHonored checks that the replica acts on its host's request by the next tick, even if nothing else happens.
func (c *Checker) checkRequestHonored(i int) *violation {
	r := &c.replicas[i]
	p, now := &r.timing, c.view.Ticks(i)

	if p.requests.unmet.Index == 0 || p.requests.unmet.MetBy(&r.stored.newest) {
		p.requests.unmet = replica.SnapshotRequest{}
		return nil
	}
	if !c.requestFeasible(i, now) {
		p.requests.feasibleAt = now
		return nil
	}
	if now > p.requests.feasibleAt+1 {
		return c.violation(i, PropertySnapshotPace,
			"it was asked for a snapshot up to entry %d (with data: %t), and has begun none since tick %d",
			p.requests.unmet.Index, p.requests.unmet.Data, p.requests.feasibleAt)
	}
	return nil
}

// requestFeasible reports whether replica i could begin the requested snapshot at the tick now.
func (c *Checker) requestFeasible(i int, now uint64) bool {
	r := &c.replicas[i]
	p := &r.timing
	switch {
	case p.own.inProgress:
		return false // it takes one snapshot at a time
	case p.handed < p.requests.highestIndex:
		return false // a requested entry has not been handed over, and lower requests may wait with that one
	case p.handed <= r.stored.newest.Index:
		return false // its state machine has been handed no entry beyond the newest snapshot
	case p.handed < p.persistent.resumedIndex:
		return false // its replica.Persistent state machine has resumed ahead of the log
	case !p.requests.unmet.Urgent && now <= p.retry.dueAt:
		return false // only an urgent request ends the delay after a failed save
	}

	// A snapshot contains the members, which a joining replica may not know yet.
	return c.knowsMembers(i, p.requests.unmet.Index)
}
