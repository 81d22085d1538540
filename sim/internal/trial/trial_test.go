package trial_test

import (
	"errors"
	"math/bits"
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/check"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim"
	"github.com/seaworthy-raft/seaworthy/sim/internal/plan"
	"github.com/seaworthy-raft/seaworthy/sim/internal/simdisk"
	"github.com/seaworthy-raft/seaworthy/sim/internal/trial"
)

// These tests run every trial on states that simulations have reached, far more often than a run does.

func mustPass(t *testing.T, o *sim.Options) *sim.Result {
	t.Helper()
	o.MaxNanos = 2e9
	r := sim.Run(o)
	if r.Verdict != sim.Passed {
		t.Fatalf("seed %d: %v: %+v", o.Seed, r.Verdict, r.Failure)
	}
	return r
}

func TestCoreTrials(t *testing.T) {
	var tried [core.KindTimeoutNow + 1]int
	for seed := range testsize.Pick[uint64](3, 20) {
		d := trial.Rand(seed)
		var delivered [len(tried)]int
		mustPass(t, &sim.Options{Seed: seed, Focus: "partition,crash,snapshots,transfer,traffic", Trace: func(e *sim.TraceEvent) {
			if e.Kind != sim.TraceDeliver || e.Core.Halted() != 0 {
				return
			}
			kind := e.Message.Kind
			delivered[kind]++
			if bits.OnesCount(uint(delivered[kind])) != 1 { // the 1st, 2nd, 4th, ... of each kind
				return
			}
			tried[kind]++
			before := e.Core.Hash()
			if f := trial.Core(e.Core, e.Message, trial.Host{}, &d); f.Err != nil {
				t.Errorf("seed %d, step %d: subject %d: %v", seed, e.Step, f.Subject, f.Err)
			}
			if e.Core.Hash() != before {
				t.Errorf("seed %d, step %d: a trial changed the core of the run", seed, e.Step)
			}
		}})
	}
	for _, kind := range []core.MessageKind{core.KindRequestVote, core.KindAppendEntries, core.KindAppendEntriesResponse} {
		if tried[kind] == 0 {
			t.Errorf("no trial with a message of kind %v", kind)
		}
	}
}

func TestDiskTrials(t *testing.T) {
	for seed := range testsize.Pick[uint64](2, 20) {
		s := sim.Plain()
		s.SnapshotBytes = 4 << 10
		var disks []*simdisk.Disk
		mustPass(t, &sim.Options{Seed: seed, Scenario: &s, Disk: func(founding core.Configuration) sim.Disk {
			disks = append(disks, simdisk.New(len(disks), founding, 8<<10, false))
			return disks[len(disks)-1]
		}})
		d := trial.Rand(seed)
		for i, disk := range disks {
			config := core.Config{
				ID: core.ReplicaID(i + 1), Cluster: plan.ClusterID, Limits: core.DefaultLimits(),
				ElectionTicks: s.ElectionTicks, HeartbeatTicks: s.HeartbeatTicks,
			}
			state := stateOf(t, disk)
			var marks check.Marks
			err := errors.Join(trial.Disk(disk, &d).Err, trial.Startup(config, state, &d).Err,
				trial.Restart(config, state, config.ID%3+1, d, &marks))
			if err != nil {
				t.Errorf("seed %d, replica %d: %v", seed, config.ID, err)
			}
			if marks[check.MarkLieRefused]+marks[check.MarkLieBelieved] == 0 {
				t.Errorf("seed %d, replica %d: Restart sent no message", seed, config.ID)
			}
			config.ElectionTicks = 0
			if trial.Restart(config, state, config.ID%3+1, d, &marks) == nil || trial.Startup(config, state, &d).Err == nil {
				t.Errorf("seed %d, replica %d: a replica that cannot start is not reported", seed, config.ID)
			}
		}
	}
}

// stateOf returns what a start finds on disk.
func stateOf(t *testing.T, disk *simdisk.Disk) *replica.Memory {
	t.Helper()
	storage := disk.OnCopy()
	found, err := storage.Open()
	if err != nil {
		t.Fatal(err)
	}
	snapshot, err := simdisk.SnapshotBytes(storage, &found.State.Snapshot)
	if err != nil || len(snapshot) == 0 {
		t.Fatalf("a snapshot of %d bytes; error: %v", len(snapshot), err)
	}
	state := new(replica.Memory)
	state.Replace(&found, snapshot)
	return state
}

func TestStoreTrials(t *testing.T) {
	for seed := range testsize.Pick[uint64](2, 20) {
		s := sim.Plain()
		s.Traffic.Sessions, s.Traffic.Deadlines = 0, 20
		ops := mustPass(t, &sim.Options{Seed: seed, Scenario: &s, KeepHistory: true}).History.Operations()
		m := kv.New(kv.DefaultLimits())
		for i, op := range ops {
			m.Apply(uint64(i+1), uint64(i), op.Input, nil)
		}
		before, d := m.Digest(), trial.Rand(seed)
		for range 4 {
			if f := trial.Store(m, ops, &d); f.Err != nil {
				t.Errorf("seed %d: %v", seed, f.Err)
			}
		}
		if m.Len() == 0 || m.Digest() != before {
			t.Errorf("seed %d: the store has %d keys; a trial changed it: %t", seed, m.Len(), m.Digest() != before)
		}
	}
}
