package server

import (
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/server/internal/backpressure"
)

// timings measures elections, commits and the loop's busy time, for [Measures] and for admission.
type timings struct {
	*raftState
	measures *Measures

	restedAt    time.Duration // the end of the previous iteration
	idle        time.Duration // in total
	lastContact time.Duration // with a leader, before this iteration
	leaderTerm  core.Term     // of that leader
	inFlight    proposalBatches
	lastCommit  time.Duration // how long the latest batch of this term has taken
	electedAt   time.Duration // when this leader was elected, until its first entry is committed
	firstCommit time.Duration // how long that entry has taken
	pauses      backpressure.Pauses
}

// pauseElections bounds timings.commitPause, in election timeouts. A longer pause is an outage, which no backlog should
// bridge.
const pauseElections = 4

// proposalBatches are the uncommitted commands that this replica has accepted as leader, oldest first.
type proposalBatches []proposalBatch

// proposalBatch describes the commands accepted in one iteration.
type proposalBatch struct {
	last   core.Index // the index of the last one
	count  int
	since  time.Duration
	flight backpressure.Flight // of the last one
}

// noteRest is called when the loop may become idle, and noteWork when the next iteration begins.
func (t *timings) noteRest(at time.Duration) { t.restedAt = at }

func (t *timings) noteWork() { t.idle += t.now - t.restedAt }

// noteProposed is called when the log has accepted count commands, up to the index last. commit is the commit index.
func (t *timings) noteProposed(last, commit core.Index, count int) {
	c := t.replica.Core()
	bytes := c.BytesAfter(last - 1)
	pending := c.BytesAfter(min(commit, last-1))
	t.inFlight = append(t.inFlight, proposalBatch{last, count, t.now, backpressure.Flight{Ahead: pending - bytes, Bytes: bytes}})
}

// commitTime returns how long the latest commit has taken, or the oldest one in progress if that has taken longer.
func (t *timings) commitTime() time.Duration {
	if len(t.inFlight) == 0 {
		return t.lastCommit
	}
	return max(t.lastCommit, t.now-t.inFlight[0].since)
}

// commitPause returns the longest recent pause between commits. A follower sees about the same pauses as its leader.
func (t *timings) commitPause() time.Duration {
	return min(t.pauses.Longest(t.now), pauseElections*t.electionTimeout())
}

// currentPause returns for how long entries have been waiting without any commit.
func (t *timings) currentPause() time.Duration { return t.pauses.Current(t.now) }

func (t *timings) hasSeenLeader() bool { return t.leaderTerm != 0 }

// sinceContact returns the time since the last contact with a leader before this iteration.
func (t *timings) sinceContact() time.Duration { return t.now - t.lastContact }

// measure updates the measures after an iteration. If that has committed commands, it returns the flight of the last one.
func (t *timings) measure(before, now *core.Status) (last backpressure.Flight, committed bool) {
	m := t.measures
	if now.Leader != 0 && now.Term != t.leaderTerm {
		t.leaderTerm = now.Term
		m.Elections.Add(t.now-t.lastContact, 1)
	}
	t.lastContact = max(t.lastContact, t.leaderMessage)
	if now.Role == core.RoleLeader {
		t.lastContact = t.now
	}
	if now.Role != core.RoleLeader || now.Term != before.Term {
		t.inFlight = t.inFlight[:0]
		t.lastCommit = 0
	}
	t.measureFirstCommit(before, now)
	// The wait for a new leader says nothing about its disks.
	t.pauses.Note(t.now, now.Commit > before.Commit, now.Last.Index > now.Commit && now.Leader != 0 && now.Term == before.Term)
	done := 0
	for ; done < len(t.inFlight) && t.inFlight[done].last <= now.Commit; done++ {
		t.lastCommit = t.now - t.inFlight[done].since
		m.Commits.Add(t.lastCommit, t.inFlight[done].count)
	}
	if done > 0 {
		last = t.inFlight[done-1].flight
		t.inFlight = t.inFlight[:copy(t.inFlight, t.inFlight[done:])]
	}
	m.busy.Store(int64(t.now - t.idle))
	return last, done > 0
}

// measureFirstCommit times the entry that opens a leader's term. An idle cluster has no other commit.
func (t *timings) measureFirstCommit(before, now *core.Status) {
	switch {
	case now.Role != core.RoleLeader:
	case before.Role != core.RoleLeader:
		t.electedAt = t.now
	case t.electedAt != 0:
		t.firstCommit = t.now - t.electedAt
		if now.Commit > before.Commit {
			t.electedAt = 0
		}
	}
}
