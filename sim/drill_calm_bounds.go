package sim

import (
	"cmp"

	"github.com/seaworthy-raft/seaworthy/internal/check/spec"
)

// The calm, the last phase of a run, commits one entry after another until no member shows an effect of the faults. This file
// derives how many such writes that may take. drill_calm_normal.go makes them.
//
// The slowest effect is a replica's estimate of its disk's latency. While that is above half an election timeout, the replica
// is unfit: it declines to take over leadership, and says so in its responses to appends. The estimate changes whenever the
// disk has stored something (core/disk.go). A slow disk raises it, at most to the time waited. A fast one lowers it to three
// quarters, rounded down.
//
// In the calm every disk is fast, and each entry is applied before the next is appended, so each is a separate write to every
// disk. A member is therefore fit after a number of writes that follows from its longest wait for its disk.
//
// For example, let the election timeout be 10 ticks, so that an estimate above 5 ticks is unfit:
//
//	member      longest wait    estimate after each write      writesToFast
//	leader       8 ticks        6, 4                           2
//	follower    40 ticks        30, 22, 16, 12, 9, 6, 4        7
//
// The follower is fit after 7 writes, and the leader must know that 3 writes later. So the most writes are 10.
//
// The calm may stop sooner, when the leader sees no unfit voter. But the leader sends no responses, so nothing shows whether it
// is fit itself, and the rest of the calm may need that. So the least writes are its 2.

// writeBounds say how many writes the calm makes before the cluster counts as normal.
type writeBounds struct {
	// least is the largest writesToFast of the members whose unfitness may not show, and at least 1.
	least int
	// most is the largest writesToFast of all members, plus reportWrites.
	most int
}

// reportWrites is how many further writes the leader may need to learn that a member is fit. A member sends its response
// after its disk has stored the entry, but has composed it before. So only its response to the next append reflects the new
// estimate. The other two writes are a margin.
const reportWrites = 3

// writesToNormal returns the bounds for the leader's running members.
func (d *driller) writesToNormal(leader *host) writeBounds {
	bounds := writeBounds{
		least: 1, // the first write also takes all priorities away, so it is always needed
		most:  reportWrites,
	}
	for _, h := range d.members(leader) {
		writes := d.writesToFast(h)
		bounds.most = max(bounds.most, writes+reportWrites)
		if d.mayHideUnfitness(leader, h) {
			bounds.least = max(bounds.least, writes)
		}
	}
	return bounds
}

// mayHideUnfitness reports whether the cluster may look normal although the estimate of the member h is still too high.
func (d *driller) mayHideUnfitness(leader, h *host) bool {
	c := leader.replica.Core().Configuration()
	switch {
	case h == leader:
		return true // it sends no responses
	case !spec.Votes(&c, h.id):
		return true // a learner says that it is unfit for other reasons too, so the calm ignores that
	case d.scenario.Settings.ElectionTicks != 0:
		// The scenario switches between two election timeouts. A switch waits for replicas that are down, so it may finish only
		// in the calm. A voter that is fit under the longer timeout may then become unfit with the same estimate.
		return true
	}
	return false
}

// writesToFast returns after how many writes to a fast disk a replica must be fit.
func (d *driller) writesToFast(h *host) (writes int) {
	// Settings has the shorter of a scenario's two election timeouts, or zero if it has only one. The bound takes the worse of
	// the two at each end: the longer one for the first estimate, and the shorter one for the threshold.
	s := d.scenario
	longerTimeout := uint64(s.ElectionTicks)
	shorterTimeout := uint64(cmp.Or(s.Settings.ElectionTicks, s.ElectionTicks))

	// The estimate is at most the longest wait, which the host has measured. And no wait of stallTimeouts (10) election timeouts
	// or more enters the estimate: the replica always regards it as a stall, and counts it as one election timeout.
	longestWaitTicks := h.writes.busyTicksMax
	estimateTicks := min(longestWaitTicks, stallTimeouts*longerTimeout)
	for estimateTicks > shorterTimeout/2 {
		estimateTicks = estimateTicks * 3 / 4
		writes++
	}
	return writes
}
