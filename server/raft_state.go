package server

import (
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// raftState is the replica together with the loop's time. The loop and each part that runs on it embed the same one, so
// only the goroutine that holds the turn may use them, unless a method says otherwise; see inbox.
//
// Any of those parts may call the replica, which may call the loop before it returns; see loop_host.go.
type raftState struct {
	// These never change.
	id      core.ReplicaID
	tick    time.Duration
	replica *replica.Replica

	// Only the ticker writes these.
	now    time.Duration // at the start of this iteration
	ticked int64         // the ticks delivered so far

	// Only the loop writes these.
	seen          core.Status   // after the latest step
	leaderMessage time.Duration // when the last message from the leader arrived
}

func (r *raftState) electionTimeout() time.Duration {
	return time.Duration(r.replica.Settings().ElectionTicks) * r.tick
}

func (r *raftState) heartbeatInterval() time.Duration {
	return time.Duration(r.replica.Settings().HeartbeatTicks) * r.tick
}

// silence returns the time since the last message from a leader, or zero on the leader.
func (r *raftState) silence() time.Duration {
	if r.replica.Leader() == r.id {
		return 0
	}
	return r.now - r.leaderMessage
}

// address returns that of a member in the latest configuration.
func (r *raftState) address(id core.ReplicaID) string {
	if id == 0 {
		return ""
	}
	c := r.replica.Core().Configuration()
	return c.Member(id).Address
}

// isQuiet reports whether a follower has been silent for so long that the leader should not wait for it.
func (r *raftState) isQuiet(p *core.Progress) bool {
	return p.QuietTicks >= 2*r.replica.Settings().ElectionTicks
}
