package sim

import (
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/check/exempt"
	"github.com/seaworthy-raft/seaworthy/internal/check/spec"
)

// This file checks that a leader steps down only for a cause (propertyLeaderKept). A needless step-down
// costs an election, after which the cluster works again, so no other check would notice it during faults.
//
// These are the only permitted causes. T is the shortest minimum election timeout of the run.
//
//  1. The leader has seen a later term. That includes every transfer that succeeds.
//  2. Its host has asked it to resign.
//  3. It is no longer a voter.
//  4. No quorum has responded to its appends within T (CheckQuorum, dissertation §6.2).
//  5. It is stuck, which means unable to commit, and the other voters might form a quorum without it.
//
// The last cause exists because a voter that stores nothing may still answer heartbeats. A leader that needs that voter passes
// CheckQuorum but commits nothing, and its healthy followers reject all other candidates. That happens in two ways. For each,
// the monitor checks only a part of the leader's condition (core/stuck.go), so an idle leader may count as stuck too:
//
//	the voter                  the leader is stuck if                    the monitor requires that
//	has a disk that hangs      an entry has waited for 10 T, and the     the commit index has not moved for 10 T
//	                           voters that lack it have stored nothing
//	needs a snapshot, and      an entry is 10 T old and uncommitted      a peer has reported such a failure in this tick
//	fails to store it          when the voter reports the failure
//
// mightServeAnotherLeader says which voters count towards the quorum of the others.
//
// For example, replica 1 leads five voters, and has committed entry 50. Voter 2 has stored entry 51. Voter 3 responds, but its
// disk hangs at entry 50. Voters 4 and 5 are cut off from 1, but perhaps not from 2. The leader hears the quorum {1, 2, 3}, so
// cause 4 does not apply. After 10 T it may step down for cause 5, because {2, 4, 5} might commit. If voter 2 hung at entry 50
// too, only {4, 5} would be left, and the leader would have to stay.

// stuckTimeouts is for how many election timeouts a leader must have committed nothing before it may step down for that.
const stuckTimeouts = 10

// stepDownCheck collects the evidence for those causes while a process leads. All times are ticks of its host's clock.
type stepDownCheck struct {
	host *host

	peers [64]peerResponses // by replica ID - 1; cleared at each step-down

	// commit is the leader's commit index, which it has had since the tick commitSince, or since its election if that is later.
	commit      core.Index
	commitSince uint64

	// snapshotFailure is when a peer last reported that it could not store a snapshot.
	snapshotFailure optionalTick
}

// peerResponses is what one peer's responses to appends have shown the leader.
type peerResponses struct {
	latest       optionalTick // when the latest one arrived
	acknowledged core.Index   // the highest index that the peer has acknowledged
}

// afterMessage is called when the replica, which was in the state before, has handled m.
func (sc *stepDownCheck) afterMessage(m *core.Message, before *core.SoftState) {
	switch m.Kind {
	case core.KindInstallSnapshotResponse:
		// The rejection of a chunk from an earlier term passes this test too, which only makes the check more lenient.
		if mayReportFailedInstall(&m.InstallSnapshotResponse) {
			sc.snapshotFailure = tickAt(sc.host.clock.Delivered)
		}

	case core.KindAppendEntriesResponse:
		if before.Role == core.RoleLeader && m.Term == before.Term {
			sc.noteAppendResponse(m)
		}
	}
}

// noteAppendResponse records a response that the leader has received in its own term.
func (sc *stepDownCheck) noteAppendResponse(m *core.Message) {
	h, peer := sc.host, &sc.peers[m.From-1]
	if a := &m.AppendEntriesResponse; !a.Reject {
		peer.acknowledged = max(peer.acknowledged, a.Match)
	}

	if h.w.hosts[m.From-1].hasDamagedDisk() {
		// The response may be from before the damage, so the leader need not count it as contact.
		h.w.excuse(exempt.ResponseFromDamagedDisk)
		return
	}
	peer.latest = tickAt(h.clock.Delivered)
}

// afterTurn is called with the replica's state whenever it has finished the work of an event. The host's role is still that
// of the previous turn.
func (sc *stepDownCheck) afterTurn(s *core.SoftState) {
	led, leads := sc.host.role.role == core.RoleLeader, s.Role == core.RoleLeader
	switch {
	case led && !leads:
		sc.checkCause(s)
		clear(sc.peers[:])

	case !led || s.Commit != sc.commit:
		// The time without a commit counts from the election, and anew from each commit.
		sc.commit = s.Commit
		sc.commitSince = sc.host.clock.Delivered
	}
}

// checkCause checks that the replica, which has stopped leading in this turn and is now in the state s, had one of the five
// causes.
func (sc *stepDownCheck) checkCause(s *core.SoftState) {
	h := sc.host
	c := h.replica.Core().Configuration()

	sawLaterTerm := s.Term != h.role.term
	if sawLaterTerm || h.resigned || !spec.Votes(&c, h.id) {
		return // causes 1 to 3
	}
	if !spec.Quorum(&c, sc.inContact) {
		return // cause 4
	}
	if sc.mayBeStuck() && spec.Quorum(&c, sc.mightServeAnotherLeader) {
		// Cause 5. The monitor does not know whether another leader would really do better.
		h.w.excuse(exempt.StuckLeader)
		return
	}

	h.fail(propertyLeaderKept,
		"it stops leading term %d, although a quorum of %s has responded within its election timeout", s.Term, votersText(&c))
}

// inContact reports whether the leader must count a voter for CheckQuorum: it is the leader itself, or has responded less than
// T ago. latest omits responses that arrive after a disk was damaged. An earlier response still counts if the disk was only
// corrupted, but not if it was wiped or rolled back, because such a voter counts for no quorum.
func (sc *stepDownCheck) inContact(id core.ReplicaID) bool {
	h := sc.host
	if id == h.id {
		return true
	}

	latest := sc.peers[id-1].latest
	respondedRecently := latest.set && h.clock.Delivered-latest.tick < h.electionTicksMin()
	wipedOrRolledBack := h.w.hosts[id-1].lost
	return respondedRecently && !wipedOrRolledBack
}

// mayBeStuck reports whether one of the monitor's two requirements in the table at the top of this file holds.
func (sc *stepDownCheck) mayBeStuck() bool {
	now := sc.host.clock.Delivered
	noRecentCommit := now-sc.commitSince >= stuckTimeouts*sc.host.electionTicksMin()
	snapshotJustFailed := sc.snapshotFailure == tickAt(now)
	return noRecentCommit || snapshotJustFailed
}

// mightServeAnotherLeader reports whether a stuck leader may count a voter towards a quorum that would work without it.
func (sc *stepDownCheck) mightServeAnotherLeader(id core.ReplicaID) bool {
	acknowledged := sc.peers[id-1].acknowledged
	switch {
	case id == sc.host.id:
		return false
	case !sc.inContact(id):
		return true // it may be healthy, and cut off only from this leader; a wiped voter gets the same benefit of the doubt
	case acknowledged > sc.commit:
		return true // it has stored an entry that is not committed, so its disk is not what holds up the commit
	case acknowledged < sc.commit:
		// It lacks committed entries. If this leader can send it what it lacks, it would catch up no sooner under another, so it
		// does not count. It counts if this leader may have no snapshot for it, because another leader may have one.
		return sc.host.mayLackSnapshot()
	default:
		return false // it responds but stores nothing new, and would hold up any other leader too
	}
}
