package store

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// A plain write never conflicts, so a stream of them would starve the scripts on the same key. Every replica sees the
// scripts' conflicts in the log, and holds back its own writes to such a key until a script has committed.

const (
	// starvationCheck is how often a replica that writes looks for starving scripts.
	starvationCheck = 5 * time.Millisecond
	yieldPoll       = 500 * time.Microsecond
	// yieldMax bounds the delay of a write, because the script may be slow, or its replica may have crashed.
	yieldMax = 100 * time.Millisecond
)

// starvation is a recent result of kv.Machine.Starved.
type starvation struct {
	starved func(key []byte) bool
	at      time.Time
}

// starvationWatch keeps the state machine off the path of writes: they only load its latest answer.
type starvationWatch struct {
	latest     atomic.Pointer[starvation]
	refreshing atomic.Bool
}

// yieldToScripts delays a command while a script starves on a key that it writes.
func (s *Service) yieldToScripts(ctx context.Context, c *kv.Command) {
	if c.Claim != 0 || !s.starves(c, starvationCheck) {
		return
	}
	for began := time.Now(); ctx.Err() == nil && time.Since(began) < yieldMax && s.starves(c, yieldPoll); {
		time.Sleep(yieldPoll)
	}
}

// starves reports whether c writes a starved key. If its information is older than ageMax, it starts a refresh.
func (s *Service) starves(c *kv.Command, ageMax time.Duration) bool {
	latest := s.starvation.latest.Load()
	if (latest == nil || time.Since(latest.at) >= ageMax) && s.starvation.refreshing.CompareAndSwap(false, true) {
		go s.refreshStarvation()
	}
	if latest == nil || latest.starved == nil {
		return false
	}
	return latest.starved(c.Key) || slices.ContainsFunc(c.Writes, func(w kv.TxnWrite) bool { return latest.starved(w.Key) })
}

func (s *Service) refreshStarvation() {
	var starved func(key []byte) bool
	_ = s.Server.State(context.Background(), func(m replica.StateMachine) { // after an error, no write waits
		if m, ok := m.(interface{ Starved() func([]byte) bool }); ok {
			starved = m.Starved()
		}
	})
	s.starvation.latest.Store(&starvation{starved, time.Now()})
	s.starvation.refreshing.Store(false)
}
