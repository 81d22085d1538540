package sim

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/check"
	"github.com/seaworthy-raft/seaworthy/internal/choice"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim/internal/simdisk"
	"github.com/seaworthy-raft/seaworthy/vfs"
	"github.com/seaworthy-raft/seaworthy/wal"
)

// A Disk is your own storage, which [Options.Disk] substitutes for the simulator's write-ahead log. It is the interface
// that package replica/storagetest tests, and the simulator holds it to the same rules.
//
// The simulator gives every write to a replica.Memory as well. At each start it compares the two, and fails the run
// with the property Storage if replica.Storage does not allow the state that your storage has recovered.
//
// Latency, slowdowns, stalls and failed syncs are still simulated. A failed sync does not reach your storage, and is
// followed by a power loss. Faults that change or fill the disk's files, such as disk-wiped, disk-rolled-back and
// disk-damaged, do not occur.
type Disk interface {
	// Start returns an unopened storage, as a new process would find it. The previous process has crashed, and its
	// storage is not used again.
	Start() replica.Storage
	// PowerLoss discards some of the unsynced data, or none. It must make every random decision with choose(n), which
	// returns a value from 0 to n-1. The next call is Start.
	PowerLoss(choose func(n int) int)
}

// A shadowedStorage is the storage on a Disk, shadowed by a replica.Memory that receives the same writes and says what
// the storage must contain.
type shadowedStorage struct {
	h              *host
	disk           Disk
	log            *simdisk.Disk   // the same as disk, or nil if that is the user's
	own            replica.Storage // of the current process
	memory         *replica.Memory
	losses         choice.Stream    // decides what a power loss discards
	background     choice.Stream    // decides when the log's background work runs
	cut            bool             // the process has ended, and which writes survived is not known yet
	boot           core.Boot        // of the current process
	closed         bool             // the storage was closed cleanly, and has not been opened since
	lowSpace       bool             // the disk was nearly full while the current snapshot was being received
	corrupt        bool             // the disk is corrupt, so opening it must fail
	tries          int              // counts starts that failed because the disk was full
	snapshotBuffer []byte           // reused for the copy of each saved snapshot
	ioBudget       simdisk.IOBudget // of the current process
	shortened      bool             // a write since the last sync has removed entries from the end of the log
	lender         lender
	pendingPowerLoss
}

// newShadowedStorage creates the disk of a host and its shadow.
func newShadowedStorage(h *host, founding core.Configuration) *shadowedStorage {
	w := h.w
	t := &shadowedStorage{h: h, memory: replica.NewMemory(founding), losses: w.stream("disk/own", h.index, 0)}
	if w.options.Disk == nil {
		t.log = simdisk.New(h.index, founding, w.scenario.SegmentBytes, w.scenario.BigBlocks)
		t.log.Shift = h.thresholdShift()
		t.disk = t.log
		if o := &w.scenario.Host; o.LogBackground || o.LogLock || o.DefersRemoval {
			t.log.Threads = simdisk.Threads{Background: o.LogBackground, Lock: o.LogLock, DefersRemoval: o.DefersRemoval}
			t.background = w.stream("disk/background", h.index, 0)
		}
		if w.scenario.Journal {
			t.log.UseJournal()
		}
	} else {
		t.disk = w.options.Disk(founding)
		if t.disk == nil {
			w.misuse(propertyDisk, "Options.Disk returns nil")
		}
	}
	return t
}

func (t *shadowedStorage) fail(format string, args ...any) error {
	err := fmt.Errorf(format, args...)
	t.h.w.failAt(Safety, t.h.index, propertyStorage, err.Error())
	return err
}

// Open implements replica.Storage.
func (t *shadowedStorage) Open() (replica.Opened, error) {
	var found replica.Opened
	var err error
	t.closed = false
	if t.log != nil && t.log.Ready != nil {
		t.own, found = t.log.Take()
	} else {
		t.own = t.disk.Start()
		if t.own != nil {
			found, err = t.own.Open()
		} else {
			t.h.w.misuse(propertyDisk, fmt.Sprintf("%T.Start returns nil", t.disk))
			return replica.Opened{}, fmt.Errorf("sim: no storage")
		}
	}
	if err != nil && (t.corrupt || (t.log != nil && t.log.Files.Room > 0 && errors.Is(err, replica.ErrFull))) {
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
			return found, t.fail("a start has rebuilt a sector%s, and on the same files the next one%s; error: %v",
				simdisk.RepairsText(found.Repairs), simdisk.RepairsText(again.Repairs), err)
		}
	}
	want, err := t.memory.Open()
	for ; t.tries > 0 && want.Boot < found.Boot; t.tries-- { // a failed start may have used a boot number
		want, err = t.memory.Open()
	}
	t.tries, t.boot = 0, found.Boot
	switch {
	case err != nil:
		return found, t.fail("no replica can open what was written to the storage: %v", err)
	case found.Boot != want.Boot:
		return found, t.fail("the storage opens with boot %d, want %d", found.Boot, want.Boot)
	case !simdisk.SameState(&found.State, &want.State):
		return found, t.fail("the storage opens with %s%s; want what was written and not lost: %s",
			simdisk.StateText(&found.State), simdisk.RepairsText(found.Repairs), simdisk.StateText(&want.State))
	}
	if t.log != nil {
		t.ioBudget.Begin(t.log, t.own.(*wal.Log), &found.State)
	}
	return found, nil
}

// survived makes the shadow lose the writes that the disk has lost, and reports whether there were any. It fails the
// run if no crash can leave the disk in the state found.
func (t *shadowedStorage) survived(found *replica.Opened) (lost bool, err error) {
	logs, hards := t.memory.Unsynced()
	keepLogs, keepHard, ok := simdisk.Survivors(t.memory, &found.State)
	if !ok {
		all, _ := simdisk.AfterPowerLoss(t.memory, logs, hards)
		none, _ := simdisk.AfterPowerLoss(t.memory, 0, 0)
		return false, t.fail(
			"after the end of the process the storage opens with %s%s; want at least %s, and at most, with the last %d log writes and %d hard states, %s",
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

// ends simulates the end of the process that owns the storage, and reports whether writes were lost. With a user's
// disk, that is known only at the next start.
func (t *shadowedStorage) ends(w *world, power bool) bool {
	files := t.lastFiles
	t.pendingPowerLoss = pendingPowerLoss{}
	t.interruptBackground()
	if logs, hards := t.memory.Unsynced(); !power && logs+hards == 0 {
		return false
	}
	if power && files != nil {
		t.log.Put(files)
	} else {
		t.beginSync(w)
	}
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

// close closes the storage in a clean shutdown, unless a sync has failed. Everything appended is then durable, so
// recovery cannot mistake corruption for a torn write.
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

// beginSync makes the process end in the middle of syncing its last writes, after a random number of file operations.
func (t *shadowedStorage) beginSync(w *world) {
	if logs, hards := t.memory.Unsynced(); t.log == nil || logs+hards == 0 {
		return
	}
	left := w.source.ChooseRange(t.losses, 0, 4)
	if left > 0 {
		t.stopAfter(left, func() { _ = t.own.Sync(t.h.writes.appended) }) // the replica never learns the result
	}
}

// stopAfter runs a call to the log, of which only that many changes reach the files.
func (t *shadowedStorage) stopAfter(left uint64, call func()) {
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
	call()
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

// adopt replaces the contents of the shadow with what own has found. own was opened on this disk or on a copy of it.
func (t *shadowedStorage) adopt(own replica.Storage, found *replica.Opened) error {
	data, err := simdisk.SnapshotBytes(own, &found.State.Snapshot)
	if err == nil {
		t.memory.Replace(found, data)
	}
	return err
}

// rollBack restores the disk from a backup, or wipes it if backup is nil. The boot number is rolled back too, unless
// keepBoot is set.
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

// Append implements replica.Storage. If the disk is full, it returns replica.ErrFull and has no effect.
func (t *shadowedStorage) Append(wr *replica.Write) error {
	err := t.burn(func() error { return t.appendOwn(wr) })
	full := t.log != nil && t.log.Files.Room > 0
	if full && errors.Is(err, replica.ErrFull) {
		t.ioBudget.NoteFull()
		return err
	}
	if wr.ChunkSet {
		t.lowSpace = full || (t.lowSpace && wr.Chunk.Offset > 0)
	}
	failed := wr.SnapshotFailed
	if failed && !t.lowSpace {
		t.h.w.failAt(Safety, t.h.index, propertyWholeSnapshot, fmt.Sprintf(
			"the last chunk of snapshot %v has come, and the digest is another", wr.Chunk.Snapshot.EntryID))
		return nil
	}
	wr.SnapshotFailed = false
	w := wr
	if failed && t.lowSpace { // the snapshot did not fit on the disk
		without := *wr
		without.ChunkSet, w = false, &without
	}
	if err := t.memory.Append(w); err != nil {
		t.h.w.failAt(Safety, t.h.index, propertyWriteOrder, err.Error())
		return err
	}
	if err == nil && w == wr && wr.SnapshotFailed != failed {
		err = fmt.Errorf("the storage sets SnapshotFailed to %v for the snapshot received, want %v",
			failed, wr.SnapshotFailed)
	}
	wr.SnapshotFailed = failed
	if err != nil {
		return t.fail("the storage does not accept write %d: %v", wr.Seq, err)
	}
	if t.log != nil {
		t.ioBudget.Note(t.log, wr)
	}
	t.shortened = t.shortened || wr.Truncate != 0 || wr.Reset
	return nil
}

func (t *shadowedStorage) appendOwn(wr *replica.Write) error {
	if t.log == nil {
		return t.own.Append(wr)
	}
	return t.lender.append(t.own, wr)
}

// trim has an idle log return the space that it keeps for reuse. It returns an error if the log keeps more than it needs.
func (t *shadowedStorage) trim() error {
	log := t.own.(*wal.Log)
	if err := t.burn(log.Trim); err != nil {
		return t.fail("the storage cannot be trimmed: %v", err)
	}
	t.ioBudget.NoteTrim()
	if t.log.RemovalDue(log) {
		t.removeObsolete()
	}
	return t.ioBudget.CheckTrimmed(t.log, log)
}

// Sync implements replica.Storage.
func (t *shadowedStorage) Sync(upto uint64) error {
	if err := t.own.Sync(upto); err != nil {
		return t.fail("the storage does not sync up to write %d: %v", upto, err)
	}
	if t.log != nil {
		excessIO, leftovers := t.ioBudget.Check(t.log, t.own.(*wal.Log), t.memory)
		t.h.failIf(propertyDiskWork, excessIO)
		t.h.failIf(propertyLeftovers, leftovers)
		if t.shortened && t.h.w.scenario.Journal {
			t.tryRestart()
		}
	}
	t.shortened = false
	return nil
}

// tryRestart checks what a restart would find now. A journal keeps the entries that its log has removed, but only until
// the next write, and real restarts seldom come in between.
func (t *shadowedStorage) tryRestart() {
	found, err := t.log.On(t.log.Files.Durable()).Open()
	if err != nil {
		_ = t.fail("after entries were removed and that was synced, the storage would not open: %v", err)
	} else if _, _, ok := simdisk.Survivors(t.memory, &found.State); !ok {
		want, _ := simdisk.AfterPowerLoss(t.memory, 0, 0)
		_ = t.fail("after entries were removed and that was synced, the storage would open with %s%s; want %s",
			simdisk.StateText(&found.State), simdisk.RepairsText(found.Repairs), simdisk.StateText(&want))
	}
}

// failSync calls Sync while every fsync fails, and reports whether the storage returns an error. A storage that does
// not must keep the writes that it has declared durable. A user's Disk is not called.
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
	from := &streamRecorder{from: src, copied: t.snapshotBuffer[:0]} // src can be read only once
	if t.log != nil {
		from.lender = &t.lender
	}
	err := t.burn(func() error { return t.own.SaveSnapshot(s, from) })
	t.snapshotBuffer = from.copied
	t.ioBudget.NoteSave(uint64(len(from.copied)))
	if err != nil {
		_ = t.memory.SaveSnapshot(&same, cutOff{}) // the shadow must not have the snapshot either
	} else {
		_ = t.memory.SaveSnapshot(&same, simdisk.Bytes(from.copied))
	}
	switch {
	case err == nil && s.Size == same.Size && s.Checksum == same.Checksum:
		return nil
	case err == nil:
		return t.fail(
			"the storage saves a snapshot of %v as %d bytes with checksum %#x, want %d bytes with checksum %#x (replica.Sum)",
			s.EntryID, s.Size, s.Checksum, same.Size, same.Checksum)
	case from.failed, t.log != nil && errors.Is(err, vfs.ErrFull):
		return err
	}
	return t.fail("the storage does not save a snapshot of %v: %v", s.EntryID, err)
}

// A streamRecorder forwards a stream and keeps a copy. It distinguishes a failure of the stream from one of the writer.
type streamRecorder struct {
	from   io.WriterTo
	to     io.Writer
	lender *lender // nil for a user's disk
	copied []byte
	broken bool // the writer has failed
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
func (s *streamRecorder) Write(b []byte) (n int, err error) {
	s.copied = append(s.copied, b...)
	if s.lender != nil {
		n, err = s.lender.writeTo(s.to, b)
	} else {
		n, err = s.to.Write(b)
	}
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

// repaired counts coverage marks for the corruption that a start has found.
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
