package system

import (
	"math"
	"path/filepath"
	"syscall"
	"testing"
)

func TestAvailableBytes(t *testing.T) {
	for name, c := range map[string]struct {
		fs   syscall.Statfs_t
		want int64
	}{
		"usual":            {syscall.Statfs_t{Bavail: 10, Bsize: 4096, Frsize: 4096}, 40960},
		"large transfers":  {syscall.Statfs_t{Bavail: 10, Bsize: 1 << 20, Frsize: 4096}, 40960},
		"no fragment size": {syscall.Statfs_t{Bavail: 10, Bsize: 512}, 5120},
		"full":             {syscall.Statfs_t{Blocks: 10, Bsize: 4096, Frsize: 4096}, 1},
		"unlimited":        {syscall.Statfs_t{Bavail: 1 << 60, Bsize: 4096, Frsize: 4096}, math.MaxInt64 &^ 4095},
		"no sizes":         {syscall.Statfs_t{Bsize: 4096, Frsize: 4096}, 0},
	} {
		if got := availableBytes(&c.fs); got != c.want {
			t.Errorf("%s: %d bytes, want %d", name, got, c.want)
		}
	}
}

func TestFreeSpaceOfAMissingDirectoryIsUnknown(t *testing.T) {
	if free := DiskFree(filepath.Join(t.TempDir(), "missing")); free != 0 {
		t.Errorf("%d bytes are free", free)
	}
}
