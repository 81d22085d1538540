package sim

import (
	"fmt"

	"github.com/seaworthy-raft/seaworthy/internal/exempt"
	"github.com/seaworthy-raft/seaworthy/sim/internal/spec"
)

// This file checks PropertyExpiry. A key expires by log time: each entry carries the leader's clock, in ticks, and a state
// machine removes a key when it applies an entry whose time has reached the key's deadline. In a busy cluster, the clients'
// commands do that. In an idle one, the leader must append an entry by itself when its state machine's timer is due. If it did
// not, the key would remain forever, and no history would show it.
//
// So without faults, no member may have a timer that is overdue by more than lateTimeouts on the leader's clock. For example,
// with an election timeout of 10 ticks, a client writes a key at tick 100 with a time to live of 30 ticks. Its deadline is 130,
// and it may remain until 140. The drill waits until 150, and then fails the run if any member still has it.

const (
	// lateTimeouts is how many election timeouts past its deadline a key may exist in a fault-free cluster.
	lateTimeouts = 1
	// ttlTimeoutsMax is the longest time to live of the drill's key, in election timeouts.
	ttlTimeoutsMax = 4
)

// drillExpire has a client write a key with a time to live, and checks that it expires in an otherwise idle cluster. If the
// check fails, it ends the run, which overrides the result of this function.
func (d *driller) drillExpire(leader int) drillEnd {
	if !d.inspector.Expires() {
		return drillSkipped("the workload has no keys that expire")
	}

	ttlTimeouts := 1 + uint64(d.source.Choose(d.stream("drill/expire", 0, 0), ttlTimeoutsMax))
	d.inspector.ForceTTL(ttlTimeouts * uint64(d.scenario.ElectionTicks))
	answered := d.operate(0, leader)
	d.inspector.ForceTTL(0)
	if !answered {
		return drillAbandoned(reasonUnanswered)
	}

	// One more timeout makes sure that a key which remains is overdue by more than lateTimeouts.
	if !d.stays(leader, ttlTimeouts+lateTimeouts+1) {
		return drillAbandoned(reasonLeaderChanged)
	}
	d.checkDue(leader)
	return drillCompleted
}

// checkDue checks that no running member has a key that should have expired. The cluster must have been fault-free for more
// than lateTimeouts.
func (d *driller) checkDue(leader int) {
	// The simulator stops a user's periodic timer some time after the faults, so that the log can stop growing. The leader
	// then appends nothing for it, and the followers' timers stay due.
	timer := &d.hosts[leader].machine.timer
	if timer.stopped {
		return
	}
	// A periodic timer that makes up for a leap of the clock may need any number of entries to reach the present.
	if timer.catchingUp {
		d.excuse(exempt.TimerCatchingUp)
		return
	}

	raft := d.hosts[leader].replica.Core()
	leaderClock := raft.Status().Clock
	c := raft.Configuration()
	electionTicks := uint64(d.scenario.ElectionTicks)
	for i := range d.hosts {
		h := &d.hosts[i]
		if h.replica == nil || d.over() {
			continue
		}
		if !spec.Has(&c, h.id) {
			continue // a spare or a removed replica gets no entries
		}
		if h.clock.Delivered-h.begun < electionTicks {
			continue // its process has started less than an election timeout ago, and may still be applying its log
		}
		if st := h.replica.Core().Status(); st.Applied+1 < st.First {
			continue // it is still reading old entries back from its disk, and so has the keys of that time
		}

		// Due returns the earliest deadline, and a nil command if there is none.
		deadline, command := h.machine.Due()
		if command != nil && deadline+lateTimeouts*electionTicks < leaderClock {
			d.failAt(Liveness, i, PropertyExpiry, fmt.Sprintf(
				"without faults, it still has a key with the deadline %d, and the clock of the leader shows %d",
				deadline, leaderClock))
		}
	}
}
