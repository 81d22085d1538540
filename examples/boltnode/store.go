package main

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	bolt "go.etcd.io/bbolt"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/vfs/osfs"
	"github.com/seaworthy-raft/seaworthy/wire"
)

var (
	headBucket     = []byte("head")      // one record, under headKey
	logBucket      = []byte("log")       // entries, by index
	snapshotBucket = []byte("snapshots") // the data of the snapshots that are not released, by index and checksum
	headKey        = []byte("head")
)

// lockTimeout is how long a start waits for another process to close the file.
const lockTimeout = time.Second

// head is all that a start needs, except for the entries.
type head struct {
	Boot      core.Boot
	HardState core.HardState
	// Snapshot is the latest one. Until there is one, it has index zero and the founding configuration.
	Snapshot core.Snapshot
	Base     position
}

// position describes the entry that precedes the log.
type position struct {
	ID           core.EntryID
	Digest, Time uint64
}

// A store keeps a replica's durable state in one bbolt file. All changes between two calls of Sync are one transaction,
// so a crash keeps all of them or none. One goroutine at a time may change it, while any other calls ReadSnapshot.
type store struct {
	path     string
	founding core.Configuration // for a new file
	noSync   bool               // only for tests of the store alone

	db       *bolt.DB
	tx       *bolt.Tx // nil if nothing has changed since the last Sync
	head     head     // as of tx
	incoming []byte   // the chunks of a snapshot so far, which a crash may lose
}

func checksum(data []byte) uint64 { return uint64(crc32.ChecksumIEEE(data)) }

// Open counts a start, and returns the arguments for core.New.
func (s *store) Open() (core.Boot, core.State, error) {
	err := s.openFile()
	if err != nil {
		return 0, core.State{}, err
	}
	found, err := s.load()
	if err != nil {
		return 0, core.State{}, err
	}
	s.head.Boot++
	opened, err := replica.Recover(s.head.Boot, found)
	if err != nil {
		return 0, core.State{}, err
	}

	err = s.begin()
	if err == nil && opened.Dropped != replica.DropNone { // a crash came between a snapshot and the write with Reset
		err = s.reset(&found.Snapshot)
	}
	if err == nil {
		err = s.keepOnlyLatestSnapshot()
	}
	if err == nil {
		err = s.Sync()
	}
	return opened.Boot, opened.State, err
}

// openFile opens the file, which it creates if necessary, and reads the head.
func (s *store) openFile() error {
	err := s.ensureFile()
	if err != nil {
		return err
	}

	// The previous process may have ended at a failed sync, after which the page cache is not to be trusted.
	err = reload(s.path)
	if err != nil {
		return err
	}
	s.db, err = bolt.Open(s.path, 0o600, &bolt.Options{Timeout: lockTimeout, NoSync: s.noSync})
	if err != nil {
		return fmt.Errorf("open %s: %w", s.path, err)
	}

	// A process that was killed during a commit may have left it readable, but not durable.
	err = s.db.Sync()
	if err != nil {
		return fmt.Errorf("sync %s: %w", s.path, err)
	}
	return s.db.View(func(tx *bolt.Tx) error { return readHead(tx, &s.head) })
}

// ensureFile creates the file unless it exists, and makes its name durable.
func (s *store) ensureFile() error {
	// bbolt's lock needs a file. Without the directory's lock, two first starts could each create one, and the second would
	// replace the file that the first is using.
	dir, err := osfs.Open(filepath.Dir(s.path))
	if err != nil {
		return err
	}
	defer dir.Close()

	_, err = os.Stat(s.path)
	if errors.Is(err, fs.ErrNotExist) {
		err = s.create()
	}
	if err != nil {
		return err
	}
	return dir.Sync()
}

// create builds a new file under another name, because bbolt cannot open one whose creation a power loss has torn.
func (s *store) create() error {
	draft := s.path + ".new"
	err := os.RemoveAll(draft)
	if err != nil {
		return err
	}
	db, err := bolt.Open(draft, 0o600, &bolt.Options{NoSync: s.noSync})
	if err != nil {
		return err
	}

	err = db.Update(func(tx *bolt.Tx) error {
		for _, name := range [][]byte{headBucket, logBucket, snapshotBucket} {
			_, err := tx.CreateBucket(name)
			if err != nil {
				return err
			}
		}
		return writeHead(tx, &head{Snapshot: core.Snapshot{Configuration: s.founding}})
	})
	err = errors.Join(err, db.Close())
	if err != nil {
		return err
	}
	return os.Rename(draft, s.path)
}

// load reads the synced state from the file, and changes nothing.
func (s *store) load() (state core.State, err error) {
	err = s.db.View(func(tx *bolt.Tx) error {
		var h head
		err := readHead(tx, &h)
		if err != nil {
			return err
		}
		state = core.State{HardState: h.HardState, Snapshot: h.Snapshot,
			Base: h.Base.ID, BaseDigest: h.Base.Digest, BaseTime: h.Base.Time}

		// The entries need no checksum of their own, because replica.Recover verifies their digests.
		return tx.Bucket(logBucket).ForEach(func(_, value []byte) error {
			var e core.Entry
			_, err := wire.DecodeEntry(bytes.Clone(value), &e) // value is valid only in this transaction
			state.Entries = append(state.Entries, e)
			return err
		})
	})
	return state, err
}

// Write does what a Ready asks of storage. snapshotFailed reports that a received snapshot is complete but corrupt.
func (s *store) Write(out *core.Ready) (snapshotFailed bool, err error) {
	err = s.begin()
	if err == nil && out.WriteSet {
		err = s.writeLog(out)
	}
	for i := 0; err == nil && i < len(out.Released); i++ {
		err = s.tx.Bucket(snapshotBucket).Delete(snapshotKey(&out.Released[i]))
	}
	if err != nil || !out.ChunkSet {
		return false, err
	}
	return s.writeChunk(&out.Chunk)
}

// writeLog stores the hard state, and changes the log in the order that core.Ready gives.
func (s *store) writeLog(out *core.Ready) error {
	s.head.HardState = out.HardState
	if out.Reset {
		err := s.reset(&out.Restore)
		if err != nil {
			return err
		}
	}
	if out.Truncate != 0 {
		err := s.deleteEntries(out.Truncate, ^core.Index(0))
		if err != nil {
			return err
		}
	}

	for i := range out.Entries {
		e := &out.Entries[i]
		err := s.tx.Bucket(logBucket).Put(entryKey(e.Index), wire.AppendEntry(nil, e))
		if err != nil {
			return err
		}
	}
	if out.Compact > s.head.Base.ID.Index {
		return s.compact(out.Compact)
	}
	return nil
}

// reset empties the log, which then continues after a snapshot.
func (s *store) reset(to *core.Snapshot) error {
	s.head.Base = position{to.EntryID, to.Digest, to.Time}
	return s.deleteEntries(0, ^core.Index(0))
}

// compact deletes the entries up to last, which becomes the base.
func (s *store) compact(last core.Index) error {
	var e core.Entry
	_, err := wire.DecodeEntry(s.tx.Bucket(logBucket).Get(entryKey(last)), &e)
	if err != nil {
		return fmt.Errorf("entry %d: %w", last, err)
	}
	s.head.Base = position{e.EntryID, e.Digest, e.Time}
	return s.deleteEntries(0, last)
}

func (s *store) deleteEntries(first, last core.Index) error {
	return deleteKeys(s.tx.Bucket(logBucket), entryKey(first), entryKey(last))
}

func (s *store) writeChunk(chunk *core.SnapshotChunk) (snapshotFailed bool, err error) {
	if chunk.Offset == 0 {
		s.incoming = nil
	}
	s.incoming = append(s.incoming, chunk.Data...)
	if !chunk.Last {
		return false, nil
	}

	data := s.incoming
	s.incoming = nil
	if checksum(data) != chunk.Snapshot.Checksum {
		return true, nil
	}
	return false, s.SaveSnapshot(&chunk.Snapshot, data)
}

// SaveSnapshot makes a snapshot the latest, unless a newer one has come first. The previous one stays until the core
// releases it, because a peer may be receiving it.
func (s *store) SaveSnapshot(snapshot *core.Snapshot, data []byte) error {
	err := s.begin()
	if err != nil || snapshot.Index <= s.head.Snapshot.Index {
		return err
	}
	s.head.Snapshot = *snapshot
	return s.tx.Bucket(snapshotBucket).Put(snapshotKey(snapshot), data)
}

// keepOnlyLatestSnapshot deletes the older ones, which a new core does not know and would never release.
func (s *store) keepOnlyLatestSnapshot() error {
	return deleteKeys(s.tx.Bucket(snapshotBucket), nil, entryKey(s.head.Snapshot.Index))
}

// ReadSnapshot returns a range of a synced snapshot.
func (s *store) ReadSnapshot(snapshot *core.Snapshot, offset, length uint64) (part []byte, err error) {
	err = s.db.View(func(tx *bolt.Tx) error {
		data := tx.Bucket(snapshotBucket).Get(snapshotKey(snapshot))
		if uint64(len(data)) != snapshot.Size {
			return fmt.Errorf("snapshot %v has %d of its %d bytes", snapshot.EntryID, len(data), snapshot.Size)
		}
		part = bytes.Clone(data[offset:][:length])
		return nil
	})
	return part, err
}

// begin opens the transaction, unless it is open.
func (s *store) begin() (err error) {
	if s.tx == nil {
		s.tx, err = s.db.Begin(true)
	}
	return err
}

// Sync makes all changes durable. After an error, the store must be closed.
func (s *store) Sync() error {
	if s.tx == nil {
		return nil
	}
	err := writeHead(s.tx, &s.head)
	if err != nil {
		return err
	}

	tx := s.tx
	s.tx = nil
	return tx.Commit()
}

// Close discards the changes that are not synced.
func (s *store) Close() error {
	if s.db == nil {
		return nil
	}
	if s.tx != nil {
		_ = s.tx.Rollback() // it fails only if the transaction has already ended
	}
	return s.db.Close()
}

func readHead(tx *bolt.Tx, h *head) error {
	bucket := tx.Bucket(headBucket)
	if bucket == nil {
		return errors.New("the file does not belong to a replica")
	}
	return json.Unmarshal(bucket.Get(headKey), h)
}

func writeHead(tx *bolt.Tx, h *head) error {
	value, err := json.Marshal(h)
	if err != nil {
		return err
	}
	return tx.Bucket(headBucket).Put(headKey, value)
}

// deleteKeys deletes the keys from first to last. It collects them first, because a deletion can make a cursor skip one.
func deleteKeys(bucket *bolt.Bucket, first, last []byte) error {
	var keys [][]byte
	cursor := bucket.Cursor()
	for key, _ := cursor.Seek(first); key != nil && bytes.Compare(key, last) <= 0; key, _ = cursor.Next() {
		keys = append(keys, key)
	}

	for _, key := range keys {
		err := bucket.Delete(key)
		if err != nil {
			return err
		}
	}
	return nil
}

// Keys are big-endian, so that they sort by index.
func entryKey(i core.Index) []byte { return binary.BigEndian.AppendUint64(nil, uint64(i)) }

func snapshotKey(s *core.Snapshot) []byte {
	return binary.BigEndian.AppendUint64(entryKey(s.Index), s.Checksum)
}
