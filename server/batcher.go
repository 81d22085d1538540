package server

import (
	"runtime"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
)

// batcher decides when the loop takes proposals from the inbox, so that many share their messages and fsyncs.
type batcher struct {
	*raftState

	admission *admission
	inbox     *inbox
	ticker    *ticker

	// The last index of the latest batch of proposals, and the value of ticked at that time.
	proposed   core.Index
	proposedAt int64
	// crowded is set if that batch had several proposals. The next one then waits until yieldToProposers sets yielded.
	crowded, yielded bool
}

// gatherBytesMax is the size of proposals from which it does not pay to wait for more.
const gatherBytesMax = 256 << 10

// gathers reports whether new proposals should wait, so that they share their messages and system calls with later ones.
// They wait while the previous batch is neither durable here nor committed. That delays them little, because the disks
// could not have started on them. A new tick also ends the wait, so that stalled disks do not keep the core from
// refusing them.
func (b *batcher) gathers() bool {
	if b.proposedAt != b.ticked {
		return false
	}
	st := b.replica.Core().Status()
	return st.Role == core.RoleLeader && b.proposed > max(st.Persisted, st.Commit)
}

// yieldMax is the time after which yieldToProposers does not yield again.
const yieldMax = 4 * time.Millisecond

// yieldToProposers lets runnable goroutines add to the next batch, for as long as it grows. When the processors are
// saturated, many small batches would spend them on fsyncs and messages. When one is idle, yielding takes no time.
func (b *batcher) yieldToProposers() {
	if !b.crowded || b.gathers() {
		return
	}
	b.yielded = true
	clock := &b.ticker.clock
	for before, end := uint64(0), clock.now()+yieldMax; clock.now() < end; runtime.Gosched() {
		queued := b.inbox.queuedProposalBytes()
		if queued == before || queued >= gatherBytesMax {
			return
		}
		before = queued
	}
}

// takeProposals returns the proposals for this iteration, given its other requests. Only reads overtake proposals that wait
// merely for a larger batch. The result is valid until admission.releaseProposals.
func (b *batcher) takeProposals(others []*request) []*request {
	bytesMin := uint64(0)
	waits := b.gathers() || (b.crowded && !b.yielded)
	if waits && !slices.ContainsFunc(others, func(r *request) bool { return r.kind != requestRead }) {
		bytesMin = gatherBytesMax
	}
	taken := b.admission.takeProposals(bytesMin)
	b.yielded = false
	if len(taken) > 0 {
		b.crowded = len(taken) > 1
	}
	return taken
}

// noteProposed is called when the log has accepted proposals up to the index last.
func (b *batcher) noteProposed(last core.Index) {
	b.proposed = last
	b.proposedAt = b.ticked
}
