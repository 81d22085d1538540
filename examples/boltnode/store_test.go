package main

import (
	"errors"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/seaworthy-raft/seaworthy/replica/storagetest"
	"github.com/seaworthy-raft/seaworthy/vfs/osfs"
)

// The first level: the store alone, with crashes between any two writes.
func TestStore(t *testing.T) {
	storagetest.RunCore(t, func(t testing.TB) storagetest.CoreDisk {
		d := &testDisk{store: &store{path: filepath.Join(t.TempDir(), "raft.db")}}
		t.Cleanup(func() { d.store.Close() })
		return d
	})
}

// A restart may overlap the end of the previous process.
func TestOpenWaitsForThePreviousOwner(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "raft.db")
		previous := &store{path: path, founding: storagetest.Founding}
		if _, _, err := previous.Open(); err != nil {
			t.Fatal(err)
		}
		next := &store{path: path, founding: storagetest.Founding}
		defer next.Close()
		if _, _, err := next.Open(); err == nil {
			t.Fatal("two stores have the file open")
		}

		time.AfterFunc(500*time.Millisecond, func() { previous.Close() })
		if _, _, err := next.Open(); err != nil {
			t.Fatal(err)
		}
	})
}

// Two processes that both start first must not each get a file of their own.
func TestOnlyOneFirstStartSucceeds(t *testing.T) {
	for range 30 {
		synctest.Test(t, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "data", "raft.db")
			var errs [2]error
			var starts sync.WaitGroup
			for i := range errs {
				s := &store{path: path, founding: storagetest.Founding}
				defer s.Close()
				starts.Go(func() { _, _, errs[i] = s.Open() })
			}
			starts.Wait()
			if (errs[0] == nil) == (errs[1] == nil) {
				t.Fatalf("the starts return %v, want exactly one error", errs)
			}
		})
	}
}

// The test above meets this moment only by chance: the other process has locked the directory, and is building the file.
func TestStartLeavesAnotherCreationAlone(t *testing.T) {
	dir := t.TempDir()
	other, err := osfs.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()

	s := &store{path: filepath.Join(dir, "raft.db"), founding: storagetest.Founding}
	defer s.Close()
	if _, _, err := s.Open(); !errors.Is(err, osfs.ErrLocked) {
		t.Errorf("the start returns %v, want %v", err, osfs.ErrLocked)
	}
	if names, err := other.Names(); err != nil || len(names) > 0 {
		t.Errorf("the start has created %v (%v)", names, err)
	}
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
