package sim

import (
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/sim/internal/plan"
)

// recoveredDriller returns a driller for a stable cluster that has had no faults, and its leader. trace may be nil.
func recoveredDriller(t *testing.T, trace func(*TraceEvent)) (*driller, *host) {
	t.Helper()
	s := drilling(plan.DrillNone)
	w := newTestWorld(t, &Options{Seed: 1, Scenario: &s, Trace: trace})
	w.startHosts()
	w.runUntil(s.FaultNanos)
	w.heal()
	w.monitor.awaitRecovery()

	d := &driller{clusterMonitor: w.cluster(), operator: w.faults.owner[eventOperate].(*operator), settings: &settings{}}
	if !d.await(stableTimeouts, d.stable) {
		t.Fatalf("the cluster is not stable: %+v", w.failure)
	}
	d.allowLeaderChange()
	return d, &d.hosts[d.leader()]
}

func TestSnapshotDrillIsAbandonedIfTheLeaderStops(t *testing.T) {
	d, leader := recoveredDriller(t, nil)
	d.writeInCalm(leader, 0) // no snapshot has this entry

	// The process ends before it gets the request.
	d.operator.stopped = false
	d.queue.push(d.now, eventShutDown, uint8(leader.index), leader.incarnation)

	if end := d.attemptSnapshot(attempt{leader: leader, number: 1, limit: 1}); end.outcome != DrillAbandoned || d.over() {
		t.Errorf("the drill gives %+v, and the failure is %+v", end, d.failure)
	}
}

func TestTrafficDrillIsAbandonedIfAPeriodEndsDuringATransfer(t *testing.T) {
	onEvent := func(*TraceEvent) {}
	d, leader := recoveredDriller(t, func(e *TraceEvent) { onEvent(e) })
	d.network.Order()

	// Half a timeout before the idle period ends, the leader begins a transfer to a voter that has just stopped.
	timeout := electionNanos(d.scenario)
	transferAt := d.now + (quiesceTimeouts+idlePeriodTimeouts)*timeout - timeout/2
	target := &d.hosts[(leader.index+1)%len(d.hosts)]
	onEvent = func(e *TraceEvent) {
		if d.now >= transferAt && e.Replica == leader.index {
			onEvent = func(*TraceEvent) {}
			target.stop(downCrash)
			d.operator.send(plan.OpTransfer, leader.index, core.Change{}, target.id)
		}
	}

	if end := d.drillSteadyTraffic(leader.index); end.outcome != DrillAbandoned || d.over() {
		t.Errorf("the drill gives %+v, and the failure is %+v", end, d.failure)
	}
}

func TestWindowsAreCheckedAfterTheLeaderHasStopped(t *testing.T) {
	d, leader := recoveredDriller(t, nil)
	windows := d.observeWindows(leader)
	d.writeInCalm(leader, 0)
	leader.stop(downCrash)

	windows.checkReopening()
	if d.failure != nil {
		t.Errorf("%+v", *d.failure)
	}
}

func TestPriorityDrillIsAbandonedIfTheLeaderStops(t *testing.T) {
	onEvent := func(*TraceEvent) {}
	d, leader := recoveredDriller(t, func(e *TraceEvent) { onEvent(e) })

	// The leader stops when a follower has the entry that raises a priority, and does not know yet that it is committed.
	onEvent = func(e *TraceEvent) {
		if !d.gavePriority || e.Replica < 0 || e.Replica == leader.index {
			return
		}
		follower := &d.hosts[e.Replica]
		if follower.members.Index > follower.replica.Core().Status().Commit {
			onEvent = func(*TraceEvent) {}
			leader.stop(downCrash)
		}
	}
	end := d.attemptPriority(attempt{leader: leader, number: 1, limit: 1})
	if end.outcome != DrillAbandoned || d.failure != nil {
		t.Errorf("the drill gives %+v, and the failure is %+v", end, d.failure)
	}
}
