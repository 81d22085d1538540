package server

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/internal/host/system"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/vfs"
)

// boundedDisk is a system whose directory root can hold a number of bytes.
type boundedDisk struct {
	steadySystem
	root     string
	capacity *atomic.Int64
	hidden   *atomic.Bool // DiskFree does not show the bound
}

// boundDisk puts replica 1 on a boundedDisk.
func (l *lab) boundDisk(capacity int64) boundedDisk { return l.boundVolume(l.dirOf(1), capacity) }

func (l *lab) boundVolume(root string, capacity int64) boundedDisk {
	d := boundedDisk{root: root, capacity: new(atomic.Int64), hidden: new(atomic.Bool)}
	d.capacity.Store(capacity)
	l.t.Cleanup(system.Mount(d.root, d))
	return d
}

func (d boundedDisk) DiskFree(string) int64 {
	if d.hidden.Load() {
		return 1 << 40
	}
	return d.free()
}

func (d boundedDisk) free() int64 {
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
	return max(free, 1)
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
	if size > f.disk.free() {
		return vfs.ErrFull
	}
	return f.File.Fill(size)
}

func (f boundedFile) WriteAt(p []byte, off int64) (int, error) {
	if f.grows && int64(len(p)) > f.disk.free() {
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
	testsize.Slow(t)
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

func TestFullDiskIsReportedBeforeAWriteFails(t *testing.T) {
	inLab(t, func(l *lab) {
		disk := l.boundDisk(64 << 20)
		s := l.start(1, foundedBy(1), running(&hooked{}), defaultSegments)
		for _, capacity := range []int64{64 << 20, 0, 64 << 20} { // another program takes the rest, and returns it
			disk.capacity.Store(capacity)
			time.Sleep(2 * measurePeriod)
			l.write(s, 1)
			if full := l.statusOf(s).Disk.Full; full != (capacity == 0) {
				t.Errorf("with a capacity of %d bytes, the disk is full: %t", capacity, full)
			}
		}
	})
}

// A quota is invisible to statfs.
func TestFailedPreallocationIsReported(t *testing.T) {
	inLab(t, func(l *lab) {
		disk := l.boundDisk(64 << 20)
		disk.hidden.Store(true)
		s := l.startSaved(&hooked{})
		disk.capacity.Store(0)
		l.write(s, 48<<10)
		l.write(s, 1)
		l.await("the report", time.Minute, func() bool { return l.statusOf(s).Disk.Full })

		disk.capacity.Store(64 << 20)
		l.await("its end", time.Minute, func() bool { return !l.statusOf(s).Disk.Full })
	})
}

// Each small write takes two blocks, so the files grow much faster than the entries.
func TestLogOnAVolumeOfItsOwnLeavesSpaceForASnapshot(t *testing.T) {
	testsize.Slow(t)
	for _, command := range []int{1, 32 << 10} {
		inLab(t, func(l *lab) {
			const state = 1 << 20
			l.boundVolume(filepath.Join(l.dirOf(1), "log"), 2*state+1<<20)
			s := l.startSaved(&hooked{padding: state, save: func() { time.Sleep(time.Second) }})
			for range 4 * state / max(command, 8<<10) {
				l.write(s, command)
			}
			if n := s.measures.SnapshotsFailed.Load(); n > 0 {
				t.Errorf("%d snapshots have failed", n)
			}
		})
	}
}

func TestBacklogYieldsToABackup(t *testing.T) {
	inLab(t, func(l *lab) {
		const state = 1 << 20
		var disks [3]tallyDisk
		large := func(c *Config) { c.Machine = &largeTally{tallyMachine{disk: &disks[c.ID]}, state} }
		disk := l.boundDisk(64 << 20)
		leader := l.start(1, foundedBy(1), scaledDown, large)
		l.count(leader, 100)

		dir := &scarceDir{prefix: "snapshot-"}
		dir.failure.Store(&vfs.ErrFull)
		l.start(2, joining, scaledDown, large, l.on(dir))
		l.must(l.reconfigure(leader, op(confchange.AddLearner, 2, "2")))
		time.Sleep(time.Second)
		for range 100 {
			l.write(leader, 25<<10)
			time.Sleep(10 * time.Millisecond)
		}

		disk.capacity.Add(state*3/4 - disk.DiskFree("")) // another program takes the rest
		time.Sleep(2 * measurePeriod)
		_, err := leader.Backup(l.within(time.Minute), io.Discard)
		l.must(err)
	})
}

// The disk holds two snapshots and six segments, so a third one must go.
func TestSlowReaderOfASnapshotStopsNoWrite(t *testing.T) {
	testsize.Slow(t)
	const state = 1 << 20
	overwrite := func(l *lab, s *Server) {
		for range 3 * state / (16 << 10) {
			l.write(s, 16<<10)
			time.Sleep(10 * time.Millisecond)
		}
	}

	t.Run("a follower", func(t *testing.T) {
		inLab(t, func(l *lab) {
			l.boundDisk(2*state + 7*128<<10)
			s := l.startSaved(&hooked{padding: state})
			overwrite(l, s)
			dir := &scarceDir{prefix: "snapshot-"}
			dir.failure.Store(&vfs.ErrFull)
			l.add(s, confchange.AddLearner, scaledDown, l.on(dir))
			overwrite(l, s)
		})
	})

	t.Run("a backup", func(t *testing.T) {
		inLab(t, func(l *lab) {
			l.boundDisk(2*state + 7*128<<10)
			s := l.startSaved(&hooked{padding: state})
			r, w := io.Pipe()
			go func() {
				_, err := s.Backup(l.t.Context(), w)
				w.CloseWithError(err)
			}()
			time.Sleep(time.Second)

			// The disk of this test does not count removed files, so another program takes the space of the open one.
			l.write(s, 1)
			_, err := s.Snapshot(l.t.Context())
			l.must(err)
			t.Cleanup(system.Mount(l.dirOf(1), smallDisk{free: state}))
			time.Sleep(2 * measurePeriod)
			overwrite(l, s)

			_, err = io.Copy(io.Discard, r)
			if !errors.Is(err, errSnapshotGivenUp) {
				t.Errorf("the backup ends with %v", err)
			}
		})
	})
}

// Until a save is complete, the latest snapshot stays on the disk anyway.
func TestSaveOnATightDiskSparesTheTransferOfTheLatestSnapshot(t *testing.T) {
	inLab(t, func(l *lab) {
		const state = 1 << 20
		disk := l.boundDisk(64 << 20)
		hang, release := blocker()
		defer release()
		var hangs atomic.Bool
		m := &hooked{padding: state, save: func() {
			if hangs.Load() {
				hang()
			}
		}}
		var log logBuffer
		s := l.start(1, foundedBy(1), scaledDown, running(m), log.install, narrowTo("4", state/10, new(atomic.Int64)))
		for range 3 * state / (16 << 10) {
			l.write(s, 16<<10)
			time.Sleep(10 * time.Millisecond)
		}
		_, err := s.Snapshot(l.within(time.Minute))
		l.must(err)

		hangs.Store(true)
		member := l.add(s, confchange.AddLearner, scaledDown)
		// The next snapshot fits beside a log of one or two segments, but the disk space does not suffice for two more.
		disk.capacity.Store(2*state + 3*128<<10)
		time.Sleep(2 * measurePeriod)
		l.write(s, 1)
		if member.restores.Load() > 0 {
			t.Error("the transfer has ended before the save")
		}
		ctx := l.within(time.Hour)
		saved := make(chan error, 1)
		go func() {
			_, err := s.Snapshot(ctx)
			saved <- err
		}()
		l.await("the transfer", time.Minute, func() bool { return member.restores.Load() > 0 })
		if log.has("that follower starts again") {
			t.Error("the transfer was given up")
		}

		release()
		l.must(<-saved)
	})
}

// stuckVolume is a system on which statfs hangs.
type stuckVolume struct {
	steadySystem
	hang func()
}

func (v stuckVolume) DiskFree(string) int64 {
	v.hang()
	return 1 << 30
}

func TestHungMeasurementDelaysNoWrite(t *testing.T) {
	inLab(t, func(l *lab) {
		hang, release := blocker()
		defer release()
		t.Cleanup(system.Mount(l.dirOf(1), stuckVolume{hang: hang}))
		s := l.startSaved(&hooked{})
		for range 60 {
			l.write(s, 32<<10)
			time.Sleep(10 * time.Millisecond)
		}
		if files := l.glob("1/log/snapshot-*"); len(files) > 2 {
			t.Errorf("obsolete snapshots collect: %v", files)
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
		// The order of goroutines decides whether one or two writes count as in flight. Two of this size share a segment.
		if n := l.snapshotsFor(state, 48<<10, func(c *Config) { c.SnapshotDir = snapshots }); n > 14 {
			t.Errorf("%d snapshots, want one for each quarter of the log's space, less the segment in flight", n)
		}
	})
}

// A distant follower gets a whole burst before it learns of any commit.
func TestBurstDoesNotFillTheDiskOfAFollower(t *testing.T) {
	testsize.Slow(t)
	inLab(t, func(l *lab) {
		l.boundDisk(7 * 128 << 10)
		network := newWAN(100 * time.Millisecond)
		for id := core.ReplicaID(1); id <= 3; id++ {
			l.start(id, scaledDown, padded(1), network.connect, func(c *Config) {
				c.Limits.UnappliedBytes = 2 << 20
				c.Limits.MessageBytes = 16 << 10
			})
		}
		time.Sleep(5 * time.Second)
		leader := l.servers[2]
		_, err := leader.SubmitTransfer(l.within(time.Minute), 2)
		l.must(err)

		for range 3 {
			_, err := l.servers[1].Snapshot(l.within(time.Minute)) // so that it has nothing to compact
			l.must(err)

			var writes sync.WaitGroup
			for range 70 {
				writes.Go(func() { _, _ = leader.Submit(l.within(time.Minute), noise(16<<10)) }) // it may be refused
			}
			writes.Wait()
			time.Sleep(10 * time.Second) // for the follower to catch up
		}
		l.must(l.servers[1].Barrier(l.within(time.Minute)))
	})
}

// A replica applies entries before they are durable in its own log, so a power loss can leave its state ahead. It can take no
// snapshot until its log has caught up, however full that is.
func TestFollowerWithAFullLogCatchesUpWithItsState(t *testing.T) {
	for _, stored := range []int{5, 9, 10, 11} {
		t.Run(fmt.Sprint(stored, " writes in its log"), func(t *testing.T) {
			inLab(t, func(l *lab) {
				l.boundDisk(6*128<<10 + 16<<10)
				var disks [4]tallyDisk
				open := func(c *Config) { disks[c.ID].open(c) }
				l.startThree(scaledDown, open)
				leader := l.servers[2]
				_, err := leader.SubmitTransfer(l.within(time.Minute), 2)
				l.must(err)
				_, err = leader.Snapshot(l.within(time.Minute))
				l.must(err)
				l.count(leader, stored)
				time.Sleep(time.Second)

				l.stop(1)
				for range 30 {
					l.write(leader, 8<<10)
				}
				l.stop(3)
				disks[1].committed = disks[3].committed

				follower := l.start(1, scaledDown, open)
				l.await("the follower's log", time.Minute, func() bool { return follower.Barrier(l.within(time.Second)) == nil })
				l.write(follower, 1)
			})
		})
	}
}
