package server

import (
	"time"

	"github.com/seaworthy-raft/seaworthy/replica"
)

// Ticked is a state machine that converts log times to durations, and so must know the length of a tick.
type Ticked interface {
	replica.StateMachine
	// SetTick receives Config.Tick, or its default. Start calls it once, before it restores or applies anything. The
	// tick is the same on all replicas, and never changes.
	SetTick(tick time.Duration)
}

func announceTick(machine replica.StateMachine, tick time.Duration) {
	if m, ok := machine.(Ticked); ok {
		m.SetTick(tick)
	}
}
