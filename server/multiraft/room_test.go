package multiraft

import (
	"bytes"
	"io"
	"io/fs"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/host/system"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/hardware"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/vfs"
)

// boundedDisk is a system on which snapshots fail if the directory root would exceed a number of bytes.
type boundedDisk struct {
	system.OS
	root     string
	capacity *atomic.Int64
}

func (boundedDisk) ClockOffset() time.Duration { return 0 }
func (boundedDisk) SegmentBytes() int64        { return 64 << 10 }

func (d boundedDisk) used() (bytes int64) {
	_ = filepath.WalkDir(d.root, func(_ string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return nil
		}
		if info, err := e.Info(); err == nil {
			bytes += info.Size()
		}
		return nil
	})
	return bytes
}

func (d boundedDisk) DiskFree(string) int64 { return max(d.capacity.Load()-d.used(), 1) }

func (d boundedDisk) OpenLog(path string) (system.LogDir, error) {
	dir, err := d.OS.OpenLog(path)
	return boundedDir{dir, d}, err
}

type boundedDir struct {
	system.LogDir
	disk boundedDisk
}

func (d boundedDir) Create(name string) (vfs.File, error) {
	f, err := d.LogDir.Create(name)
	if err != nil || !strings.HasPrefix(name, "snapshot-") {
		return f, err
	}
	return boundedFile{f, d.disk}, nil
}

type boundedFile struct {
	vfs.File
	disk boundedDisk
}

func (f boundedFile) WriteAt(p []byte, off int64) (int, error) {
	if int64(len(p)) > f.disk.DiskFree("") {
		return 0, vfs.ErrFull
	}
	return f.File.WriteAt(p, off)
}

// bulky is a counter whose snapshots have a size, and cannot be compressed.
type bulky struct {
	*counter
	size *atomic.Int64
}

func (b bulky) Snapshot() io.WriterTo {
	data := make([]byte, b.size.Load())
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	return bytes.NewReader(append(b.Query(nil, nil), data...))
}

// startBounded restarts a node on an empty boundedDisk. Its groups have small limits, and states of the given sizes.
func (n *node) startBounded(size func(group string) *atomic.Int64) boundedDisk {
	n.stop()
	n.w.configure = func(_ *node, group string, c *server.Config) error {
		c.Machine = bulky{c.Machine.(*counter), size(group)}
		c.SnapshotBytes, c.LogMemoryBytes = 256<<10, 1<<20
		c.Limits = core.DefaultLimits()
		c.Limits.UnappliedBytes, c.Limits.TrailingBytes = 128<<10, 0
		c.Limits.EntryBytes = 64 << 10
		return nil
	}

	n.dir = n.w.TempDir()
	disk := boundedDisk{root: n.dir, capacity: new(atomic.Int64)}
	disk.capacity.Store(1 << 30)
	config := n.boot()
	n.unmount = system.Mount(n.dir, disk)
	h, err := Start(config)
	n.w.must(err)
	n.Host = h
	return disk
}

// Groups take space for a large log while there is room, and then become idle. Another group needs that space later.
func TestIdleGroupsGiveTheirRoomBack(t *testing.T) {
	testsize.Slow(t)
	const commandBytes = 48 << 10
	for name, c := range map[string]struct {
		idle      int
		idleState int64
		states    []int64 // of the growing group
		free      int64   // when it begins
	}{
		"while their own snapshots fit": {2, 2 << 20, []int64{1 << 20, 2 << 20, 3 << 20, 3 << 20}, 5 << 20},
		"for a much larger group":       {4, 1 << 20, []int64{6 << 20, 6 << 20}, 11 << 20},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, 1, func(w *world) {
				n := w.nodes[0]
				var idleState, growingState atomic.Int64
				idleState.Store(c.idleState)
				disk := n.startBounded(func(group string) *atomic.Int64 {
					if group == "g0-00" {
						return &growingState
					}
					return &idleState
				})

				groups := w.create(1+c.idle, 0)
				for _, group := range groups[1:] {
					s := w.replica(n, group)
					_, err := s.Snapshot(w.ctx())
					w.must(err)
					for range c.idleState/commandBytes - 1 {
						_, err := s.Submit(w.ctx(), make([]byte, commandBytes))
						w.must(err)
					}
				}

				disk.capacity.Store(disk.used() + c.free)
				for _, state := range c.states {
					growingState.Store(state)
					w.add(n, groups[0])
					w.await("the growing group saves a snapshot", func() bool {
						time.Sleep(5 * time.Second)
						_, err := w.replica(n, groups[0]).Snapshot(w.ctx())
						return err == nil
					})
				}
			})
		})
	}
}

// On a copy-on-write file system, even the journal's preallocated space can run out.
func TestCloseForgetsADiskThatWasFull(t *testing.T) {
	simulate(t, 1, func(w *world) {
		n := w.nodes[0]
		groups := w.create(2, 0)
		for _, group := range groups {
			w.counts(n, group, 1)
		}

		free := n.disk.Begin(hardware.FullCopyOnWrite)
		time.AfterFunc(time.Second/10, free)
		for _, group := range groups {
			w.add(n, group)
		}
		if !n.journal.Status().Bypassed {
			w.Fatal("the journal has not noticed the full disk")
		}

		w.must(n.Close())
		n.stop()
		n.start()
		for _, group := range groups {
			w.counts(n, group, 2)
		}
	})
}
