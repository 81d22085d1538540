package server

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
)

// published is what the loop has made known to other goroutines. Any goroutine may read it, without blocking. Only the
// loop writes it, through a [publisher]. Each value is consistent in itself, but two may be from different iterations.
type published struct {
	started time.Time // never changes

	members   atomic.Pointer[membership]
	lead      atomic.Pointer[leadership]
	committed atomic.Uint64 // the commit index
	lost      atomic.Bool
	empty     atomic.Bool
	joined    atomic.Bool

	snapshotIndex atomic.Uint64
	snapshotBytes atomic.Int64

	compared  atomic.Pointer[Divergence]
	outpaced  atomic.Pointer[[]core.ReplicaID]
	unfit     atomic.Pointer[string]
	stuck     atomic.Bool
	refusing  atomic.Int64
	iterating atomic.Int64 // when the current iteration began, as the time since started; zero between iterations
}

// leadership is the leader and term that this replica currently knows.
type leadership struct {
	leader core.ReplicaID // zero: none
	term   core.Term
	ended  chan struct{} // closed when either changes
	silent atomic.Bool   // set if it has ended because the leader was no longer heard
}

func (p *published) membership() *membership { return p.members.Load() }

func (p *published) leadership() *leadership { return p.lead.Load() }

// refusal returns an error that names a leader with its address.
func (p *published) refusal(reason core.RefusalReason, leader core.ReplicaID) *RefusedError {
	return &RefusedError{Reason: reason, Leader: leader, Address: p.membership().address(leader)}
}

func (p *published) commit() core.Index { return core.Index(p.committed.Load()) }

// isLost returns core.Status.Lost. Once set, it stays set.
func (p *published) isLost() bool { return p.lost.Load() }

// isJoining reports whether this is the replica's first boot, and core.Raft.Joining has held ever since.
func (p *published) isJoining() bool { return !p.joined.Load() }

// isEmpty reports whether the replica has neither a term nor an entry.
func (p *published) isEmpty() bool { return p.empty.Load() }

// isBlank reports whether the replica is empty, and knows no members either.
func (p *published) isBlank() bool { return p.isEmpty() && len(p.membership().latest.Voters) == 0 }

// snapshot returns the index of the latest snapshot, and its size before compression.
func (p *published) snapshot() (index core.Index, bytes int64) {
	return core.Index(p.snapshotIndex.Load()), p.snapshotBytes.Load()
}

func (p *published) divergence() *Divergence { return p.compared.Load() }

// isOutpaced reports whether the latest observation has found a follower outpaced.
func (p *published) isOutpaced(id core.ReplicaID) bool {
	return slices.Contains(valueOf(&p.outpaced), id)
}

// unfitReason returns the result of Server.Unfit.
func (p *published) unfitReason() string { return valueOf(&p.unfit) }

// isStuck returns fitness.Verdict.Stuck.
func (p *published) isStuck() bool { return p.stuck.Load() }

// refusingWrites returns Status.RefusingWrites.
func (p *published) refusingWrites() time.Duration { return time.Duration(p.refusing.Load()) }

// iterationTime returns how long the current iteration of the loop has taken so far, or zero between iterations.
func (p *published) iterationTime() time.Duration {
	began := time.Duration(p.iterating.Load())
	if began == 0 {
		return 0
	}
	return time.Since(p.started) - began
}

// valueOf returns what p points to, or the zero value.
func valueOf[T any](p *atomic.Pointer[T]) (v T) {
	if stored := p.Load(); stored != nil {
		v = *stored
	}
	return v
}
