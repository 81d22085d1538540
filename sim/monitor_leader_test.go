package sim

import (
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/sim/scenario"
)

// healedWorld returns a healed cluster of three, and its settled leader.
func healedWorld(t *testing.T) (*world, *host) {
	t.Helper()
	s := scenario.Bench()
	s.Faults, s.FaultNanos, s.Links.BytesPerSecond = 0, 1e9, 0
	o := &Options{Seed: 1, Scenario: &s}
	w := newTestWorld(t, o)
	w.startHosts()
	w.runUntil(s.FaultNanos)
	w.heal()
	for range 6 * s.ElectionTicks {
		w.runUntil(w.now + s.TickNanos)
		w.cluster().observeSteadyLeader()
	}
	if w.failure != nil || !w.cluster().steady.settled {
		t.Fatalf("nobody is settled: %+v, %+v", w.cluster().steady, w.failure)
	}
	return w, &w.hosts[w.cluster().steady.leader]
}

// It is a violation if a settled leader steps down unasked or reports its disk as stalled. It is not if the leader was
// asked to, or if a follower does.
func TestOfficeIsKept(t *testing.T) {
	for _, tt := range []struct {
		name  string
		wrong bool
		do    func(w *world, leader *host)
	}{
		{"it steps down", true, func(w *world, l *host) { w.cluster().noteStoppedLeading(l, 0) }},
		{"it takes its disk for dead", true, func(w *world, l *host) { l.monitor.Event(core.Event{Kind: core.EventDiskStalled, Replica: l.id}) }},
		{"it hands over", false, func(w *world, l *host) { w.cluster().noteStoppedLeading(l, l.id%3+1) }},
		{"its successor is late", false, func(w *world, l *host) {
			w.cluster().noteTimeoutNow(l)
			w.cluster().noteStoppedLeading(l, 0)
		}},
		{"it has resigned", false, func(w *world, l *host) {
			w.checker.OnResign(l.index)
			w.cluster().noteStoppedLeading(l, 0)
		}},
		{"a follower takes its disk for dead", false, func(w *world, l *host) { w.cluster().noteStalledDisk(&w.hosts[(l.index+1)%3]) }},
	} {
		t.Run(tt.name, func(t *testing.T) {
			w, l := healedWorld(t)
			tt.do(w, l)
			if got := w.failure != nil && w.failure.Property == propertyLeaderKept.Name; got != tt.wrong {
				t.Errorf("a violation: %v, want %v; %+v", got, tt.wrong, w.failure)
			}
		})
	}
}

// No leader is settled in a scenario in which it may be lost for another reason.
func TestOfficeIsNotDemanded(t *testing.T) {
	for name, spoil := range map[string]func(w *world, s *Scenario, l *host){
		"narrow links":           func(_ *world, s *Scenario, _ *host) { s.Links.BytesPerSecond = 1 << 20 },
		"links that stay cut":    func(_ *world, s *Scenario, _ *host) { s.LeaveCut = "ring" },
		"rare heartbeats":        func(_ *world, s *Scenario, _ *host) { s.HeartbeatTicks = s.ElectionTicks - 1 },
		"a disk as good as dead": func(_ *world, s *Scenario, _ *host) { s.SlowDisk.SyncNanos = 5 * electionNanos(s) },
		"a disk that was lost":   func(_ *world, _ *Scenario, l *host) { l.lost = true },
		"a follower elsewhere":   func(w *world, _ *Scenario, l *host) { w.hosts[(l.index+1)%3].role.leader = 0 },
	} {
		t.Run(name, func(t *testing.T) {
			w, l := healedWorld(t)
			spoil(w, w.scenario, l)
			if w.cluster().followedByAll(l.index) {
				t.Error("it is held to its office")
			}
		})
	}
}

// A disk that always takes longer than an election timeout per write causes no leader change, whether it is the
// leader's or a follower's.
func TestOfficeIsKeptWithASlowDisk(t *testing.T) {
	for name, priorities := range map[string][]uint8{"of the leader": {0, 3}, "of the follower": {3, 0}} {
		t.Run(name, func(t *testing.T) {
			s := scenario.Bench()
			s.Faults, s.FaultNanos, s.Links.BytesPerSecond, s.Traffic.RatePerSecond = 0, 5e9, 0, 2
			s.Replicas, s.Priorities = 2, priorities
			s.SlowDisk = scenario.SlowDiskScenario{Replica: 2, SyncNanos: 2 * electionNanos(&s)}
			w := newTestWorld(t, &Options{Seed: 1, Scenario: &s})
			w.startHosts()
			w.runUntil(s.FaultNanos)
			w.heal()
			for w.failure == nil && w.now < s.FaultNanos+30e9 {
				w.runUntil(w.now + s.TickNanos)
				w.cluster().observeSteadyLeader()
			}
			if w.failure != nil || !w.cluster().steady.settled || priorities[w.cluster().steady.leader] == 0 {
				t.Errorf("no replica leads for two election timeouts, or the leader does not last: %+v, %+v", w.cluster().steady, w.failure)
			}
		})
	}
}
