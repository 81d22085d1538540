package server

import (
	"os"
	"path/filepath"
	"testing"
)

func TestDiskUsage(t *testing.T) {
	t.Parallel()
	s := newCluster(t, 1).heldLeader()
	if err := s.Close(); err != nil { // so that no file changes
		t.Fatal(err)
	}
	before, err := s.DiskUsage()
	if err != nil || before.UsedBytes == 0 || before.FreeBytes == 0 {
		t.Fatalf("%+v, %v", before, err)
	}
	if err := os.WriteFile(filepath.Join(s.config.Dir, "log", "other"), make([]byte, 1000), 0o600); err != nil {
		t.Fatal(err)
	}
	if after, err := s.DiskUsage(); err != nil || after.UsedBytes != before.UsedBytes+1000 {
		t.Errorf("%+v, %v; want 1000 bytes more than %+v", after, err, before)
	}
}
