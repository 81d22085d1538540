package sim

import (
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
)

func TestUnreadableSnapshotAfterAnUnsyncedLossFailsTheRun(t *testing.T) {
	w, _ := quietWorld(t, 1, nil)
	h := &w.hosts[0]
	h.stop(downOrderly)
	injector := newCorruptionInjector(h, h.disk.memory.Clone())
	files := h.disk.log.Files.Clone()
	finding, err := injector.oracle.judge(files, FaultDiskSector)
	if err != nil {
		t.Fatal(err)
	}

	// The log claims a snapshot that its files do not have.
	finding.found.State.Snapshot.EntryID = core.EntryID{Term: 99, Index: 1 << 30}
	result := injector.injectLoss(files, finding)
	if result != corruptionFailedRun || w.failure == nil || w.failure.Property != PropertyStorage.Name {
		t.Errorf("the result is %d, and the failure is %+v", result, w.failure)
	}
}
