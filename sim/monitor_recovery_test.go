package sim

import (
	"fmt"
	"regexp"
	"testing"

	"github.com/seaworthy-raft/seaworthy/sim/scenario"
)

// slowReplay returns a scenario in which replica 3 restarts with a long log, and reads it back one entry at a time from a
// slow disk.
func slowReplay() Scenario {
	s := scenario.Bench()
	s.Faults = 0
	s.FaultNanos = 3e9
	s.SnapshotBytes = 1 << 30
	s.SlowDisk.Replica, s.SlowDisk.SyncNanos = 3, 400e6
	s.Retention = scenario.RetentionScenario{MemoryBytes: 400, BacklogBytes: 1 << 30}
	s.Schedule = []scenario.Step{{AtNanos: 2.9e9, Do: "crash", Replicas: []string{"r3"}}}
	return s
}

func TestRecoveryBoundCoversReadingEntriesBack(t *testing.T) {
	s := slowReplay()
	w := newTestWorld(t, &Options{Seed: 1, Scenario: &s})
	w.startHosts()
	w.runUntil(s.FaultNanos)
	w.heal()
	pace := w.cluster().pace()
	withoutReads := pace.Ticks(pace.BoundNanos())
	w.cluster().awaitRecovery()
	if w.failure != nil {
		t.Fatalf("%+v", *w.failure)
	}

	took, bound := w.result.RecoveryTicks, w.result.RecoveryBoundTicks
	if took <= withoutReads {
		t.Errorf("the recovery takes %d ticks, so it does not need more than the %d without reads", took, withoutReads)
	}
	if bound > 4*took {
		t.Errorf("a recovery of %d ticks has a bound of %d", took, bound)
	}
}

func TestFailedRecoveryNamesWhatIsLacking(t *testing.T) {
	follower := func(w *world) *host { return &w.hosts[(w.leader()+1)%len(w.hosts)] }
	for name, c := range map[string]struct {
		// hinder keeps the healed cluster from recovering, and returns a replica that must be named.
		hinder func(*world) *host
		lacks  string
	}{
		"state machine": {func(w *world) *host {
			h := follower(w)
			h.applier.stalledUntil = never / 2
			return h
		}, `has applied \d+ of \d+ committed entries`},
		"paused follower": {func(w *world) *host {
			h := follower(w)
			h.pause()
			return h
		}, `has a log that ends at \d+@\d+, but that of leader \d ends at \d+@\d+`},
		"no leader": {func(w *world) *host {
			h, other := follower(w), &w.hosts[(w.leader()+2)%len(w.hosts)]
			w.hosts[w.leader()].stop(downCrash)
			other.pause()
			return h
		}, `is a pre-candidate in term \d+, and its log ends at \d+@\d+`},
	} {
		w, _ := quietWorld(t, 1, nil)
		w.heal()
		h := c.hinder(w)
		w.cluster().awaitRecovery()

		want := regexp.MustCompile(fmt.Sprintf("\nreplica %d %s", h.id, c.lacks))
		if f := w.failure; f == nil || f.Property != PropertyRecovery.Name || !want.MatchString(f.Detail) {
			t.Errorf("%s: the failure is %+v, want a line that matches %q", name, f, want)
		}
	}
}

// Only a fault that lasts can excuse a cluster in which no replica is electable.
func TestRepairedDisksAndRemovedMachinesImpairNothing(t *testing.T) {
	w, _ := quietWorld(t, 1, nil)
	w.hosts[0].torn = true
	w.hosts[1].stop(downRetired)
	if !w.cluster().impaired() {
		t.Error("a replica that is down does not impair the cluster")
	}
	w.hosts[1].retired = true
	if w.cluster().impaired() {
		t.Error("a decommissioned machine, or a disk that misses nothing any more, impairs the cluster")
	}
}
