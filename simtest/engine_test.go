package simtest

import (
	"errors"
	"fmt"
	"path/filepath"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/kv/bolt"
	"github.com/seaworthy-raft/seaworthy/sim"
)

// Whole clusters whose stores are in files do the same, event for event, as with stores in memory. An engine that
// fails, or answers otherwise, would show.
func TestStoresInFiles(t *testing.T) {
	if testing.Short() {
		t.Skip("each seed makes many files")
	}
	dir := t.TempDir()
	files, snapshots := 0, 0
	for seed := range testsize.Pick[uint64](3, 26) {
		if seed == 10 {
			continue // its replicas start hundreds of times
		}
		var open []*bolt.Engine
		engine := func() kv.Engine {
			files++
			e, err := bolt.Open(filepath.Join(dir, fmt.Sprint(files)))
			if err != nil {
				t.Fatal(err)
			}
			open = append(open, e)
			return e
		}
		want := sim.Run(&sim.Options{Seed: seed})
		got := sim.Run(&sim.Options{Seed: seed, Engine: engine})
		if got.Verdict != sim.Passed || got.TraceHash != want.TraceHash {
			t.Errorf("seed %d: %v %+v, trace %#x; in memory %v, trace %#x", seed, got.Verdict, got.Failure, got.TraceHash, want.Verdict, want.TraceHash)
		}
		snapshots += got.SnapshotsInstalled
		var err error
		for _, e := range open {
			err = errors.Join(err, e.Close())
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if snapshots == 0 {
		t.Error("no snapshot was installed")
	}
	t.Logf("%d files, %d snapshots installed", files, snapshots)
}
