package server

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/server/internal/datadir"
	"github.com/seaworthy-raft/seaworthy/vfs/osfs"
	"github.com/seaworthy-raft/seaworthy/wal"
)

// elsewhere is a storage of which the server knows only the interface.
type elsewhere struct {
	replica.Storage
	close func()
}

func (e elsewhere) Close() error {
	e.close()
	return nil
}

// storageIn keeps the log of each replica in a subdirectory of root. Its lock fails the next start unless it is closed.
func storageIn(root string) func(*Config) {
	return func(c *Config) {
		tallyInMemory(c)
		compactsEarly(c)
		dir := filepath.Join(root, filepath.Base(c.Dir))
		c.SegmentBytes, c.Storage = 0, func(founding core.Configuration) (replica.Storage, error) {
			files, err := osfs.Open(dir)
			if err != nil {
				return nil, err
			}
			log := wal.New(files, wal.Options{New: true, Founding: founding, SegmentBytes: 128 << 10, Lock: new(sync.Mutex)})
			return elsewhere{log, func() { _, _ = log.Close(), files.Close() }}, nil
		}
	}
}

func (l *lab) wantNoLog(id core.ReplicaID) {
	l.t.Helper()
	if files, err := os.ReadDir(filepath.Join(l.dirOf(id), "log")); err != nil || len(files) != 1 {
		l.t.Errorf("the data directory has the log files %v, want only the lock: %v", files, err)
	}
}

func TestOwnStorage(t *testing.T) {
	inLab(t, func(l *lab) {
		own := storageIn(t.TempDir())
		leader, follower := l.startThree(own)
		id := follower.config.ID
		l.stop(id)
		l.count(leader, 30)
		if at := l.latestSnapshot(leader); at.IsZero() {
			t.Error("the log is never compacted")
		}
		l.wantCount(l.start(id, own), 30)
		l.wantNoLog(id)
		var backup bytes.Buffer
		_, err := leader.Backup(l.within(time.Minute), &backup)
		l.must(err)
		l.count(leader, 1)
		l.stop(1, 2, 3)

		lost := storageIn(t.TempDir())
		for _, c := range []struct {
			config Config
			want   string
		}{
			{l.config(1), "set Config.Storage"},
			{l.config(2, lost), "has lost its log"},
			{l.config(3, own, func(c *Config) { c.Dir = t.TempDir() }), "each storage belongs to one"},
		} {
			if why := stopsWith(t, c.config); !strings.Contains(why, c.want) {
				t.Errorf("the replica stops with %q, want %q", why, c.want)
			}
		}
		if why := stopsWith(t, l.config(2, lost)); !strings.Contains(why, "has lost its log") {
			t.Errorf("the second start on an empty storage: %s", why)
		}

		_, err = Rescue(l.dirOf(id), nil)
		l.must(err)
		l.wantCount(l.start(id, own), 31)
		l.stop(id)
		_, err = Restore(l.dirOf(4), 2, founders(4)[0], &backup)
		l.must(err)
		l.wantCount(l.start(4, foundedBy(), own, func(c *Config) { c.Cluster = 2 }), 30)
		l.wantNoLog(4)
	})
}

// beforeWrites is a backup's destination that calls a function before each write.
type beforeWrites func()

func (f beforeWrites) Write(b []byte) (int, error) {
	f()
	return len(b), nil
}

// The data directory could never hold a log of this size, but it does not have to.
func TestOwnStorageIgnoresTheSpaceOfTheDataDirectory(t *testing.T) {
	inLab(t, func(l *lab) {
		s := l.start(1, foundedBy(1), storageIn(t.TempDir()), padded(64<<10), func(c *Config) { c.SnapshotBytes = 1 << 50 })
		l.write(s, 1)

		slow := beforeWrites(func() {
			for range 2 {
				l.write(s, 1)
				_, err := s.Snapshot(l.within(time.Minute))
				l.must(err)
			}
		})
		if _, err := s.Backup(l.within(time.Hour), slow); err != nil {
			t.Errorf("a backup that spans several snapshots has failed: %v", err)
		}
	})
}

// Peers must see the same replica afterwards: the same directory ID, and a higher boot number.
func TestLogMovesIntoOwnStorage(t *testing.T) {
	inLab(t, func(l *lab) {
		leader, follower := l.startThree(tallyInMemory, compactsEarly)
		id := follower.config.ID
		l.count(leader, 30)
		life, boot := follower.storage.Identity()
		l.stop(id)
		l.count(leader, 1)
		follower = l.start(id, storageIn(t.TempDir()))
		l.wantCount(follower, 31)
		l.wantNoLog(id)
		if now, later := follower.storage.Identity(); now != life || later <= boot {
			t.Errorf("directory %x, boot %d has become %x, boot %d", life, boot, now, later)
		}
	})
}

func TestSegmentBytes(t *testing.T) {
	inLab(t, func(l *lab) {
		s := l.start(1, foundedBy(1), tallyInMemory, func(c *Config) { c.SegmentBytes = 64 << 10 })
		l.count(s, 2)
		if usage, err := s.DiskUsage(); err != nil || usage.UsedBytes > 256<<10 {
			t.Errorf("the directory takes %d bytes: %v", usage.UsedBytes, err)
		}
		l.stop(1)
		l.wantCount(l.start(1, foundedBy(1), tallyInMemory), 2)
		if c := l.config(2, func(c *Config) { c.SegmentBytes = 100 }); c.Check() == nil {
			t.Error("segments of 100 bytes are accepted")
		}
	})
}

// Every later build must read this identity file.
func TestIdentityOfFormat3(t *testing.T) {
	want := datadir.Identity{Format: 3, Cluster: 7, ID: 2, Storage: &datadir.StorageRecord{Life: wal.Life{1, 2}, Boots: 4, Used: true,
		Founding: core.Configuration{Voters: []core.ReplicaID{1, 2}, Members: []core.Member{{ID: 2, Address: "b:1", Priority: 1}}}}}
	if i, err := datadir.ReadIdentity(filepath.Join("testdata", "identity-3")); err != nil || !reflect.DeepEqual(i, want) {
		t.Errorf("got %+v (%v), want %+v", i, err, want)
	}
}

// refusingStorage fails each Append.
type refusingStorage struct {
	datadir.Storage
	err error
}

func (s refusingStorage) Append(*replica.Write) error      { return s.err }
func (refusingStorage) PrepareFetch(*replica.Fetch) func() { return nil }

// Otherwise the write would be reported as durable.
func TestDiskReportsTheFailureOfEveryKindOfWrite(t *testing.T) {
	d := disk{storage: refusingStorage{err: replica.ErrFull}}
	for kind, w := range map[string]*replica.Write{
		"a hard state": {HardStateSet: true},
		"a chunk":      {ChunkSet: true},
		"a fetch":      {HardStateSet: true, Fetch: new(replica.Fetch)},
	} {
		err := d.append(w)
		if !errors.Is(err, replica.ErrFull) {
			t.Errorf("a write with %s returns %v", kind, err)
		}
	}
}
