package kvload

import (
	"fmt"
	"io"

	"github.com/seaworthy-raft/seaworthy/internal/serversim"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// The cluster versions from which the store makes certain promises.
const (
	checkedVersion = 2 // it notices a reused serial, and a key that was created and deleted during a transaction
	boundedVersion = 3 // it keeps absolute expiry times
	wideVersion    = 4 // it takes transactions with more parts
)

// promises reports whether the cluster has had a version throughout the run.
func (l *workload) promises(version uint32) bool {
	return l.world.Plan.OldVersion == 0 || l.world.Plan.OldVersion >= version
}

// build is the store in a run with upgrades, disk errors or DropsErrors. It may support only an older cluster version, and
// checks that the log holds nothing that such a build would misread.
type build struct {
	*kv.Machine
	load      *workload
	process   *serversim.Process
	supported uint32
}

// wrapsStore reports whether the replicas' state machine is a build or a corruptible, and not the store itself.
func (l *workload) wrapsStore() bool {
	run := l.world.Plan
	return run.OldVersion != 0 || run.DropsErrors || run.Has(plan.DiskError) || run.Has(plan.FlakyDisks) || run.Has(plan.Corrupt)
}

// asBuild returns the state machine of the build that a process runs. A corruptible store is always current.
func (l *workload) asBuild(p *serversim.Process, store replica.StateMachine) replica.StateMachine {
	m, plain := store.(*kv.Machine)
	if !l.wrapsStore() || !plain {
		return store
	}
	_, supported := m.Versions()
	if old := p.OldVersion(); old != 0 {
		supported = old
	}
	return &build{m, l, p, supported}
}

func (b *build) Versions() (current, supported uint32) {
	current, _ = b.Machine.Versions()
	return current, b.supported
}

func (b *build) Snapshot() io.WriterTo { return b.load.world.CarelessSnapshot(b.Machine.Snapshot()) }

func (b *build) Restore(r io.Reader) error { return b.load.world.CarelessRestore(r, b.Machine.Restore) }

// Sync can fail without a trace in Err, as that of a state machine that is not a replica.Fallible does.
func (b *build) Sync() error {
	if err := b.process.SyncError(); err != nil {
		return err
	}
	return b.Machine.Sync()
}

// StartSync can fail likewise.
func (b *build) StartSync() (wait func() error) {
	if err := b.process.SyncError(); err != nil {
		return func() error { return err }
	}
	return b.Machine.StartSync()
}

func (b *build) Apply(index, time uint64, command, reply []byte) []byte {
	needed, allowed := b.UpgradeVersion(command), b.supported
	if needed == 0 && len(command) > 0 { // a command begins with the version of its encoding
		needed = uint32(command[0])
		allowed, _ = b.Versions()
	}
	if needed > allowed && b.process.Alive() {
		b.load.world.Fail(plan.Agreement, fmt.Sprintf("%v can apply commands of cluster version %d, and entry %d needs version %d",
			b.process, allowed, index, needed))
	}
	return b.Machine.Apply(index, time, command, reply)
}
