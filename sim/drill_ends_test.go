package sim

import (
	"testing"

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

	if end := d.attemptSnapshot(attempt{leader: leader, number: 1, tries: 1}); end.outcome != DrillAbandoned || d.over() {
		t.Errorf("the drill gives %+v, and the failure is %+v", end, d.failure)
	}
}
