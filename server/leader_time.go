package server

import (
	"sync/atomic"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
)

// A follower's log time continues from the last entry that it has received, so after a restart or a delayed entry it
// lags. Keys expire by the leader's clock, which therefore accompanies heartbeats and read indexes (transport.FrameClock).

// leaderClock is a reading of a leader's log time.
type leaderClock struct {
	leader   core.ReplicaID
	term     core.Term
	ticks    uint64
	received time.Time
}

// leaderTime holds the latest reading of a leader's clock. Any goroutine may use it.
type leaderTime struct {
	published *published

	reading atomic.Pointer[leaderClock]
}

// handleClock keeps a reading unless a later one has overtaken it, which can happen because a peer sends over two connections.
func (t *leaderTime) handleClock(from core.ReplicaID, term core.Term, ticks uint64) {
	if term < t.published.leadership().term {
		return
	}

	reading := &leaderClock{from, term, ticks, time.Now()}
	for {
		kept := t.reading.Load()
		overtaken := kept != nil && (term < kept.term || (term == kept.term && ticks < kept.ticks))
		if overtaken || t.reading.CompareAndSwap(kept, reading) {
			return
		}
	}
}

// latest returns the latest reading, or nil.
func (t *leaderTime) latest() *leaderClock { return t.reading.Load() }
