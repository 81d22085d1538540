package sim

import (
	"fmt"

	"github.com/seaworthy-raft/seaworthy/core"
)

// steadyLeader is the leader that a healed cluster has to keep. It is settled when all
// replicas that run have followed it for two election timeouts, in a term that is durable
// on their disks. From then on heartbeats are answered without waiting for a disk, so
// neither side can lose contact with the other.
type steadyLeader struct {
	leader  int
	term    core.Term // zero: no replica leads in this way
	since   uint64    // nanoseconds
	settled bool
}

// observeSteadyLeader is called once in a tick. It looks only until a leader is settled.
func (cm *clusterMonitor) observeSteadyLeader() {
	o := &cm.steady
	if o.settled {
		return
	}
	l := cm.leader()
	if l < 0 || !cm.followedByAll(l) {
		*o = steadyLeader{}
		return
	}
	if term := cm.hosts[l].role.term; o.term != term {
		*o = steadyLeader{leader: l, term: term, since: cm.now}
	}
	o.settled = cm.now-o.since >= 2*electionNanos(cm.scenario)
}

// followedByAll reports whether all replicas that run follow l, so that only its own
// disk, or that of a follower, could cost l its leadership. It is false where there may
// be other causes: a link is cut or narrow, so that a snapshot may hold up heartbeats; a
// disk may be as slow as one that is dead (see core.EventDiskStalled); or heartbeats are
// so rare that one may be late.
func (cm *clusterMonitor) followedByAll(l int) bool {
	s := cm.scenario
	if s.Links.BytesPerSecond != 0 || s.LeaveCut != "" || 2*s.HeartbeatTicks > s.ElectionTicks ||
		s.SlowDisk.SyncNanos > 4*electionNanos(s) {
		return false
	}
	leader := &cm.hosts[l]
	for i := range cm.hosts {
		h := &cm.hosts[i]
		if h.lost {
			return false
		}
		if h.replica != nil && (h.role.term != leader.role.term || h.role.leader != leader.id ||
			h.disk.memory.Durable().HardState.Term != leader.role.term) {
			return false
		}
	}
	return true
}

// noteStoppedLeading notes that h no longer leads. successor is the target of the
// transfer that was under way there, or zero.
func (cm *clusterMonitor) noteStoppedLeading(h *host, successor core.ReplicaID) {
	o := &cm.steady
	if !o.settled || h.index != o.leader {
		return
	}
	asked := successor != 0 || cm.checker.MayResign(h.index)
	*o = steadyLeader{}
	if !asked {
		cm.failAt(Liveness, h.index, PropertyLeaderKept,
			fmt.Sprintf("the leader stopped leading %d.%03d s after the faults ended, although all replicas followed it and nothing was wrong",
				(cm.now-cm.recovery.HealedAt)/1e9, (cm.now-cm.recovery.HealedAt)/1e6%1e3))
	}
}

// noteStalledDisk notes that h reports its disk as stalled.
func (cm *clusterMonitor) noteStalledDisk(h *host) {
	if o := &cm.steady; o.settled && h.index == o.leader {
		cm.failAt(Liveness, h.index, PropertyLeaderKept, "the leader took its slow disk for a stalled one, and transfers leadership")
	}
}
