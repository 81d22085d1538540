package sim_test

import (
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/check"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/sim"
)

// This test is apart from machine_disk_test.go, which users copy, because it needs internal packages.
func TestPersistentMachine(t *testing.T) {
	testsize.Slow(t)
	for name, w := range map[string]sim.Workload{
		"on its own disk": journalWorkload{counterWorkload{newJournal}, noBug}, "on the model": counterWorkload{newJournal},
	} {
		var marks check.Marks
		wanted := []check.Mark{check.MarkStateKept, check.MarkStateAhead, check.MarkSnapshotInstalled}
		missing := func() bool { return marks[wanted[0]] == 0 || marks[wanted[1]] == 0 || marks[wanted[2]] == 0 }
		for seed := uint64(1); seed <= testsize.Pick[uint64](4, 60) || missing(); seed++ {
			r := sim.Run(&sim.Options{Seed: seed, Focus: "snapshots", Workload: func() sim.Workload { return w }})
			if r.Verdict != sim.Passed || seed == 200 {
				t.Fatalf("%s, seed %d: %v: %+v", name, seed, r.Verdict, r.Failure)
			}
			for _, m := range wanted {
				marks[m] += r.Marks[m]
			}
		}
	}
}
