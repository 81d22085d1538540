package server

import (
	"context"
	"errors"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
)

// DefaultCompareInterval is a Config.CompareInterval that suits most state machines.
const DefaultCompareInterval = time.Second

// ErrDiverged means that this replica refuses a request because its state differs from the majority's; see
// [Divergence]. The request had no effect. The error also matches [ErrNotLeader], and wraps a *[RefusedError] that names
// the leader.
var ErrDiverged = errors.New("server: this replica's state has diverged")

// Divergence is the result of comparing the replicas' states, as one replica sees it; see Config.CompareInterval.
//
// A replica whose digest differs from that of a majority of the voters stops: it refuses reads, barriers, backups and
// proposals with [ErrDiverged], gives up leadership, and sends no snapshots. It still votes, stores entries and forwards
// commands. It resumes when its state agrees again, usually through [Server.Repair]. If digests differ and none has a
// majority, every replica that sees a difference raises the alarm, and none stops.
type Divergence struct {
	// Alarm is set while some states differ or this one is damaged.
	Alarm bool `json:"alarm"`
	// Stopped is set while this replica refuses requests. A restart does not clear it.
	Stopped bool `json:"stopped"`
	// Damaged is set if this replica's state contradicts its own digest; see [replica.Scrubber].
	Damaged bool `json:"damaged,omitempty"`
	// Diverged lists the members that differ from a majority, which may include this replica.
	Diverged []core.ReplicaID `json:"diverged,omitempty"`
	// Disputed lists the peers that differ from this replica where no digest has a majority.
	Disputed []core.ReplicaID `json:"disputed,omitempty"`
	// Index is the checkpoint that raised the alarm.
	Index core.Index `json:"index,omitempty"`
	// Verified is the latest checkpoint at which this replica agreed with a majority.
	Verified core.Index `json:"verified,omitempty"`
}

// Divergence returns the latest result of the comparison of states, without blocking. The caller must not modify its
// slices.
func (s *Server) Divergence() Divergence { return *s.published.divergence() }

// ErrRepair means that [Server.Repair] was refused or has failed. The wrapping error gives the cause and the remedy.
var ErrRepair = errors.New("server: cannot repair this replica")

// Repair replaces this replica's state with a new snapshot from the leader, and returns once the state agrees with the
// others again; see [Divergence]. The replica keeps its ID and remains a member. It acknowledges no entries until the
// snapshot has arrived, so the other voters must form a quorum.
//
// If no majority decides, transfer leadership to the replica that you trust, and repair the others one by one. The
// leader itself cannot be repaired. If ctx is done first, the repair is abandoned, and may be started again.
func (s *Server) Repair(ctx context.Context) error { return s.repairer.run(ctx) }
