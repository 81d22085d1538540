package main

import (
	"path/filepath"
	"testing"

	"github.com/seaworthy-raft/seaworthy/replica/storagetest"
)

// The first level: the store alone, with crashes between any two writes.
func TestStore(t *testing.T) {
	storagetest.RunCore(t, func(t testing.TB) storagetest.CoreDisk {
		d := &testDisk{store: &store{path: filepath.Join(t.TempDir(), "raft.db")}}
		t.Cleanup(func() { d.store.Close() })
		return d
	})
}

// A testDisk is the file of a store, and the store that has it open.
type testDisk struct{ store *store }

// Start closes the previous store, which loses its open transaction as a crash would.
func (d *testDisk) Start() storagetest.CoreStorage {
	d.store.Close()
	d.store = &store{path: d.store.path, founding: storagetest.Founding, noSync: true}
	return d.store
}

// PowerLoss has nothing to add to Start. TestSimulatedProgram tears the file itself.
func (d *testDisk) PowerLoss(func(n int) int) {}

func (d *testDisk) Checksum(data []byte) uint64 { return checksum(data) }
