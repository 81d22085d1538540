package service

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/host/serverenv"
)

// This file keeps a slow minority from setting the pace of a poll. A question shares its connection with the log, so a member
// that catches up may take seconds to answer.

const (
	// answerTime is how long a member has for its answer, beyond its distance, before it is late. An unasked member may halt or
	// diverge at the call, so this is well above an ordinary pause.
	answerTime = 100 * time.Millisecond
	// distanceMax bounds that distance. A longer round trip is likely due to a queue.
	distanceMax = 300 * time.Millisecond
	// lateTime is how long a member then counts as late, unless it recovers. Callers thus wait for a slow one at most a
	// fifth of the time.
	lateTime = 20 * answerTime
)

// timeFor returns how long a member may take to answer. One that is merely far away is not late. The distance is
// unknown until the first ping has returned.
func timeFor(builds serverenv.Builds, peer serverenv.Peer) time.Duration {
	return answerTime + min(cmp.Or(builds.Distance(peer), distanceMax), distanceMax)
}

// lateMembers holds the members that have not answered in time. It is safe for concurrent use.
type lateMembers struct{ peers sync.Map }

// add marks a member as late, until it answers the same question in time or lateTime has passed.
func (l *lateMembers) add(builds serverenv.Builds, peer serverenv.Peer, question []byte) {
	if _, known := l.peers.LoadOrStore(peer, true); known {
		return
	}

	go func() { // it ends with the connection at the latest
		defer l.peers.Delete(peer)
		ctx, cancel := context.WithTimeout(context.Background(), lateTime)
		defer cancel()
		for {
			asked := time.Now()
			if _, ok := builds.Ask(ctx, peer, question); !ok || time.Since(asked) < timeFor(builds, peer) {
				return
			}
		}
	}()
}

func (l *lateMembers) has(peer serverenv.Peer) bool {
	_, late := l.peers.Load(peer)
	return late
}

// ask returns the answer of any member that runs a build. It waits for late members only if the call needs that build.
func (p *poll) ask(ctx context.Context, build announcement, question []byte) (answer []byte, ok bool) {
	members := slices.DeleteFunc(slices.Clone(p.peers), func(peer serverenv.Peer) bool {
		return !peer.Connected || announcement(peer.Announcement) != build
	})

	for _, peer := range members {
		if p.late.has(peer) {
			continue
		}
		brief, cancel := context.WithTimeout(ctx, timeFor(p.builds, peer))
		answer, ok = p.builds.Ask(brief, peer, question)
		cancel()
		if ok || ctx.Err() != nil { // an impatient caller makes no member late
			return answer, ok
		}
		p.late.add(p.builds, peer, question)
	}

	if !p.needs(build) {
		return nil, false
	}
	return p.askAll(ctx, members, question)
}

// askAll returns the first answer of some members.
func (p *poll) askAll(ctx context.Context, members []serverenv.Peer, question []byte) (first []byte, answered bool) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	var asking sync.WaitGroup
	var once sync.Once
	for _, peer := range members {
		asking.Go(func() {
			if answer, ok := p.builds.Ask(ctx, peer, question); ok {
				once.Do(func() { first, answered = answer, true })
				cancel()
			}
		})
	}
	asking.Wait()
	return first, answered
}

// needs reports whether a call cannot be committed without a build, because the leader runs it or the others are no quorum.
func (p *poll) needs(build announcement) bool {
	var others []core.ReplicaID
	for _, peer := range p.peers {
		runs := announcement(peer.Announcement) == build
		if runs && peer.ID == p.leader {
			return true
		}
		if !runs && peer.Connected {
			others = append(others, peer.ID)
		}
	}
	return !p.builds.IsQuorum(func(id core.ReplicaID) bool { return slices.Contains(others, id) })
}

// markAbsent makes the members of a build count as not connected for the rest of the poll.
func (p *poll) markAbsent(build announcement) {
	for i, peer := range p.peers {
		if announcement(peer.Announcement) == build {
			p.peers[i].Connected = false
		}
	}
}
