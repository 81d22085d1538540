package sim_test

import (
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/check"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim"
)

// brittle is a counter whose snapshots fail to be written, or to be read.
type brittle struct {
	counter
	saves      *int
	failsFirst bool // the first save
	unreadable bool
}

var errFormat = errors.New("cannot read format 3")

func (b *brittle) Snapshot() io.WriterTo { s := *b; return &s }

func (b *brittle) WriteTo(w io.Writer) (int64, error) {
	*b.saves++
	if b.failsFirst && *b.saves == 1 {
		return 0, errors.New("no space left on device")
	}
	return b.counter.WriteTo(w)
}

func (b *brittle) Restore(r io.Reader) error {
	if b.unreadable {
		return errFormat
	}
	return b.counter.Restore(r)
}

func brittleRun(seed uint64, machine brittle) *sim.Result {
	return sim.Run(&sim.Options{Seed: seed, Focus: "S", Workload: func() sim.Workload {
		saves := 0
		return counterWorkload{func() replica.StateMachine {
			m := machine
			m.saves = &saves
			return &m
		}}
	}})
}

// One snapshot that cannot be written costs nothing.
func TestOneSaveThatFailsIsNoFailure(t *testing.T) {
	failed := uint32(0)
	seeds := testsize.Scale[uint64](1, 4, 20)
	for seed := uint64(1); seed <= seeds; seed++ {
		r := brittleRun(seed, brittle{failsFirst: true})
		if r.Verdict != sim.Passed {
			t.Errorf("seed %d: %v: %+v", seed, r.Verdict, *r.Failure)
		}
		failed += r.Marks[check.MarkSaveFailed]
	}
	if uint64(failed) < seeds*20/20 {
		t.Errorf("%d saves failed in %d runs", failed, seeds)
	}
}

// A state machine that cannot be restored is found, and the failure says what
// Restore returned.
func TestFailedRestoreIsToldInItsOwnWords(t *testing.T) {
	found := 0
	seeds := testsize.Reduce(4, 20)
	for seed := uint64(1); seed <= uint64(seeds); seed++ {
		r := brittleRun(seed, brittle{unreadable: true})
		if r.Failure == nil {
			continue
		}
		found++
		if r.Failure.Property != check.PropertyNoHalt.Name || !strings.Contains(r.Failure.Detail, errFormat.Error()) {
			t.Errorf("seed %d: %s: %s", seed, r.Failure.Property, r.Failure.Detail)
		}
	}
	if found < seeds/2 {
		t.Errorf("found in %d of 20 runs", found)
	}
}

// One voter lags, and the leader of a nearly idle cluster cannot read its snapshot. In some runs it then reaches only that
// voter, and must step down.
func TestLeaderWithADecayedSnapshotMakesWay(t *testing.T) {
	s, err := sim.ParseScenario([]byte(`{
		"replicas": 3, "fault_nanos": 3000000000, "leave_cut": "chain",
		"snapshot_bytes": 1, "limits": {"trailing_bytes": 0},
		"faults": ["restore-fail"], "nemesis": {"every_nanos": 50000000, "duration_nanos": 2000000000},
		"traffic": {"clients": 2, "rate_per_second": 3},
		"schedule": [{"at_nanos": 1000000, "do": "cut", "replicas": ["r3"]}]
	}`))
	if err != nil {
		t.Fatal(err)
	}
	for seed := range uint64(50) {
		if r := sim.Run(&sim.Options{Seed: seed + 1, Scenario: s}); r.Verdict != sim.Passed {
			t.Errorf("seed %d: %+v", r.Seed, r.Failure)
		}
	}
}
