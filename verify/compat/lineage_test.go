package compat

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/host/system"
)

// The files that pair a log with its snapshot directory keep their meaning. If they were merely ignored, the replica
// would still start.
func TestLineage(t *testing.T) {
	const prefix = "snapshots.owner.lineage-"
	checked := 0
	forEachRelease(t, "separate", func(t *testing.T, f fixture) {
		names, err := fs.Glob(f, "snapshots/"+prefix+"*")
		if err != nil {
			t.Fatal(err)
		}
		if len(names) == 0 { // v0.3.0
			return
		}
		checked++

		logPath, snapshotsPath := f.extract(t, "data/log"), f.extract(t, "snapshots")
		log, snapshots := openDir(t, logPath), openDir(t, snapshotsPath)
		if known, err := system.CheckGeneration(log, snapshots, snapshotsPath, 0); !known || err != nil {
			t.Errorf("the release's own pair is recognized: %t, with the error %v", known, err)
		}

		own := filepath.Join(snapshotsPath, filepath.Base(names[0]))
		if err := os.Rename(own, filepath.Join(snapshotsPath, prefix+"1")); err != nil {
			t.Fatal(err)
		}
		if _, err := system.CheckGeneration(log, snapshots, snapshotsPath, 0); !errors.Is(err, system.ErrUnpaired) {
			t.Errorf("snapshots of another lineage: %v, want ErrUnpaired", err)
		}
	})
	if checked == 0 {
		t.Error("no archive has a lineage")
	}
}

func openDir(t *testing.T, path string) system.LogDir {
	t.Helper()
	dir, err := system.OS{}.OpenLog(path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = dir.Close() })
	return dir
}
