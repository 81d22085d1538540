package server

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/internal/host/system"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/vfs"
)

// scaledDown divides the default limits by 128.
func scaledDown(c *Config) {
	c.SnapshotBytes, c.LogMemoryBytes, c.SegmentBytes = 512<<10, 1280<<10, 128<<10
	c.Limits = core.DefaultLimits()
	c.Limits.UnappliedBytes, c.Limits.TrailingBytes = 512<<10, 8<<10
	c.Limits.ChunkBytes, c.Limits.EntryBytes = 32<<10, 256<<10
}

// joinCase describes how replica 4 joins a sole voter. Rates are in bytes per second.
type joinCase struct {
	state, link, writes int
	restore             time.Duration
	limits              func(*Config)
}

// begin starts the writes, and adds the member. It returns the leader and the member's state machine.
func (j joinCase) begin(l *lab) (leader *Server, member *hooked, stop func() time.Duration) {
	leader = l.start(1, foundedBy(1), padded(j.state), j.limits, narrowTo("4", j.link, new(atomic.Int64)))
	for range 10 {
		l.write(leader, 128<<10)
	}
	_, err := leader.Snapshot(l.t.Context())
	l.must(err)

	command := min(j.writes/4, 512<<10)
	stop = l.writeSteadily(leader, command, time.Second*time.Duration(command)/time.Duration(j.writes))
	member = &hooked{padding: j.state, restore: func() { time.Sleep(j.restore) }}
	l.start(4, foundedBy(), running(member), j.limits)
	op := core.Operation{Kind: confchange.AddLearner, ID: 4, Address: "4"}
	l.must(leader.Change(l.within(time.Minute), core.Change{Operations: []core.Operation{op}}))
	return leader, member, stop
}

func (l *lab) statusOf(s *Server) Status {
	st, err := s.Status(l.t.Context())
	l.must(err)
	return st
}

// Much more is written during the transfer than the log's memory holds.
func TestMemberJoinsUnderWritesWithOneSnapshot(t *testing.T) {
	cases := map[string]joinCase{
		"slow link":    {state: testsize.Pick(4, 16) << 20, link: testsize.Pick(256, 1024) << 10, writes: 100 << 10, limits: scaledDown},
		"slow restore": {state: 4 << 20, link: 1 << 20, writes: 100 << 10, restore: 20 * time.Second, limits: scaledDown},
	}
	if testsize.Full() {
		cases["defaults"] = joinCase{state: 384 << 20, link: 25e6, writes: 10 << 20, limits: func(*Config) {}}
	}
	for name, j := range cases {
		t.Run(name, func(t *testing.T) {
			inLab(t, func(l *lab) {
				leader, member, stop := j.begin(l)
				l.await("the join", 45*time.Second, func() bool {
					if bytes := l.logInMemory(leader); bytes > leader.Tuning().LogMemoryBytes/2 {
						t.Fatalf("the leader has %d bytes of log in memory", bytes)
					}
					return member.count.Load() >= hookedOf(leader).count.Load()-2
				})
				if slowest := stop(); member.restores.Load() != 1 || slowest > 100*time.Millisecond {
					t.Errorf("%d snapshots were restored, and the slowest write took %v", member.restores.Load(), slowest)
				}
			})
		})
	}
}

// The writes outrun the leader's backlog many times during the first restore, and each time a newer snapshot is offered.
func TestObsoleteSnapshotsDoNotQueueUpBehindARestore(t *testing.T) {
	inLab(t, func(l *lab) {
		small := func(c *Config) {
			scaledDown(c)
			c.SnapshotBytes = 128 << 10
			c.Limits.UnappliedBytes = 256 << 10
		}
		j := joinCase{state: 1 << 10, link: 16 << 20, writes: 400 << 10, restore: time.Minute, limits: small}
		leader, member, stop := j.begin(l)
		time.Sleep(40 * time.Second)
		stop()

		l.await("the join", time.Hour, func() bool { return member.count.Load() == hookedOf(leader).count.Load() })
		// Two were received, one more had been begun, and the last is the leader's latest.
		if restores := member.restores.Load(); restores > 4 {
			t.Errorf("%d snapshots were restored", restores)
		}
	})
}

// largeTally is a tallyMachine whose snapshots have padding bytes of noise.
type largeTally struct {
	tallyMachine
	padding int
}

func (m *largeTally) Snapshot() io.WriterTo {
	m.disk.snapshots.Add(1)
	return bytes.NewBuffer(append(m.Query(nil, nil), noise(m.padding)...))
}

// A marker is due several times during each transfer, and the first member occupies the place of the older snapshot.
func TestSecondMemberJoinsAPersistentMachineWithOneSnapshot(t *testing.T) {
	testsize.Slow(t)
	for name, failure := range map[string]*error{"the first joins too": nil, "the first has a full disk": &vfs.ErrFull} {
		t.Run(name, func(t *testing.T) {
			inLab(t, func(l *lab) {
				var disks [4]tallyDisk
				large := func(c *Config) { c.Machine = &largeTally{tallyMachine{disk: &disks[c.ID]}, 4 << 20} }
				leader := l.start(1, foundedBy(1), scaledDown, large, narrowTo("", 256<<10, new(atomic.Int64)))
				l.count(leader, 100)
				stop := l.writeSteadily(leader, 25<<10, time.Second/4)
				defer stop()

				dir := &scarceDir{prefix: "snapshot-"}
				dir.failure.Store(failure)
				l.start(2, joining, scaledDown, large, l.on(dir))
				l.must(l.reconfigure(leader, op(confchange.AddLearner, 2, "2")))
				time.Sleep(6 * time.Second)
				l.start(3, joining, scaledDown, large)
				l.must(l.reconfigure(leader, op(confchange.AddLearner, 3, "3")))

				l.await("the join", time.Minute, func() bool { return disks[3].applies.Load() > 0 })
				if saved := disks[1].snapshots.Load(); saved != 2 {
					t.Errorf("the leader has saved %d snapshots with data, want one for each member", saved)
				}
				l.await("a marker", 10*time.Second, func() bool { return new(l.latestSnapshot(leader)).IsMarker() })
			})
		})
	}
}

func TestStatusShowsAMemberThatIsOutpaced(t *testing.T) {
	testsize.Slow(t)
	inLab(t, func(l *lab) {
		leader, member, stop := joinCase{state: 256 << 10, link: 64 << 10, writes: 100 << 10, limits: scaledDown}.begin(l)
		outpaced := func() bool { return l.statusOf(leader).Followers[0].Outpaced }
		l.await("the warning", time.Minute, outpaced)

		// Besides the backlog, there are two snapshots, the log, and the segments that it recycles.
		time.Sleep(time.Minute)
		usage, err := leader.DiskUsage()
		l.must(err)
		if most := int64(4+5) * 512 << 10; usage.UsedBytes > most {
			t.Errorf("the leader uses %d bytes of disk, want at most %d", usage.UsedBytes, most)
		}

		stop()
		l.await("catching up", 2*time.Minute, func() bool { return member.count.Load() == hookedOf(leader).count.Load() && !outpaced() })
	})
}

// smallDisk is a system whose disk has a fixed amount of free space.
type smallDisk struct {
	steadySystem
	free int64
}

func (d smallDisk) DiskFree(string) int64 { return d.free }

// snapshotsFor returns how many snapshots of a state are taken while three times its size is written.
func (l *lab) snapshotsFor(state, command int, changes ...func(*Config)) int64 {
	var saves atomic.Int64
	m := &hooked{padding: state, save: func() { saves.Add(1) }}
	s := l.start(1, append(changes, foundedBy(1), scaledDown, running(m))...)
	l.write(s, 1)
	_, err := s.Snapshot(l.t.Context())
	l.must(err)

	for range 3 * state / command {
		l.write(s, command)
		synctest.Wait() // otherwise the speed of the real disk decides how many writes overlap a save
	}
	time.Sleep(time.Second)
	return saves.Load() - 1
}

func TestSnapshotsAreInProportionToTheState(t *testing.T) {
	for _, c := range []struct{ state, command int }{{1 << 20, 5 << 10}, {1 << 20, 64 << 10}, {testsize.Pick(4, 16) << 20, 128 << 10}} {
		inLab(t, func(l *lab) {
			n := l.snapshotsFor(c.state, c.command)
			t.Logf("%+v: %.2f bytes of snapshot per byte written", c, float64(n)/3)
			if n < 2 || n > 4 {
				t.Errorf("%+v: %d snapshots, want about one byte for each that is written", c, n)
			}
		})
	}
}

func TestSmallDiskKeepsTheLogSmall(t *testing.T) {
	testsize.Slow(t)
	inLab(t, func(l *lab) {
		const state = 2 << 20
		t.Cleanup(system.Mount(l.dirOf(1), smallDisk{free: state - 1}))
		if n := l.snapshotsFor(state, 64<<10); n < 9 {
			t.Errorf("%d snapshots, want one for each 512 KiB of log", n)
		}
	})
}

func TestRestartLoadsOnlyAPartOfTheLog(t *testing.T) {
	inLab(t, func(l *lab) {
		s := l.start(1, foundedBy(1), scaledDown, padded(4<<20))
		l.write(s, 1)
		_, err := s.Snapshot(l.t.Context())
		l.must(err)
		for range 48 {
			l.write(s, 64<<10)
		}
		l.stop(1)

		hook, release := blocker()
		defer release()
		m := &hooked{padding: 4 << 20, apply: hook}
		s = l.start(1, foundedBy(1), scaledDown, running(m))
		if bytes, st := l.logInMemory(s), l.statusOf(s); bytes > 600<<10 || st.Snapshot.Index > 2 || st.First > 3 {
			t.Errorf("%d bytes are in memory; the log begins at %d, and the snapshot is %v", bytes, st.First, st.Snapshot)
		}
		release()
		l.await("the replay", time.Minute, func() bool { return m.count.Load() == 49 })
	})
}

func TestCorruptOldSegmentCostsASnapshot(t *testing.T) {
	inLab(t, func(l *lab) {
		logged := &logBuffer{}
		leader := l.start(1, foundedBy(1), scaledDown, padded(4<<20), narrowTo("4", 4<<20, new(atomic.Int64)), logged.install)
		l.write(leader, 1)
		_, err := leader.Snapshot(l.t.Context())
		l.must(err)
		for range 48 {
			l.write(leader, 32<<10)
		}
		segments, err := filepath.Glob(filepath.Join(l.dirOf(1), "log", "log-0*"))
		l.must(err)
		l.must(os.WriteFile(segments[2], bytes.Repeat([]byte("garbage!"), 16<<10), 0o600))

		member := l.add(leader, confchange.AddLearner, scaledDown)
		l.await("the fallback", time.Minute, func() bool { return l.statusOf(leader).Followers[0].State == "snapshot" })
		l.await("the join", time.Minute, func() bool { return member.count.Load() == 49 })
		if !logged.has("cannot read the entries that a follower needs") || !logged.has(filepath.Base(segments[2])) {
			t.Error("the leader's log does not name the corrupt segment")
		}

		// The new snapshot has also made the segment obsolete for the leader itself.
		l.stop(1)
		restarted := l.start(1, foundedBy(1), scaledDown, padded(0))
		l.write(restarted, 1)
		if n := hookedOf(restarted).count.Load(); n != 50 {
			t.Errorf("%d commands after a restart", n)
		}
	})
}

// slowSegments is a system on which reads from the log's segments call a hook.
type slowSegments struct {
	steadySystem
	read func()
}

func (s slowSegments) OpenLog(path string) (system.LogDir, error) {
	dir, err := s.steadySystem.OpenLog(path)
	return slowSegmentsDir{dir, s.read}, err
}

type slowSegmentsDir struct {
	system.LogDir
	read func()
}

func (d slowSegmentsDir) Open(name string) (vfs.File, error) {
	f, err := d.LogDir.Open(name)
	if err != nil || !strings.HasPrefix(name, "log-") {
		return f, err
	}
	return slowSegment{f, d.read}, nil
}

type slowSegment struct {
	vfs.File
	read func()
}

func (f slowSegment) ReadAt(p []byte, off int64) (int, error) {
	f.read()
	return f.File.ReadAt(p, off)
}

// The member gets the log from its first entry, and more of it than its memory holds before it can take a snapshot.
func TestHungFetchDelaysNoWrite(t *testing.T) {
	inLab(t, func(l *lab) {
		hang, release := blocker()
		defer release()
		var reads atomic.Int64
		t.Cleanup(system.Mount(l.dirOf(1), slowSegments{read: func() { reads.Add(1); hang() }}))
		leader := l.startSaved(&hooked{padding: 4 << 20})
		for range 48 {
			l.write(leader, 32<<10)
		}

		member := l.add(leader, confchange.AddLearner, scaledDown)
		l.await("the fetch", time.Minute, func() bool { return reads.Load() > 0 })
		begin := time.Now()
		l.write(leader, 1)
		if took := time.Since(begin); took > 0 {
			t.Errorf("a write has waited for %v", took)
		}

		release()
		l.await("the join", time.Minute, func() bool { return member.count.Load() == 50 })
	})
}

// The log holds several pages of entries, and a configuration that only the first of them has.
func TestOfflineCommandsReadTheLogInPages(t *testing.T) {
	const commands, command = 40, 256<<10 - 1<<10
	inLab(t, func(l *lab) {
		s := l.start(1, foundedBy(1), padded(0))
		l.must(l.reconfigure(s, op(confchange.AddLearner, 2, "2")))
		for range commands {
			l.write(s, command)
		}
		l.stop(1)

		offline := Offline{Dir: l.dirOf(1)}
		for name, read := range map[string]func(func(Contents) error) error{"Scan": offline.Scan, "Inspect": offline.Inspect} {
			bytes := 0
			l.must(read(func(c Contents) error {
				if (c.Entries == nil) != (name == "Scan") {
					t.Errorf("%s has loaded %d entries", name, len(c.Entries))
				}
				for e, err := range c.All() {
					l.must(err)
					if e.Kind == core.EntryCommand {
						bytes += len(e.Data)
					}
				}
				return nil
			}))
			if bytes != commands*command {
				t.Errorf("%s finds %d bytes of commands", name, bytes)
			}
		}

		_, err := offline.Rescue([]core.ReplicaID{1, 2})
		l.must(err)
		m := &hooked{}
		l.start(1, foundedBy(1), running(m))
		if n := m.count.Load(); n != commands {
			t.Errorf("the recovery has applied %d commands", n)
		}
	})
}
