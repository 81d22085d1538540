package wal

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/replica/storagetest"
	"github.com/seaworthy-raft/seaworthy/vfs"
	"github.com/seaworthy-raft/seaworthy/vfs/osfs"
)

// disk is a directory in memory whose power can fail.
type disk struct{ files *vfs.Mem }

var testOptions = Options{New: true, Life: Life{1, 2, 3}, Founding: storagetest.Founding, SegmentBytes: 8 << 10, BlockBytes: vfs.SectorBytes}

func (d *disk) Start() replica.Storage {
	d.files.Restart()
	return New(d.files, testOptions)
}

func (d *disk) PowerLoss(choose func(n int) int) { d.files = d.files.Crash(choose) }

func TestStorage(t *testing.T) {
	storagetest.Run(t, func(testing.TB) storagetest.Disk { return &disk{vfs.NewMem()} })
}

// realDisk is a directory of the operating system, whose power never fails.
type realDisk struct {
	*osfs.Dir
	t     testing.TB
	path  string
	files []vfs.File
}

func (d *realDisk) Start() replica.Storage {
	d.exit()
	var err error
	d.Dir, err = osfs.Open(d.path)
	if err != nil {
		d.t.Fatal(err)
	}
	return New(d, testOptions)
}

func (d *realDisk) Create(name string) (vfs.File, error) { return d.track(d.Dir.Create(name)) }

func (d *realDisk) Open(name string) (vfs.File, error) { return d.track(d.Dir.Open(name)) }

func (d *realDisk) track(f vfs.File, err error) (vfs.File, error) {
	if err == nil {
		d.files = append(d.files, f)
	}
	return f, err
}

// exit closes all files, as the end of a process does. Windows cannot replace a file that is open.
func (d *realDisk) exit() {
	for _, f := range d.files {
		_ = f.Close()
	}
	d.files = nil
	if d.Dir != nil {
		_ = d.Dir.Close()
	}
}

func (*realDisk) PowerLoss(func(int) int) {}

func TestStorageOnRealFiles(t *testing.T) {
	if testing.Short() {
		t.Skip("thousands of files")
	}
	walks := 0
	storagetest.Run(t, func(t testing.TB) storagetest.Disk {
		// Each random walk takes a new disk and hundreds of system calls. TestStorage runs all of them in memory.
		if strings.HasSuffix(t.Name(), "/walks") {
			walks++
			if walks > 10 && !testsize.Full() {
				t.Skip("stopping after 10 walks; SEAWORTHY_FULL=1 runs the rest")
			}
		}
		d := &realDisk{t: t, path: filepath.Join(t.TempDir(), "data")}
		t.Cleanup(d.exit)
		return d
	})
}
