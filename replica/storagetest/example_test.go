package storagetest_test

import (
	"testing"

	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/replica/storagetest"
)

// disk is a storagetest.Disk for the in-memory storage.
type disk struct{ memory *replica.Memory }

func (d disk) Start() replica.Storage { return d.memory }

func (d disk) PowerLoss(choose func(n int) int) {
	logWrites, hardStates := d.memory.Unsynced()
	d.memory.PowerLoss(choose(logWrites+1), choose(hardStates+1))
}

func ExampleRun() {
	_ = func(t *testing.T) { // func TestStorage(t *testing.T)
		storagetest.Run(t, func(testing.TB) storagetest.Disk { return disk{replica.NewMemory(storagetest.Founding)} })
	}
}
