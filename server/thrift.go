package server

import (
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/progress"
)

// Each round of ReadIndex sends a heartbeat to every peer, although a quorum is enough. When rounds follow each other
// quickly, a peer that has not answered the previous one is not needed: those that have answered it are a quorum. Its
// heartbeat is therefore postponed, and usually replaced by a later one. To Raft this looks like a network that delays
// and loses messages. If a peer of that quorum fails, one round takes postponeMax longer.

const postponeMax = 2 * time.Millisecond

// thrift holds what a link needs to postpone heartbeats. The loop owns it.
type thrift struct {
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
func (l *loop) postpones(k *link, m *core.Message) bool {
	if m.Kind != core.KindAppendEntries {
		return false
	}
	t, a := &k.thrift, &m.AppendEntries
	news := heartbeatNews{m.Term, a.Prev, a.Commit}
	onlyRound := len(a.Entries) == 0 && !a.Lost && a.Found == 0 && news == t.told && a.Round > t.round
	if onlyRound && l.now-t.at < postponeMax && l.answeredRound(m.To)+1 < a.Round {
		t.postponed = *m
		return true
	}
	t.told, t.round, t.at, t.postponed.Kind = news, a.Round, l.now, 0
	return false
}

func (l *loop) answeredRound(id core.ReplicaID) (round uint64) {
	l.replica.Core().Peers(func(p *progress.Progress) {
		if p.ID == id {
			round = p.Round
		}
	})
	return round
}

// sendPostponed sends the heartbeats that have waited long enough.
func (l *loop) sendPostponed() {
	for _, k := range l.links {
		if t := &k.thrift; t.postponed.Kind != 0 && l.now-t.at >= postponeMax {
			m := t.postponed
			l.Send(&m)
		}
	}
}

// postponedDeadline returns when sendPostponed next has work, if that is before deadline.
func (l *loop) postponedDeadline(deadline time.Duration) time.Duration {
	for _, k := range l.links {
		if k.thrift.postponed.Kind != 0 {
			deadline = min(deadline, k.thrift.at+postponeMax)
		}
	}
	return deadline
}
