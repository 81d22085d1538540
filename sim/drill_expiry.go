package sim

import (
	"fmt"

	"github.com/seaworthy-raft/seaworthy/internal/exempt"
	"github.com/seaworthy-raft/seaworthy/sim/internal/spec"
)

// In a busy cluster, the clients' commands advance log time and expire keys. Only in an idle one must the leader do that
// by itself.

// lateTimeouts is how many election timeouts past its deadline a key may exist in a fault-free cluster.
const lateTimeouts = 1

// checkDue checks that no member has a key that should have expired. The cluster must have been fault-free for more
// than lateTimeouts.
func (d *driller) checkDue(leader int) {
	// The simulator keeps the leader from firing it, for the followers too.
	timer := &d.hosts[leader].machine.timer
	if timer.stopped {
		return
	}
	// It may need any number of entries to reach the present.
	if timer.catchingUp {
		d.excuse(exempt.TimerCatchingUp)
		return
	}

	raft := d.hosts[leader].replica.Core()
	now, c := raft.Status().Clock, raft.Configuration()
	for i := range d.hosts {
		h := &d.hosts[i]
		justStarted := h.clock.Delivered-h.begun < uint64(d.scenario.ElectionTicks)
		if h.replica == nil || justStarted || !spec.Has(&c, h.id) || d.over() {
			continue
		}
		st := h.replica.Core().Status()
		if st.Applied+1 < st.First { // it is still reading old entries back, and so has the keys of that time
			continue
		}

		if due, command := h.machine.Due(); command != nil && due+lateTimeouts*uint64(d.scenario.ElectionTicks) < now {
			d.failAt(Liveness, i, PropertyExpiry, fmt.Sprintf(
				"without faults, it still has a key with the deadline %d, and the clock of the leader shows %d",
				due, now))
		}
	}
}

// drillExpire has a client write a key with a time to live, and checks that it expires in an otherwise idle cluster.
func (d *driller) drillExpire(leader int) drillEnd {
	if !d.inspector.Expires() {
		return drillSkipped("the workload has no keys that expire")
	}

	timeouts := 1 + uint64(d.source.Choose(d.stream("drill/expire", 0, 0), 4))
	d.inspector.ForceTTL(timeouts * uint64(d.scenario.ElectionTicks))
	answered := d.operate(0, leader)
	d.inspector.ForceTTL(0)
	if !answered {
		return drillAbandoned(reasonUnanswered)
	}
	if !d.stays(leader, timeouts+lateTimeouts+1) {
		return drillAbandoned(reasonLeaderChanged)
	}

	d.checkDue(leader)
	return drillCompleted
}
