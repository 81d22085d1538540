package sim

import (
	"fmt"

	"github.com/seaworthy-raft/seaworthy/internal/check/exempt"
	"github.com/seaworthy-raft/seaworthy/internal/check/spec"
)

// This file checks propertyExpiry. A state machine may have a timer: a deadline in log time, at which it has something to do.
// Each entry carries the leader's clock, in ticks, and the timer fires when an entry is applied whose time has reached the
// deadline. In a busy cluster, the clients' commands do that. In an idle one, the leader must append an entry by itself when its
// own state machine's timer is due. If it did not, the timer would never fire, and no history would show it.
//
// There are two kinds of timers, and two drills that call the check:
//
//	state machine         its timer                                    checked by
//	the built-in store    the earliest deadline of a key that expires  drillExpire and drillSteadyTraffic
//	a user's own          anything, such as a periodic task            drillSteadyTraffic
//
// Without faults, no member that is up to date may have a timer that is overdue by more than lateTimeouts on the leader's clock.
// The check leaves out members that have an excuse (mayLagBehindTimer), and two states of a user's timer.
//
// For example, with an election timeout of 10 ticks, a client writes a key at tick 100 with a time to live of 30 ticks. Its
// deadline is 130, and it may remain until 140. The drill waits until 150, and then fails the run if its timer is still due.
// The check asks only for the timers that are due, so a store that drops the timer but keeps the key passes.

const (
	// lateTimeouts is how many election timeouts past its deadline a timer may fire in a fault-free cluster.
	lateTimeouts = 1
	// ttlTimeoutsMax is the longest time to live of the drill's key, in election timeouts.
	ttlTimeoutsMax = 4
)

// drillExpire has a client write a key with a time to live, and checks that it expires in an otherwise idle cluster. If the
// check fails, it ends the run, and the caller then ignores the result.
func (d *driller) drillExpire(leader int) drillEnd {
	if !d.inspector.Expires() {
		return drillSkipped("the workload has no keys that expire") // only the built-in store has them
	}

	// While ForceTTL is set, a client's command is an unconditional put with that time to live. The drill does not read the key
	// back: that an acknowledged put takes effect is for the check of linearizability.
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
	d.checkOverdueTimers(leader)
	return drillCompleted
}

// checkOverdueTimers fails the run if a running member has a timer that is overdue by more than lateTimeouts. The cluster must
// have been fault-free for longer than that.
func (d *driller) checkOverdueTimers(leader int) {
	// Only a user's timer gets into these two states, so they never apply to drillExpire.
	timer := &d.hosts[leader].machine.timer
	if timer.stopped {
		// The simulator hides a periodic timer from its replica some time after the faults, so that the log can stop growing.
		// The leader then appends nothing for that timer, so the followers' timers stay due.
		return
	}
	if timer.catchingUp {
		// A periodic timer that makes up for a leap of the clock may need any number of entries to reach the present.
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
		if mayLagBehindTimer(h, electionTicks) {
			continue
		}

		// Due returns the timer's deadline, and the command that fires it. That is nil if there is no timer.
		deadline, command := h.machine.Due()
		if command != nil && deadline+lateTimeouts*electionTicks < leaderClock {
			d.failAt(Liveness, i, propertyExpiry, fmt.Sprintf(
				"without faults, it still has a timer or a key with the deadline %d, and the leader's clock shows %d",
				deadline, leaderClock))
		}
	}
}

// mayLagBehindTimer reports whether a running member may rightly not have applied the entry that fires its timer yet.
func mayLagBehindTimer(h *host, electionTicks uint64) bool {
	// A process that has just started applies its log again. h.begun is the tick at which it started.
	ticksSinceStart := h.clock.Delivered - h.begun
	if ticksSinceStart < electionTicks {
		return true
	}

	// First is the first entry in memory. If the next entry to apply is before it, the replica is still restoring a snapshot or
	// reading old entries back from its disk, and its state machine has the timer of that earlier time.
	st := h.replica.Core().Status()
	nextToApply := st.Applied + 1
	return nextToApply < st.First
}
