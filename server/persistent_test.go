package server

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/server/internal/datadir"
	"github.com/seaworthy-raft/seaworthy/vfs/osfs"
	"github.com/seaworthy-raft/seaworthy/wal"
)

// tally is the state of a tallyMachine: it counts commands.
type tally struct{ Index, Term, Count, Forks uint64 }

// tallyDisk outlives the state machines on it, and counts what they are asked to do.
type tallyDisk struct {
	committed, synced            tally
	applies, snapshots, restores atomic.Int64
	syncErr                      error
}

// tallyMachine is a replica.Persistent, or keeps its state in memory if it has no disk.
type tallyMachine struct {
	tally
	disk     *tallyDisk
	inMemory bool
}

func (d *tallyDisk) open(c *Config) { c.Machine = &tallyMachine{tally: d.committed, disk: d} }
func (d *tallyDisk) losePower()     { d.committed = d.synced }

func tallyInMemory(c *Config) { c.Machine = &tallyMachine{disk: new(tallyDisk), inMemory: true} }

func (m *tallyMachine) Apply(_, _ uint64, _, reply []byte) []byte {
	m.disk.applies.Add(1)
	m.Count++
	return m.Query(nil, reply)
}

func (m *tallyMachine) Query(_, reply []byte) []byte {
	return binary.BigEndian.AppendUint64(reply, m.Count)
}
func (m *tallyMachine) Digest() uint64   { return m.Count }
func (m *tallyMachine) Fork(_, _ uint64) { m.Forks++ }

func (m *tallyMachine) Snapshot() io.WriterTo {
	m.disk.snapshots.Add(1)
	return bytes.NewBuffer(m.Query(nil, nil))
}

func (m *tallyMachine) Restore(r io.Reader) error {
	m.disk.restores.Add(1)
	return binary.Read(r, binary.BigEndian, &m.Count)
}

func (m *tallyMachine) Applied() (index, term uint64, ok bool) { return m.Index, m.Term, !m.inMemory }

func (m *tallyMachine) Commit(index, term uint64) error {
	m.Index, m.Term = index, term
	m.disk.committed = m.tally
	return nil
}

func (m *tallyMachine) Sync() error {
	if m.disk.syncErr == nil {
		m.disk.synced = m.disk.committed
	}
	return m.disk.syncErr
}

// compactsEarly makes the log compact after a few commands of count.
func compactsEarly(c *Config) {
	c.SnapshotBytes, c.SegmentBytes, c.Limits = 64<<10, 128<<10, core.DefaultLimits()
	c.Limits.TrailingBytes = 0
}

// count applies n commands, and returns the count after the last.
func (l *lab) count(s *Server, n int) (count uint64) {
	l.t.Helper()
	for range n {
		r, err := s.Submit(l.within(time.Minute), make([]byte, 8<<10))
		l.must(err)
		count = binary.BigEndian.Uint64(r.Reply)
	}
	time.Sleep(time.Second)
	return count
}

// wantCount checks the state of a replica once it has caught up.
func (l *lab) wantCount(s *Server, want uint64) {
	l.t.Helper()
	time.Sleep(3 * time.Second)
	r, err := s.Read(l.within(time.Minute), nil, Linearizable)
	l.must(err)
	if got := binary.BigEndian.Uint64(r.Reply); got != want {
		l.t.Fatalf("replica %d counts %d commands, want %d", s.config.ID, got, want)
	}
}

func (l *lab) latestSnapshot(s *Server) core.Snapshot {
	at, err := inspect(l.within(time.Minute), s, func(r *replica.Replica) core.Snapshot { return r.Core().Snapshot() })
	l.must(err)
	return at
}

// startTallies starts three persistent replicas. The disks are indexed by ID.
func (l *lab) startTallies() (leader, follower *Server, disks *[4]tallyDisk) {
	disks = new([4]tallyDisk)
	leader, follower = l.startThree(compactsEarly, func(c *Config) { disks[c.ID].open(c) })
	return leader, follower, disks
}

// slowSync is a tallyMachine whose markers take a second.
type slowSync struct{ *tallyMachine }

func (m slowSync) Sync() error {
	time.Sleep(time.Second)
	return m.tallyMachine.Sync()
}

// restartWithEvictedLog restarts a persistent follower whose log records that its last entry is committed, and is much larger
// than what the start may load. It returns the index of that follower's latest marker.
func (l *lab) restartWithEvictedLog(storage func(*Config)) (leader, follower *Server, marker core.Index) {
	disks := new([4]tallyDisk)
	keepsNone := func(c *Config) {
		c.Limits = core.DefaultLimits()
		c.Limits.TrailingBytes = 0
	}
	leader, follower = l.startThree(storage, keepsNone, func(c *Config) { c.Machine = slowSync{&tallyMachine{disk: &disks[c.ID]}} })
	l.count(leader, 2)

	// This marker is published after the large entries, and so its compaction records that they are committed.
	marked := make(chan error)
	go func() {
		_, err := follower.Snapshot(l.within(time.Minute))
		marked <- err
	}()
	time.Sleep(time.Millisecond)
	for range 5 {
		l.write(leader, 500<<10)
	}
	l.must(<-marked)
	marker = l.latestSnapshot(follower).Index

	id := follower.config.ID
	l.stop(id)
	return leader, l.start(id, storage, disks[id].open, keepsNone, smallLog), marker
}

// evictingLog is an application's storage that loads none of the committed entries.
type evictingLog struct {
	*wal.Log
	files *osfs.Dir
}

func (l evictingLog) Close() error { return errors.Join(l.Log.Close(), l.files.Close()) }

func (l evictingLog) Open() (replica.Opened, error) {
	o, err := l.Log.Open()
	st := &o.State
	for st.Evicted != nil && len(st.Entries) > 0 && st.Entries[0].Index <= st.HardState.Commit {
		e := st.Entries[0]
		st.Evicted.Runs = append(st.Evicted.Runs, core.Run{Last: e.EntryID, Bytes: e.Bytes()})
		st.Base, st.BaseDigest, st.BaseTime = e.EntryID, e.Digest, e.Time
		st.Entries = st.Entries[1:]
	}
	return o, err
}

// A marker needs the last committed entry. If a start has not loaded that, only a further entry can lead to a marker.
func TestFullLogTakesTheEntryThatAMarkerNeeds(t *testing.T) {
	inLab(t, func(l *lab) {
		root := testsize.TempDir(l.t)
		leader, follower, before := l.restartWithEvictedLog(func(c *Config) {
			c.SegmentBytes = 0
			c.Storage = func(founding core.Configuration) (replica.Storage, error) {
				// The server saves snapshots while it writes the log, which a vfs.Mem does not allow.
				files, err := osfs.Open(filepath.Join(root, filepath.Base(c.Dir)))
				if err != nil {
					return nil, err
				}
				options := wal.Options{New: true, Founding: founding, SegmentBytes: 1 << 20, LoadBytes: 1, Lock: new(sync.Mutex)}
				return evictingLog{wal.New(files, options), files}, nil
			}
		})
		l.wantCount(follower, l.count(leader, 1))
		if l.latestSnapshot(follower).Index == before {
			t.Error("the follower has not compacted its log")
		}
	})
}

// A marker ends before the last applied entry, so a start must load that entry however large it is.
func TestSnapshotAfterARestartNeedsNoWrite(t *testing.T) {
	inLab(t, func(l *lab) {
		leader, follower, _ := l.restartWithEvictedLog(func(*Config) {})
		want := l.status(leader).Commit - 1
		if got, err := follower.Snapshot(l.within(time.Minute)); got != want || err != nil {
			t.Errorf("the snapshot ends at %d, want %d: %v", got, want, err)
		}
	})
}

func TestPersistentMachineResumes(t *testing.T) {
	inLab(t, func(l *lab) {
		var d tallyDisk
		start := func() *Server { return l.start(1, foundedBy(1), compactsEarly, d.open) }
		s := start()
		l.count(s, 30)
		_, err := s.Snapshot(l.within(time.Minute))
		l.must(err)
		l.count(s, 2)
		if at := l.latestSnapshot(s); !at.IsMarker() || uint64(at.Index) >= d.synced.Index {
			t.Fatalf("the latest snapshot is %+v, and the state machine has synced %+v", at, d.synced)
		}
		l.stop(1)
		d.losePower()
		l.wantCount(start(), 32)
		if n := d.applies.Load(); n != 34 {
			t.Errorf("%d calls to Apply, want 32 and the 2 that were not synced", n)
		}
		l.stop(1)
		l.wantCount(start(), 32)
		if d.applies.Load() != 34 || d.snapshots.Load() != 0 || d.restores.Load() != 0 {
			t.Errorf("%d calls to Apply, %d to Snapshot and %d to Restore; want 34, 0 and 0", d.applies.Load(),
				d.snapshots.Load(), d.restores.Load())
		}
	})
}

// The cluster is idle when the follower returns, so no new entry makes room for the snapshot.
func TestSnapshotDataIsMadeForAPeer(t *testing.T) {
	inLab(t, func(l *lab) {
		leader, follower, disks := l.startTallies()
		id, own := follower.config.ID, &disks[leader.config.ID]
		l.stop(id)
		time.Sleep(time.Second)
		l.count(leader, 30)
		_, err := leader.Snapshot(l.within(time.Minute))
		l.must(err)
		time.Sleep(time.Minute)
		if own.snapshots.Load() != 0 {
			t.Fatal("the leader has made a snapshot for a peer that is down")
		}
		follower = l.start(id, compactsEarly, disks[id].open)
		l.wantCount(follower, 30)
		if own.snapshots.Load() != 1 || disks[id].restores.Load() != 1 {
			t.Errorf("%d snapshots and %d restores, want one of each", own.snapshots.Load(), disks[id].restores.Load())
		}
		l.count(leader, 2)
		time.Sleep(10 * time.Second) // twice as long as the data is kept
		for _, s := range []*Server{leader, follower} {
			if at := l.latestSnapshot(s); !at.IsMarker() {
				t.Errorf("replica %d still keeps the data of snapshot %v", s.config.ID, at.EntryID)
			}
		}
	})
}

func TestPersistentMachineAheadOfItsLog(t *testing.T) {
	inLab(t, func(l *lab) {
		disks := new([4]tallyDisk)
		leader, follower := l.startThree(func(c *Config) { disks[c.ID].open(c) })
		id, old := follower.config.ID, filepath.Join(t.TempDir(), "old")
		l.count(leader, 30)
		_, err := follower.Snapshot(l.within(time.Minute))
		l.must(err)
		l.stop(id)
		// Only the state machine gets the next entries, as if the log had lost them before their sync.
		l.count(leader, 2)
		disks[id].committed = disks[leader.config.ID].committed
		l.must(os.CopyFS(old, os.DirFS(l.dirOf(id))))
		ahead := disks[id].committed
		l.count(leader, 1)
		l.wantCount(l.start(id, disks[id].open), 33)
		if d := &disks[id]; d.applies.Load() != 31 || d.restores.Load() != 0 {
			t.Errorf("%d calls to Apply and %d to Restore, want 31 and 0", d.applies.Load(), d.restores.Load())
		}

		l.stop(1, 2, 3)
		_, err = Rescue(old, nil)
		l.must(err)
		survivor := tallyDisk{committed: ahead}
		l.wantCount(l.start(id, survivor.open, func(c *Config) { c.Dir = old }), 32)
	})
}

func TestBackupAndRescueOfAPersistentMachine(t *testing.T) {
	inLab(t, func(l *lab) {
		leader, follower, disks := l.startTallies()
		id := follower.config.ID
		l.count(leader, 30)
		var backup bytes.Buffer
		_, err := follower.Backup(l.within(time.Minute), &backup)
		l.must(err)
		if n := disks[id].snapshots.Load(); n != 1 {
			t.Errorf("a backup has made %d snapshots", n)
		}
		l.count(leader, 20)
		l.stop(1, 2, 3)

		disks[id].losePower()
		_, err = Rescue(l.dirOf(id), nil)
		l.must(err)
		disks[id].syncErr = errors.New("interrupted")
		if _, err := Start(l.config(id, disks[id].open)); !errors.Is(err, disks[id].syncErr) {
			t.Fatalf("Start returns %v", err)
		}
		disks[id].syncErr = nil
		l.wantCount(l.start(id, disks[id].open), 50)
		if d := &disks[id]; d.committed.Forks != 1 || d.restores.Load() != 0 {
			t.Errorf("%d forks and %d restores, want 1 and 0", d.committed.Forks, d.restores.Load())
		}
		l.stop(id)

		// The files of the lost cluster's state machine must not leak into the restored one.
		_, err = Restore(l.dirOf(4), 2, founders(4)[0], &backup)
		l.must(err)
		l.wantCount(l.start(4, foundedBy(), disks[id].open, func(c *Config) { c.Cluster = 2 }), 30)
	})
}

func TestMismatchedStateMachineIsRefused(t *testing.T) {
	inLab(t, func(l *lab) {
		var d, empty tallyDisk
		l.count(l.start(1, foundedBy(1), compactsEarly, d.open), 30)
		l.stop(1)
		for _, machine := range []func(*Config){empty.open, tallyInMemory} {
			if why := stopsWith(t, l.config(1, foundedBy(1), machine)); !strings.Contains(why, datadir.StateLostAdvice) {
				t.Errorf("a state machine without its files: %s", why)
			}
		}
		if why := stopsWith(t, l.config(2, foundedBy(2), d.open)); !strings.Contains(why, "remove the state machine's files") {
			t.Errorf("a new directory with an old state machine: %s", why)
		}
		l.wantCount(l.start(1, foundedBy(1), d.open), 30)
	})
}

func TestDetach(t *testing.T) {
	inLab(t, func(l *lab) {
		var d tallyDisk
		l.count(l.start(1, foundedBy(1), compactsEarly, d.open), 30)
		l.stop(1)
		if err := Detach(l.dirOf(1), &tallyMachine{disk: new(tallyDisk)}); !errors.Is(err, ErrDirectory) {
			t.Errorf("Detach with an empty state machine returns %v", err)
		}
		d.losePower()
		l.must(Detach(l.dirOf(1), &tallyMachine{tally: d.committed, disk: &d}))
		l.wantCount(l.start(1, foundedBy(1), tallyInMemory), 30)
	})
}

func TestFailedSyncOfTheStateMachineKeepsTheLog(t *testing.T) {
	inLab(t, func(l *lab) {
		d := tallyDisk{syncErr: errors.New("no sync")}
		s := l.start(1, foundedBy(1), d.open)
		l.count(s, 3)
		if _, err := s.Snapshot(l.within(time.Minute)); err == nil {
			t.Fatal("Snapshot succeeds")
		}
		<-s.Done()
		if !errors.Is(s.Err(), d.syncErr) {
			t.Errorf("the replica stops with %v", s.Err())
		}
		l.stop(1)
		l.wantCount(l.start(1, foundedBy(1), new(tallyDisk).open), 3)
	})
}

func TestStaleReadBehindAFailedTaskIsRefused(t *testing.T) {
	inLab(t, func(l *lab) {
		d := tallyDisk{syncErr: errors.New("no sync")}
		s := l.start(1, foundedBy(1), d.open)
		l.count(s, 3)

		// While the state machine is busy, a sync that fails, a command and a read line up for it.
		ctx := l.within(time.Minute)
		var calls sync.WaitGroup
		defer calls.Wait()
		for _, call := range []func(){
			func() { _ = s.State(ctx, func(replica.StateMachine) { time.Sleep(200 * time.Millisecond) }) },
			func() { _, _ = s.Snapshot(ctx) },
			func() { _, _ = s.Propose(ctx, []byte("skipped")) },
		} {
			calls.Go(call)
			time.Sleep(20 * time.Millisecond)
		}

		if r, err := s.Read(ctx, nil, Stale); err == nil {
			t.Errorf("the read counts %d commands at index %d", binary.BigEndian.Uint64(r.Reply), r.Index)
		}
	})
}

func TestRetainedSnapshotsOfAPersistentMachineHaveData(t *testing.T) {
	inLab(t, func(l *lab) {
		var d tallyDisk
		l.count(l.start(1, foundedBy(1), compactsEarly, d.open, func(c *Config) { c.RetainSnapshots = 1 }), 30)
		names, _ := filepath.Glob(filepath.Join(l.dirOf(1), backupsName, "*.backup"))
		if len(names) != 1 {
			t.Fatalf("retained: %v", names)
		}
		data, err := os.ReadFile(names[0])
		l.must(err)
		if info, err := CheckBackup(bytes.NewReader(data)); err != nil || info.Bytes != 8 {
			t.Errorf("the backup: %+v, %v", info, err)
		}
	})
}

func TestRefetch(t *testing.T) {
	inLab(t, func(l *lab) {
		leader, follower, _ := l.startTallies()
		id := follower.config.ID
		l.count(leader, 30)
		l.stop(id)
		l.must(Refetch(l.dirOf(id)))
		follower = l.start(id, new(tallyDisk).open)
		l.wantCount(follower, 30)
		l.stop(leader.config.ID) // the follower must count for a quorum again
		if n := l.count(follower, 1); n != 31 {
			t.Errorf("the count is %d, want 31", n)
		}

		var d tallyDisk
		alone := func(c *Config) { c.Cluster, c.Founding = 2, founders(4) }
		l.count(l.start(4, alone, compactsEarly, d.open), 30)
		l.stop(4)
		if err := Refetch(l.dirOf(4)); !errors.Is(err, ErrDirectory) {
			t.Errorf("Refetch for the only voter returns %v", err)
		}
		l.wantCount(l.start(4, alone, d.open), 30)
	})
}
