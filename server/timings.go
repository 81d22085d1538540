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
	pauses      backpressure.Pauses
	window      backpressure.Window
}

// pauseElections bounds timings.commitPause, in election timeouts. A longer pause is an outage, which no backlog should
// bridge.
const pauseElections = 4

// stallElections is the pause, in election timeouts, after which a leader whose own disk has stalled lifts its window. The
// core refuses proposals after ten, and callers would otherwise wait for as long as the stall lasts.
const stallElections = 11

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

// room returns what the disks and links of a leader can carry.
func (t *timings) room(st *core.Status) backpressure.Room {
	if st.Persisted < st.Last.Index && t.pauses.Current(t.now) >= stallElections*t.electionTimeout() {
		return backpressure.Room{}
	}
	return t.window.Room(t.now, t.replica.Core().BytesAfter(st.Commit), t.commitTime())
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

// sinceContact returns the time since the last contact with a leader before this iteration.
func (t *timings) sinceContact() time.Duration { return t.now - t.lastContact }

// measure updates the measures after an iteration.
func (t *timings) measure(before, now *core.Status) {
	m := t.measures
	hadLeader := t.leaderTerm != 0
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
		if hadLeader {
			t.window = backpressure.SlowStart(t.now)
		}
	}
	// The wait for a new leader says nothing about its disks.
	t.pauses.Note(t.now, now.Commit > before.Commit, now.Last.Index > now.Commit && now.Leader != 0 && now.Term == before.Term)
	done := 0
	for ; done < len(t.inFlight) && t.inFlight[done].last <= now.Commit; done++ {
		t.lastCommit = t.now - t.inFlight[done].since
		m.Commits.Add(t.lastCommit, t.inFlight[done].count)
	}
	if done > 0 {
		t.window.NoteCommit(t.now, t.inFlight[done-1].flight, t.lastCommit)
		t.inFlight = t.inFlight[:copy(t.inFlight, t.inFlight[done:])]
	}
	m.busy.Store(int64(t.now - t.idle))
}
