package sim

import "github.com/seaworthy-raft/seaworthy/sim/internal/plan"

// Clients stop once the healed cluster has answered one of them. Four drills need more commands, and wake a client for each:
//
//	drillSteadyTraffic   counts the messages of an idle cluster, and of single writes
//	drillCatchUp         counts the messages that bring a replica up to date
//	drillExpire          waits for a key to expire
//	drillStream          times a snapshot transfer under load
//
// Their measurements mean something only while nothing else happens. So this file begins each try in a stable cluster, in which
// all running members follow one leader, and repeats a try that was abandoned. The drill ends as its last try does. For
// example, the leader changes during try 1, which is abandoned. Try 2 measures the new leader, and completes the drill. If
// all 3 tries are abandoned, so is the drill, and the run does not fail.

// steadyTrafficDrill is the drill of drillSteadyTraffic. Saved scenarios call it "calm", but everywhere else in this package
// the calm is the last phase of a run.
const steadyTrafficDrill = plan.DrillCalm

// drillWithClients runs one of those drills, and repeats it if something else intervenes. try is given the leader's position.
func (d *driller) drillWithClients(kind plan.Drill, try func(leader int) drillEnd) drillEnd {
	// A follower that has reached its limit on unapplied entries accepts further ones only later. The leader then repeats
	// them, which spoils a count of messages. It spoils a time bound only if state machines are slow, and the calm ends that.
	mayReachLimit := d.scenario.Limits.UnappliedBytes < plan.DrillBytes
	countsMessages := kind == steadyTrafficDrill || kind == plan.DrillCatchUp
	if mayReachLimit && (countsMessages || !d.permanentFaultsEnded) {
		return drillSkipped("the limit on unapplied entries is low")
	}

	// A follower rejects an append that has overtaken another, and the leader rightly sends it again.
	d.network.Order()

	// The bounds depend on the timeouts, so no change of those may be in progress either.
	ready := func() bool { return d.stable() && d.settings.round == 0 }
	for number := 1; ; number++ {
		if !d.await(electTimeouts, ready) {
			return drillAbandoned(reasonUnstable) // if the cluster is broken, the recovery after the drill fails the run
		}

		end := try(d.leader())
		d.traffic.on = false // the try may have begun to count messages

		// A leader that has compacted the entries of one catch-up would do so again.
		worthRepeating := end.outcome == DrillAbandoned && end.reason != reasonNeedsSnapshot
		if !worthRepeating || number == drillTries {
			return end
		}
	}
}

// operate has a client send one command to the replica at position at. It reports whether the client was idle, and whether
// the command was answered and all clients were idle again within electTimeouts.
func (d *driller) operate(client, at int) bool {
	c := &d.clients[client]
	if c.state != clientIdle {
		return false
	}

	// No other command may be in flight. A scheduled wake-up is void once the client's counter has changed.
	for i := range d.clients {
		d.clients[i].wakeAt++
	}

	d.wakeClient(c, at)
	return d.await(electTimeouts, d.clientsDone)
}

// wakeClient has an idle client begin a command at the replica at position at.
func (d *driller) wakeClient(c *client, at int) {
	c.target = at
	d.probeAnswered = false // after the healing, a client begins a command only while this is clear, and an answer sets it
	c.wake(d.now)
}

// clientsDone reports whether a command has been answered since the last wakeClient, and no request is in flight.
func (d *driller) clientsDone() bool { return d.probeAnswered && d.quiet() }
