package sim

import (
	"fmt"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/sim/internal/show"
	"github.com/seaworthy-raft/seaworthy/sim/scenario"
)

// Clients stop once a healed cluster has answered them, so the recovery check never sees a replica catch up with a
// leader that keeps taking snapshots, and its bound allows for an election. This drill has a replica catch up from a
// snapshot under load, in a time that follows from the size of that snapshot.

const (
	// outrunWrites bounds the writes with which the leader is to leave a replica behind.
	outrunWrites = 16
	// streamTimeouts is how many election timeouts a transfer may take in addition to its round trips: for the next
	// heartbeat, a snapshot that has yet to be taken, and the restore.
	streamTimeouts = 3
)

// drillStream isolates a voter until the leader has compacted the entries that it lacks, and times its return.
func (d *driller) drillStream(leader int) drillEnd {
	h := &d.hosts[leader]
	c := h.replica.Core().Configuration()
	other := d.otherVoter(&c, h.id)
	if other == 0 {
		return drillSkipped(reasonNoOtherVoter)
	}
	if d.scenario.SnapshotBytes == 0 {
		return drillSkipped("the replicas take no snapshots")
	}
	away := &d.hosts[other-1]
	if !d.dispensable(away.index) {
		return drillSkipped(reasonNoSpareVoter)
	}

	d.allowLeaderChange() // the remaining quorum may be slow
	term, starts := h.role.term, d.startsAndStops()
	undisturbed := func() bool {
		return !d.over() && d.startsAndStops() == starts && d.leader() == leader && h.role.term == term
	}
	behind := func() bool { return away.replica.Core().Status().Last.Index+1 < h.replica.Core().FirstStored() }

	d.isolate(away.index)
	d.stays(leader, 3) // the leader gives up what it was sending
	for n := 0; n < outrunWrites && undisturbed() && !behind() && d.operate(0, leader); n++ {
		d.queue.push(d.now, eventWantSnapshot, uint8(leader), h.incarnation)
	}
	d.partition(nil)
	if !undisturbed() {
		return drillAbandoned(reasonLeaderChanged)
	}
	if !behind() {
		return drillAbandoned("the leader still has the entries that the replica lacks")
	}

	// In half of the drills, the replica restarts in the middle of the transfer, which then begins again.
	restart := d.scenario.Faults.Has(scenario.FaultCrash) && d.source.Chance(d.stream("drill/restart", 0, 0), 1, 2)
	target, since, size := h.replica.Core().FirstStored()-1, d.now, uint64(0)
	for undisturbed() && away.machine.applied.Index < target {
		stream, alone := d.streamTo(h, other)
		size = max(size, stream.Size)
		if !alone {
			// It may have to start over, because a leader keeps only two snapshots.
			return drillAbandoned("another replica needs a snapshot too")
		}
		if restart && stream.Offset > 0 {
			away.stop(downCrash)
			d.restart(away.index, away.incarnation)
			restart = false
			since = d.now
			starts = d.startsAndStops() // the drill's own restart is no disturbance
		}
		// A round trip includes a sync, and one more that was in flight.
		chunks := size/uint64(d.scenario.Limits.ChunkBytes) + 1
		trip := heartbeatNanos(d.scenario) + d.scenario.TickNanos
		if bound := streamTimeouts*electionNanos(d.scenario) + chunks*trip; d.now-since > bound {
			return d.failDrill(away.index, propertyCatchUp, fmt.Sprintf(
				"without faults, it has not caught up with entry %d within %s, which is enough for the %d chunks of "+
					"a snapshot of %d bytes; the leader is at byte %d of the snapshot up to %v",
				target, show.Seconds(bound), chunks, size, stream.Offset, stream.ID))
		}
		if c := &d.clients[0]; d.quiet() {
			d.probeAnswered, c.target = false, leader
			c.wake(d.now)
			d.queue.push(d.now, eventWantSnapshot, uint8(leader), h.incarnation)
		}
		d.runUntil(d.now + d.scenario.TickNanos)
	}
	if !undisturbed() {
		return drillAbandoned(reasonLeaderChanged)
	}
	return drillCompleted
}

// streamTo returns the snapshot transfer from a leader to a peer, and reports whether no other peer has one.
func (d *driller) streamTo(leader *host, peer core.ReplicaID) (s core.SnapshotStream, alone bool) {
	alone = true
	leader.replica.Core().Peers(func(p *core.Progress) {
		if p.ID == peer {
			s = p.Stream
		} else if p.State == core.ProgressSnapshot {
			alone = false
		}
	})
	return s, alone
}
