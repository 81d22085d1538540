package transport

import (
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
)

// Each round of ReadIndex sends a heartbeat to every peer, although a quorum is enough. When rounds follow each other
// quickly, a peer that has not answered the last confirmed one is not needed: those that have are a quorum. Its
// heartbeat is therefore postponed, and usually replaced by a later one. To Raft this looks like a network that delays
// and loses messages. If a peer of that quorum fails, one round takes PostponeMax longer.

// PostponeMax bounds the delay of a heartbeat.
const PostponeMax = 2 * time.Millisecond

// sentHeartbeat holds what a sender needs to postpone heartbeats.
type sentHeartbeat struct {
	// The last AppendEntries that was sent.
	told  heartbeatNews
	round uint64
	at    time.Duration

	postponed core.Message // or zero
}

// heartbeatNews is what a heartbeat tells a follower besides the round.
type heartbeatNews struct {
	term   core.Term
	prev   core.EntryID
	commit core.Index
}

// postpones reports whether m is kept back for now.
func (k *Sender) postpones(m *core.Message, r *core.Raft, now time.Duration) bool {
	if m.Kind != core.KindAppendEntries {
		return false
	}
	t, a := &k.heartbeat, &m.AppendEntries
	news := heartbeatNews{m.Term, a.Prev, a.Commit}
	onlyRound := len(a.Entries) == 0 && !a.Lost && a.Found == 0 && news == t.told && a.Round > t.round
	if onlyRound && now-t.at < PostponeMax && behindQuorum(r, m.To, a.Round) {
		t.postponed = *m
		return true
	}
	t.told, t.round, t.at, t.postponed.Kind = news, a.Round, now, 0
	return false
}

// behindQuorum reports whether a quorum has answered a round before the given one that the peer has not.
func behindQuorum(r *core.Raft, peer core.ReplicaID, round uint64) bool {
	answered := answeredRound(r, peer)
	if answered+1 >= round {
		return false
	}
	members := r.Configuration()
	return answered < members.Joint().Reached(func(id core.ReplicaID) uint64 { return answeredRound(r, id) })
}

func answeredRound(r *core.Raft, id core.ReplicaID) (round uint64) {
	r.Peers(func(p *core.Progress) {
		if p.ID == id {
			round = p.Round
		}
	})
	return round
}

// Postponed returns the heartbeat that is kept back, or nil, and when the caller must pass a copy of it to Send.
func (k *Sender) Postponed() (m *core.Message, due time.Duration) {
	if t := &k.heartbeat; t.postponed.Kind != 0 {
		return &t.postponed, t.at + PostponeMax
	}
	return nil, 0
}
