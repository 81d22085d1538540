package storagetest

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// CoreStorage is the storage of a host that uses package core without package replica. A few lines in a test can adapt
// any such storage to it. The suite calls one method at a time.
type CoreStorage interface {
	// Open is the first call after each start. It increments the boot number, makes it durable, and returns it with the
	// State for core.New.
	Open() (core.Boot, core.State, error)

	// Write does what the storage fields of a Ready ask for: those from HardState to Compact if WriteSet is true, Chunk
	// if ChunkSet is true, and Released. It need not sync, and must not retain the Ready or its slices, except for the
	// data of entries. snapshotFailed reports that Chunk was the last, and that the snapshot does not match its checksum.
	Write(out *core.Ready) (snapshotFailed bool, err error)

	// SaveSnapshot stores a local snapshot, whose Size and Checksum are filled in, and makes it the latest unless there
	// is a newer one. It need not sync.
	SaveSnapshot(s *core.Snapshot, data []byte) error

	// Sync makes all earlier calls durable.
	Sync() error

	// ReadSnapshot returns a range of a durable snapshot that has not been released. The range lies within the snapshot.
	ReadSnapshot(s *core.Snapshot, offset, length uint64) ([]byte, error)
}

// CoreDisk is like Disk, for a CoreStorage.
type CoreDisk interface {
	// Start returns an unopened storage for a new process. The previous storage is never used again, as if its process
	// had crashed.
	Start() CoreStorage
	// PowerLoss is as in Disk. It may do nothing, if Start already discards what was not synced.
	PowerLoss(choose func(n int) int)
	// Checksum is the host's function for core.Snapshot.Checksum.
	Checksum(data []byte) uint64
}

// RunCore runs the test suite on the storage of a bare core. newDisk must return an empty disk with the initial
// configuration Founding.
//
// The contract is that of core.Ready, which asks for less than replica.Storage: a crash may leave a part of a write,
// invalid writes never occur, and released snapshots may stay.
func RunCore(t *testing.T, newDisk func(t testing.TB) CoreDisk) {
	adapt := func(t testing.TB) Disk { return coreDisk{newDisk(t)} }
	t.Run("new disk", func(t *testing.T) { testNew(t, adapt(t)) })
	t.Run("boot numbers never repeat", func(t *testing.T) { testBoot(t, adapt(t)) })
	t.Run("snapshots", func(t *testing.T) { testCoreSnapshots(t, adapt(t)) })
	t.Run("recovery", func(t *testing.T) { testRecovery(t, adapt) })
	t.Run("every power loss", func(t *testing.T) { States(t, adapt) })
	t.Run("walks", func(t *testing.T) { walks(t, adapt) })
}

func testCoreSnapshots(t *testing.T, d Disk) {
	s := newScript(t, d, 1)
	s.open()
	s.appendEntries(5)
	first := s.save(3, 200_000)
	s.publish(first)
	second := s.save(5, 10)
	s.publish(second)
	s.publish(s.save(4, 10)) // older than the latest
	s.sync(s.seq)
	s.checkSnapshots() // both, because the first has not been released
	s.write(replica.Write{Compact: 4, Released: []core.Snapshot{first}})
	s.sync(s.seq)
	s.restart(nil)
	s.checkSnapshots()

	received, data := s.foreign(20, 1000)
	s.piece(received, data, 0, 900)
	s.restart(nil)
	corrupt := slices.Clone(data)
	corrupt[950] ^= 1
	if !s.piece(received, corrupt, 0, 1000).SnapshotFailed {
		t.Fatal("a snapshot with a wrong byte was accepted")
	}
	s.sync(s.seq)
	s.restart(nil)

	s.piece(received, data, 0, 400)
	s.piece(received, data, 0, 10) // from the start again
	s.piece(received, data, 10, 1000)
	s.sync(s.seq)
	s.checkSnapshots()
	s.write(replica.Write{Reset: true, ResetTo: received})

	empty, none := s.foreign(30, 0)
	s.piece(empty, none, 0, 0)
	s.write(replica.Write{Reset: true, ResetTo: empty, Released: []core.Snapshot{second, received}})
	s.sync(s.seq)
	s.restart(nil)
	s.checkSnapshots()
}

// coreDisk presents a CoreDisk as a Disk, as far as the tests of RunCore need it.
type coreDisk struct{ CoreDisk }

func (d coreDisk) Start() replica.Storage {
	return &coreStorage{own: d.CoreDisk.Start(), checksum: d.Checksum}
}

type coreStorage struct {
	own      CoreStorage
	checksum func([]byte) uint64
	hard     core.HardState // a Ready repeats it in every write
	saved    []byte         // waits for Publish
}

func (s *coreStorage) Open() (replica.Opened, error) {
	boot, st, err := s.own.Open()
	if len(st.Entries) == 0 { // core.New then ignores the base
		st.Base = st.Snapshot.EntryID
		st.BaseDigest = st.Snapshot.Digest
		st.BaseTime = st.Snapshot.Time
	}
	s.hard = st.HardState
	return replica.Opened{Boot: boot, State: st}, err
}

func (s *coreStorage) Append(w *replica.Write) error {
	if !w.PublishSet && (!w.ChunkSet || !w.Chunk.Last) {
		return s.write(w)
	}

	// The suite's model keeps snapshots in the order of the log, but a host may store them apart from it. Syncs on both
	// sides make the two agree.
	err := s.own.Sync()
	if err != nil {
		return err
	}
	if w.PublishSet {
		err = s.own.SaveSnapshot(&w.Publish, s.saved)
	} else {
		err = s.write(w)
	}
	if err != nil {
		return err
	}
	return s.own.Sync()
}

func (s *coreStorage) write(w *replica.Write) (err error) {
	if w.HardStateSet {
		s.hard = w.HardState
	}

	out := core.Ready{Reset: w.Reset, Truncate: w.Truncate, Entries: w.Entries, Compact: w.Compact,
		ChunkSet: w.ChunkSet, Chunk: w.Chunk, Released: w.Released, RestoreSet: w.Reset, Restore: w.ResetTo}
	out.WriteSet = w.HardStateSet || w.Reset || w.Truncate != 0 || len(w.Entries) > 0 || w.Compact != 0
	if out.WriteSet {
		out.HardState = s.hard
	}
	w.SnapshotFailed, err = s.own.Write(&out)
	return err
}

func (s *coreStorage) Sync(uint64) error { return s.own.Sync() }

func (s *coreStorage) SaveSnapshot(at *core.Snapshot, src io.WriterTo) error {
	var data bytes.Buffer
	_, err := src.WriteTo(&data)
	s.saved = data.Bytes()
	at.Size = uint64(len(s.saved))
	at.Checksum = s.checksum(s.saved)
	return err
}

func (s *coreStorage) ReadSnapshot(at *core.Snapshot, offset uint64, p []byte) (int, error) {
	length := min(uint64(len(p)), at.Size-offset)
	data, err := s.own.ReadSnapshot(at, offset, length)
	if err == nil && uint64(len(data)) != length {
		err = fmt.Errorf("ReadSnapshot has returned %d bytes instead of %d", len(data), length)
	}
	return copy(p, data), err
}

func (s *coreStorage) OpenSnapshot(at *core.Snapshot) (io.ReadCloser, error) {
	data, err := s.own.ReadSnapshot(at, 0, at.Size)
	return io.NopCloser(bytes.NewReader(data)), err
}

// partsOf returns the states that a crash in the middle of w may leave on the disk of a bare core.
func partsOf(before model, w *replica.Write) (parts []model) {
	m := before.clone()
	advance := func(part replica.Write) {
		m.apply(&part)
		parts = append(parts, m.clone())
	}

	if w.Reset {
		advance(replica.Write{Reset: true, ResetTo: w.ResetTo})
	}
	for w.Truncate != 0 && m.last() >= w.Truncate {
		advance(replica.Write{Truncate: m.last()})
	}
	for i := range w.Entries {
		advance(replica.Write{Entries: w.Entries[i : i+1]})
	}
	return parts
}
