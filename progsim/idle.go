package progsim

import (
	"math/rand/v2"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/engine"
	"github.com/seaworthy-raft/seaworthy/internal/engine/program"
)

// A busy client notices a failover at once, and never talks to the deposed leader again. Real systems also have clients
// that were idle meanwhile. Those still have a connection to the old leader, and their next request arrives after the new
// leader has acknowledged writes.

// An outage is a fault that may depose a leader without closing its connections.
type outage struct{ end, length time.Duration }

// idleOneIn is the inverse of the chance that a workload is idle during an outage.
const idleOneIn = 3

// maybeIdle precedes each call of Repeat, and may wait until near the end of an outage that the workload has not yet seen.
// It reports whether the workload continues.
func (b *boot) maybeIdle(r *rand.Rand, seen *outage) bool {
	w := b.world
	if b.site != 0 || b.workloads < 2 || *seen == w.outage || !w.model.Injects(program.Pause) {
		return true
	}
	*seen = w.outage
	if r.IntN(idleOneIn) > 0 {
		return true
	}

	early := time.Duration(r.Int64N(int64(seen.length>>r.IntN(6)) + 1))
	return engine.Sleep(b.context, seen.end-early-w.engine.Now())
}
