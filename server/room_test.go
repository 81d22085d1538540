package server

import (
	"io/fs"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/system"
	"github.com/seaworthy-raft/seaworthy/vfs"
)

// boundedDisk is a system whose directory root can hold a number of bytes.
type boundedDisk struct {
	steadySystem
	root     string
	capacity *atomic.Int64
}

// boundDisk puts replica 1 on a boundedDisk.
func (l *lab) boundDisk(capacity int64) boundedDisk {
	d := boundedDisk{root: l.dirOf(1), capacity: new(atomic.Int64)}
	d.capacity.Store(capacity)
	l.t.Cleanup(system.Mount(d.root, d))
	return d
}

func (d boundedDisk) DiskFree(string) int64 {
	free := d.capacity.Load()
	_ = filepath.WalkDir(d.root, func(_ string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return nil
		}
		if info, err := e.Info(); err == nil {
			free -= info.Size()
		}
		return nil
	})
	return max(free, 0)
}

func (d boundedDisk) OpenLog(path string) (system.LogDir, error) {
	dir, err := d.steadySystem.OpenLog(path)
	return boundedDir{dir, d}, err
}

type boundedDir struct {
	system.LogDir
	disk boundedDisk
}

func (d boundedDir) Create(name string) (vfs.File, error) {
	f, err := d.LogDir.Create(name)
	if err != nil {
		return nil, err
	}
	return boundedFile{f, d.disk, strings.HasPrefix(name, "snapshot-")}, nil
}

type boundedFile struct {
	vfs.File
	disk  boundedDisk
	grows bool
}

func (f boundedFile) Fill(size int64) error {
	if size > f.disk.DiskFree("") {
		return vfs.ErrFull
	}
	return f.File.Fill(size)
}

func (f boundedFile) WriteAt(p []byte, off int64) (int, error) {
	if f.grows && int64(len(p)) > f.disk.DiskFree("") {
		return 0, vfs.ErrFull
	}
	return f.File.WriteAt(p, off)
}

// startSaved starts a sole voter, and takes the snapshot that tells it the size of its state.
func (l *lab) startSaved(m *hooked) *Server {
	s := l.start(1, foundedBy(1), scaledDown, running(m))
	l.write(s, 1)
	_, err := s.Snapshot(l.t.Context())
	l.must(err)
	return s
}

// The disk always has room for two copies of the state and the usual log.
func TestRecycledSegmentsMakeRoomForAGrowingState(t *testing.T) {
	inLab(t, func(l *lab) {
		l.boundDisk(11 << 20)
		m := &hooked{}
		m.save = func() { m.padding = min(2<<20+int(m.count.Load())*12<<10, 4700<<10) }
		s := l.startSaved(m)
		for range 320 {
			l.write(s, 36<<10)
			time.Sleep(10 * time.Millisecond)
		}
		if n := s.measures.SnapshotsFailed.Load(); n > 0 {
			t.Errorf("%d snapshots have failed", n)
		}
	})
}

func TestRecycledSegmentsMakeRoomWithoutWrites(t *testing.T) {
	inLab(t, func(l *lab) {
		const state = 2 << 20
		disk := l.boundDisk(64 << 20)
		s := l.startSaved(&hooked{padding: state})
		for range 125 {
			l.write(s, 36<<10)
			time.Sleep(10 * time.Millisecond)
		}

		disk.capacity.Store(2*state + 3<<19) // another program takes the rest
		l.await("a snapshot", time.Minute, func() bool {
			time.Sleep(10 * time.Second)
			_, err := s.Snapshot(l.t.Context())
			return err == nil
		})
	})
}

// A full disk reports the same free space as a system that cannot measure it.
func TestDiskWithoutAFreeByteLacksRoom(t *testing.T) {
	inLab(t, func(l *lab) {
		disk := l.boundDisk(64 << 20)
		s := l.startSaved(&hooked{padding: 2 << 20})
		lacksRoom := func() bool {
			l.write(s, 36<<10) // enough for a measurement
			return s.disk.room.lacks(0, 1<<20)
		}
		if lacksRoom() {
			t.Fatal("an empty disk lacks room")
		}

		disk.capacity.Store(0) // another program takes the rest
		if !lacksRoom() {
			t.Error("a full disk has room")
		}
	})
}

func TestLogLeavesRoomForASlowSnapshot(t *testing.T) {
	inLab(t, func(l *lab) {
		const state = 4 << 20
		l.boundDisk(2*state + 3<<20)
		var slow atomic.Bool
		s := l.startSaved(&hooked{padding: state, save: func() {
			if slow.Swap(false) {
				time.Sleep(time.Minute)
			}
		}})

		slow.Store(true)
		for err := error(nil); err == nil; time.Sleep(10 * time.Millisecond) {
			_, err = s.Submit(l.within(5*time.Second), noise(64<<10))
		}
		time.Sleep(3 * time.Minute)
		l.write(s, 64<<10)
	})
}

func TestSnapshotsOnAnotherDiskNeedNoRoomBesideTheLog(t *testing.T) {
	inLab(t, func(l *lab) {
		const state = 4 << 20
		snapshots := filepath.Join(l.dir, "snapshots")
		t.Cleanup(system.Mount(l.dirOf(1), smallDisk{free: state - 1}))
		t.Cleanup(system.Mount(snapshots, smallDisk{free: 1 << 30}))
		if n := l.snapshotsFor(state, 128<<10, func(c *Config) { c.SnapshotDir = snapshots }); n > 7 {
			t.Errorf("%d snapshots, want one for each 2 MiB of log", n)
		}
	})
}
