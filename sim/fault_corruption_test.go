package sim

import (
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/sim/scenario"
)

func TestUnreadableSnapshotAfterAnUnsyncedLossFailsTheRun(t *testing.T) {
	w, _ := quietWorld(t, 1, nil)
	h := &w.hosts[0]
	h.stop(downOrderly)
	injector := newCorruptionInjector(h, h.disk.memory.Clone())
	files := h.disk.log.Files.Clone()
	finding, err := injector.oracle.judge(files, scenario.FaultDiskSector)
	if err != nil {
		t.Fatal(err)
	}

	// The log claims a snapshot that its files do not have.
	finding.found.State.Snapshot.EntryID = core.EntryID{Term: 99, Index: 1 << 30}
	result := injector.injectLoss(files, finding)
	if result != corruptionFailedRun || w.failure == nil || w.failure.Property != propertyStorage.Name {
		t.Errorf("the result is %d, and the failure is %+v", result, w.failure)
	}
}

// Of three replicas, the victim cannot vote until it has its entries again. So an election needs the disks of both others.
func TestCorruptionMustLeaveAQuorumWithDisks(t *testing.T) {
	for _, c := range []struct {
		name   string
		change func(other *host)
		want   bool
	}{
		{"the other replica runs", func(*host) {}, true},
		{"it is down", func(other *host) { other.stop(downOrderly) }, true},
		{"its disk is gone", func(other *host) { other.out = true }, false},
		{"its disk was wiped", func(other *host) { other.lost = true }, false},
		{"it is decommissioned", func(other *host) { other.retired = true }, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			w, _ := quietWorld(t, 1, nil)
			victim := &w.hosts[0]
			victim.stop(downOrderly)
			c.change(&w.hosts[1])

			// No log makes up for this loss, so the victim votes for no candidate.
			var remaining core.State
			remaining.HardState.Missing = core.EntryID{Term: 99, Index: 1 << 30}
			injector := newCorruptionInjector(victim, victim.disk.memory.Clone())
			if got := injector.leavesElectableReplica(&remaining); got != c.want {
				t.Errorf("a replica is electable: %t, want %t", got, c.want)
			}
		})
	}
}
