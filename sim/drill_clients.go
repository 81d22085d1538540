package sim

import "github.com/seaworthy-raft/seaworthy/sim/internal/plan"

// Clients stop once the healed cluster has answered one of them. Four drills need more commands, and wake a client for each:
//
//	drillSteadyTraffic   counts the messages of an idle cluster, and of single writes
//	drillCatchUp         counts the messages that bring a replica up to date
//	drillExpire          waits for a key to expire
//	drillStream          times a snapshot transfer under load
//
// Their measurements mean something only while nothing else happens. So this file begins each attempt in a stable cluster, in
// which all running members follow one leader, and repeats an abandoned attempt. The drill ends as its last attempt does.
// For example, the leader changes during attempt 1, which is abandoned. Attempt 2 measures the new leader, and completes the
// drill. If all 3 attempts are abandoned, so is the drill, and the run does not fail.

// steadyTrafficDrill is the kind of drillSteadyTraffic. Saved scenarios fix its name, but it is unrelated to the calm, which is
// the last phase of a run.
const steadyTrafficDrill = plan.DrillCalm

// drillWithClients runs one of those drills. run makes one attempt, and is given the leader's position.
func (d *driller) drillWithClients(kind plan.Drill, run func(leader int) drillEnd) drillEnd {
	if d.unappliedLimitInterferes(kind) {
		return drillSkipped("the limit on unapplied entries is low")
	}

	// A follower rejects an append that has overtaken another, and the leader rightly sends it again. So the links keep the
	// order of messages from here on. The drill does not undo that.
	d.network.Order()

	// The bounds depend on the timeouts. A scenario may change those in rounds, one replica at a time, and a change that has
	// begun during the faults may still be in progress.
	ready := func() bool {
		timeoutsChanging := d.settings.round != 0
		return d.stable() && !timeoutsChanging
	}
	for number := 1; ; number++ {
		if !d.await(electTimeouts, ready) {
			return drillAbandoned(reasonUnstable) // if the cluster is broken, the recovery after the drill fails the run
		}

		end := run(d.leader())
		d.traffic.counting = false // stops the counting of messages, if the attempt has begun it

		// A catch-up is abandoned if the leader has compacted the entries to be counted, and it would do so again.
		worthRepeating := end.outcome == DrillAbandoned && end.reason != reasonNeedsSnapshot
		if !worthRepeating || number == drillAttempts {
			return end
		}
	}
}

// unappliedLimitInterferes reports whether a correct cluster might fail the drill because of Limits.UnappliedBytes. A follower
// that has that many bytes of unapplied entries accepts no more, and the leader sends them again later.
func (d *driller) unappliedLimitInterferes(kind plan.Drill) bool {
	// DrillBytes is more than all clients together write in a drill, so no follower reaches such a limit.
	if d.scenario.Limits.UnappliedBytes >= plan.DrillBytes {
		return false
	}

	// Repeated entries spoil a count of messages, however fast the state machines are. These drills never run in such a scenario.
	if kind == steadyTrafficDrill || kind == plan.DrillCatchUp {
		return true
	}

	// The other two have time bounds, which only a slow state machine spoils. They can run in the calm, which ends the
	// permanent faults and makes every state machine fast.
	return !d.permanentFaultsEnded
}

// operate has a client send one command to the replica at position at. It returns true if some command is answered, and no
// request is in flight, within electTimeouts. It returns false at once if the client is busy with another command.
func (d *driller) operate(client, at int) bool {
	c := &d.clients[client]
	if c.state != clientIdle {
		return false
	}

	// No other client may begin a command meanwhile.
	for i := range d.clients {
		cancelWakeUp(&d.clients[i])
	}

	d.wakeClient(c, at)
	return d.await(electTimeouts, d.clientsDone)
}

// cancelWakeUp voids the client's scheduled wake-up, if it has one. wakeAt is not a time but a serial number: the world ignores
// a wake-up that carries an earlier one.
func cancelWakeUp(c *client) { c.wakeAt++ }

// wakeClient has an idle client begin a command at the replica at position at.
func (d *driller) wakeClient(c *client, at int) {
	c.target = at

	// After the healing, probeAnswered means "a command has been answered", and clients begin none while it is set.
	d.probeAnswered = false
	c.wake(d.now)
}

// clientsDone reports whether a command has been answered since the last wakeClient, and no request is in flight.
func (d *driller) clientsDone() bool { return d.probeAnswered && d.quiet() }
