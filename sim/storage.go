package sim

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/choice"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim/check"
	"github.com/seaworthy-raft/seaworthy/sim/internal/simdisk"
	"github.com/seaworthy-raft/seaworthy/vfs"
	"github.com/seaworthy-raft/seaworthy/wal"
)

// Disk is a disk that the user brings instead of the simulator's, which is a logDisk. It has the same
// interface as the disks that replica/storagetest tests, and is tested for the same.
// Time, slowness, stalls and failing syncs are still simulated: when a sync fails, the
// storage is not asked for it, and a power loss follows. The faults disk-wiped,
// disk-rolled-back and disk-damaged do not happen: the simulator cannot reach what is on it.
//
// Beside each Disk runs a replica.Memory that is given the same writes. At each start it
// tells whether the state found is one that replica.Storage allows. The property Storage
// is what a disk has to keep.
type Disk interface {
	// Start returns the storage, not yet opened, as a new process finds it. The storage
	// of the previous process is not used again: that process has crashed.
	Start() replica.Storage
	// PowerLoss takes away some of what was not synced; taking nothing is right too.
	// Where there is a choice, choose(n) makes it, from 0 to n-1. The next call is Start.
	PowerLoss(choose func(n int) int)
}

// twin is the storage on a Disk, and the memory beside it.
type shadowedStorage struct {
	h              *host
	disk           Disk
	log            *simdisk.Disk   // the disk, unless the user has brought one
	own            replica.Storage // of this process
	memory         *replica.Memory
	losses         choice.Stream    // decides what a power loss takes
	cut            bool             // the process has ended, and it is not known yet which writes survived
	closed         bool             // the process has closed it, and no other has opened it since
	lowSpace       bool             // there was little room for the snapshot that is being received
	corrupt        bool             // no start may find anything on this disk
	tries          int              // starts that found no room
	snapshotBuffer []byte           // memory for the stream of a snapshot
	ioBudget       simdisk.IOBudget // of this process
}

// newTwin makes the disk of a host, and the memory beside it.
func newShadowedStorage(h *host, founding core.Configuration) *shadowedStorage {
	w := h.w
	t := &shadowedStorage{h: h, memory: replica.NewMemory(founding), losses: w.stream("disk/own", h.index, 0)}
	if w.options.Disk == nil {
		t.log = simdisk.New(h.index, founding, w.scenario.SegmentBytes, w.scenario.BigBlocks)
		t.disk = t.log
	} else if t.disk = w.options.Disk(founding); t.disk == nil {
		w.misuse(PropertyDisk, "Options.Disk returns nil")
	}
	return t
}

func (t *shadowedStorage) fail(format string, args ...any) error {
	err := fmt.Errorf(format, args...)
	t.h.w.failAt(Safety, t.h.index, PropertyStorage, err.Error())
	return err
}

// Open implements replica.Storage.
func (t *shadowedStorage) Open() (replica.Opened, error) {
	var found replica.Opened
	var err error
	t.closed = false
	if t.log != nil && t.log.Ready != nil {
		t.own, found = t.log.Take()
	} else if t.own = t.disk.Start(); t.own != nil {
		found, err = t.own.Open()
	} else {
		t.h.w.misuse(PropertyDisk, fmt.Sprintf("%T.Start returns nil", t.disk))
		return replica.Opened{}, fmt.Errorf("sim: no storage")
	}
	if err != nil && (t.corrupt || t.log != nil && t.log.Files.Room > 0 && errors.Is(err, replica.ErrFull)) {
		t.tries++
		return found, err
	}
	if err != nil {
		return found, t.fail("the storage does not open: %v", err)
	}
	if t.cut {
		t.cut = false
		lost, err := t.survived(&found)
		if err != nil {
			return found, err
		}
		if lost {
			t.h.w.result.UnsyncedLost++
		}
	}
	t.h.w.repaired(&found)
	if t.log != nil && slices.ContainsFunc(found.Repairs, simdisk.Rebuilt) {
		again, err := t.log.OnCopy().Open()
		if err != nil || slices.ContainsFunc(again.Repairs, simdisk.Rebuilt) {
			return found, t.fail("a start has rebuilt a sector%s, and on the same files the next one%s; error: %v", simdisk.RepairsText(found.Repairs), simdisk.RepairsText(again.Repairs), err)
		}
	}
	want, err := t.memory.Open()
	for ; t.tries > 0 && want.Boot < found.Boot; t.tries-- { // a start that came to nothing may count
		want, err = t.memory.Open()
	}
	t.tries = 0
	switch {
	case err != nil:
		return found, t.fail("no replica can open what was written to the storage: %v", err)
	case found.Boot != want.Boot:
		return found, t.fail("the storage opens with boot %d, want %d", found.Boot, want.Boot)
	case !simdisk.SameState(&found.State, &want.State):
		return found, t.fail("the storage opens with %s%s; want what was written and not lost: %s", simdisk.StateText(&found.State), simdisk.RepairsText(found.Repairs), simdisk.StateText(&want.State))
	}
	if t.log != nil {
		t.ioBudget.Begin(t.log, t.own.(*wal.Log), &found.State)
	}
	return found, nil
}

// survived has the memory lose what the disk has lost, or fails the run if the end of a process
// may not leave the disk in this state. It reports whether anything was lost.
func (t *shadowedStorage) survived(found *replica.Opened) (lost bool, err error) {
	logs, hards := t.memory.Unsynced()
	keepLogs, keepHard, ok := simdisk.Survivors(t.memory, &found.State)
	if !ok {
		all, _ := simdisk.AfterPowerLoss(t.memory, logs, hards)
		none, _ := simdisk.AfterPowerLoss(t.memory, 0, 0)
		return false, t.fail("after the end of the process the storage opens with %s%s; want at least %s, and at most, with the last %d log writes and %d hard states, %s",
			simdisk.StateText(&found.State), simdisk.RepairsText(found.Repairs), simdisk.StateText(&none), logs, hards, simdisk.StateText(&all))
	}
	t.memory.PowerLoss(keepLogs, keepHard)
	w := t.h.w
	if keepHard > 0 && keepLogs < logs {
		w.mark(check.MarkHardStateWithoutLog)
	}
	if keepLogs > 0 && keepHard < hards {
		w.mark(check.MarkLogWithoutHardState)
	}
	return keepLogs < logs || keepHard < hards, nil
}

// ends ends the process that has the storage, and reports whether anything was lost. On somebody else's disk that shows
// only at the next start.
func (t *shadowedStorage) ends(w *world, power bool) bool {
	if logs, hards := t.memory.Unsynced(); !power && logs+hards == 0 {
		return false
	}
	t.beginSync(w)
	if power {
		t.losePower(w)
	}
	if t.log == nil {
		t.cut = true
		return false
	}
	r := t.log.Open()
	if r.Err != nil {
		_ = t.fail("after the end of the process the storage does not open: %v", r.Err)
		return false
	}
	t.log.Ready = r
	lost, _ := t.survived(&r.Found)
	return lost
}

// close has a process that ends in good order close its storage, unless a sync has failed. All that was appended is durable
// then, and no damage to it can be taken for a write that was cut short.
func (t *shadowedStorage) close(h *host) {
	l, ok := t.own.(*wal.Log)
	if !ok || h.writes.failing || h.writes.failed {
		return
	}
	if err := l.Close(); err != nil {
		_ = t.fail("the storage does not close: %v", err)
		return
	}
	if err := t.memory.Sync(h.writes.appended); err != nil {
		_ = t.fail("the storage closes: %v", err)
	}
	t.closed = true
}

// beginSync has the process end while it syncs its last writes: after some of the writes and syncs of files that this takes,
// or before the first.
func (t *shadowedStorage) beginSync(w *world) {
	if logs, hards := t.memory.Unsynced(); t.log == nil || logs+hards == 0 {
		return
	}
	left := w.source.ChooseRange(t.losses, 0, 4)
	if left == 0 {
		return
	}
	files := t.log.Files
	files.Fault = func(o vfs.Op) vfs.Fault {
		if o.Kind == vfs.OpRead {
			return vfs.FaultNone
		}
		if left == 0 {
			return vfs.FaultError
		}
		left--
		return vfs.FaultNone
	}
	_ = t.own.Sync(t.h.writes.appended) // nobody hears of it
	files.Fault = nil
}

func (t *shadowedStorage) losePower(w *world) {
	t.disk.PowerLoss(func(n int) int {
		if n <= 1 {
			return 0
		}
		return int(w.source.ChooseRange(t.losses, 0, uint64(n)-1))
	})
}

// adopt has the memory hold what own, which was opened on this disk or on a copy, has found.
func (t *shadowedStorage) adopt(own replica.Storage, found *replica.Opened) error {
	data, err := simdisk.SnapshotBytes(own, &found.State.Snapshot)
	if err == nil {
		t.memory.Replace(found, data)
	}
	return err
}

// rollBack puts the disk back to a backup; nil: to an empty one. The boot number goes back too, unless
// keepBoot.
func (t *shadowedStorage) rollBack(backup *vfs.Mem, keepBoot bool) {
	boot := core.Boot(0)
	if keepBoot {
		if o, err := t.log.OnCopy().Open(); err == nil {
			boot = o.Boot - 1
		}
	}
	t.log.RollBack(backup, boot)
	own := t.log.OnCopy()
	found, err := own.Open()
	if err == nil {
		err = t.adopt(own, &found)
	}
	if err != nil {
		_ = t.fail("the storage does not open on a backup: %v", err)
	}
	t.cut = false
}

// Append implements replica.Storage. The disk may have no room, and then nothing has happened.
func (t *shadowedStorage) Append(wr *replica.Write) error {
	err := t.own.Append(wr)
	full := t.log != nil && t.log.Files.Room > 0
	if full && errors.Is(err, replica.ErrFull) {
		t.ioBudget.NoteFull()
		return err
	}
	if wr.ChunkSet {
		t.lowSpace = full || t.lowSpace && wr.Chunk.Offset > 0
	}
	failed := wr.SnapshotFailed
	if failed && !t.lowSpace {
		t.h.w.failAt(Safety, t.h.index, PropertyWholeSnapshot, fmt.Sprintf("the last chunk of snapshot %v has come, and the digest is another", wr.Chunk.Snapshot.EntryID))
		return nil
	}
	wr.SnapshotFailed = false
	w := wr
	if failed && t.lowSpace { // there was no room for the snapshot
		without := *wr
		without.ChunkSet, w = false, &without
	}
	if err := t.memory.Append(w); err != nil {
		t.h.w.failAt(Safety, t.h.index, PropertyWriteOrder, err.Error())
		return err
	}
	if err == nil && w == wr && wr.SnapshotFailed != failed {
		err = fmt.Errorf("the storage sets SnapshotFailed to %v for the snapshot received, want %v", failed, wr.SnapshotFailed)
	}
	wr.SnapshotFailed = failed
	if err != nil {
		return t.fail("the storage does not accept write %d: %v", wr.Seq, err)
	}
	t.ioBudget.Note(wr)
	return nil
}

// Sync implements replica.Storage.
func (t *shadowedStorage) Sync(upto uint64) error {
	if err := t.own.Sync(upto); err != nil {
		return t.fail("the storage does not sync up to write %d: %v", upto, err)
	}
	if t.log != nil {
		excessIO, leftovers := t.ioBudget.Check(t.log, t.own.(*wal.Log), t.memory)
		t.h.failIf(PropertyDiskWork, excessIO)
		t.h.failIf(PropertyLeftovers, leftovers)
	}
	return nil
}

// failSync is Sync while no file can be synced, and reports whether the storage says so. One that does not has to keep
// what it calls durable. A user's Disk is not asked: see there.
func (t *shadowedStorage) failSync(upto uint64) bool {
	if t.log == nil {
		return true
	}
	files := t.log.Files
	files.Fault = func(o vfs.Op) vfs.Fault {
		if o.Kind == vfs.OpSync {
			return vfs.FaultError
		}
		return vfs.FaultNone
	}
	err := t.own.Sync(upto)
	files.Fault = nil
	return err != nil
}

// SaveSnapshot implements replica.Storage.
func (t *shadowedStorage) SaveSnapshot(s *core.Snapshot, src io.WriterTo) error {
	same := *s
	from := &streamRecorder{from: src, copied: t.snapshotBuffer[:0]} // it can be read only once
	err := t.own.SaveSnapshot(s, from)
	t.snapshotBuffer = from.copied
	t.ioBudget.NoteSave(uint64(len(from.copied)))
	if err != nil {
		_ = t.memory.SaveSnapshot(&same, cutOff{}) // it has none either
	} else {
		_ = t.memory.SaveSnapshot(&same, simdisk.Bytes(from.copied))
	}
	switch {
	case err == nil && s.Size == same.Size && s.Checksum == same.Checksum:
		return nil
	case err == nil:
		return t.fail("the storage saves a snapshot of %v as %d bytes with checksum %#x, want %d bytes with checksum %#x (replica.Sum)",
			s.EntryID, s.Size, s.Checksum, same.Size, same.Checksum)
	case from.failed, t.log != nil && errors.Is(err, vfs.ErrFull):
		return err
	}
	return t.fail("the storage does not save a snapshot of %v: %v", s.EntryID, err)
}

// stream passes a stream on, keeps what it has heard, and knows whether the stream has failed by itself, and
// not because of the writer.
type streamRecorder struct {
	from   io.WriterTo
	to     io.Writer
	copied []byte
	broken bool // the writer
	failed bool
}

// WriteTo implements io.WriterTo.
func (s *streamRecorder) WriteTo(w io.Writer) (int64, error) {
	s.to = w
	n, err := s.from.WriteTo(s)
	s.failed = err != nil && !s.broken
	return n, err
}

// Write implements io.Writer.
func (s *streamRecorder) Write(b []byte) (int, error) {
	s.copied = append(s.copied, b...)
	n, err := s.to.Write(b)
	s.broken = s.broken || err != nil
	return n, err
}

// ReadSnapshot implements replica.Storage.
func (t *shadowedStorage) ReadSnapshot(s *core.Snapshot, offset uint64, p []byte) (int, error) {
	return t.own.ReadSnapshot(s, offset, p)
}

// OpenSnapshot implements replica.Storage.
func (t *shadowedStorage) OpenSnapshot(s *core.Snapshot) (io.ReadCloser, error) {
	return t.own.OpenSnapshot(s)
}

// repaired marks what a storage has found damaged at a start.
func (w *world) repaired(found *replica.Opened) {
	for _, r := range found.Repairs {
		switch r.Kind {
		case replica.RepairTorn:
			if strings.HasPrefix(r.File, "snapshot-") {
				w.mark(check.MarkSnapshotTorn)
			} else {
				w.mark(check.MarkTailTorn)
			}
		case replica.RepairSector:
			w.mark(check.MarkSectorRebuilt)
		case replica.RepairMissing:
			w.mark(check.MarkEntriesMissing)
		case replica.RepairTail:
			w.mark(check.MarkTailMissing)
		case replica.RepairSnapshot:
			w.mark(check.MarkSnapshotMissing)
		}
	}
}
