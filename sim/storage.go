package sim

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/choice"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim/check"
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
type twin struct {
	h      *host
	disk   Disk
	log    *logDisk        // the disk, unless the user has brought one
	own    replica.Storage // of this process
	memory *replica.Memory
	losses choice.Stream // decides what a power loss takes
	cut    bool          // the process has ended, and it is not known yet which writes survived
	closed bool          // the process has closed it, and no other has opened it since
	scarce bool          // there was little room for the snapshot that is being received
	spoilt bool          // no start may find anything on this disk
	tries  int           // starts that found no room
	heard  []byte        // memory for the stream of a snapshot
	chores files         // of this process
}

// newTwin makes the disk of a host, and the memory beside it.
func newTwin(h *host, founding core.Configuration) *twin {
	w := h.w
	t := &twin{h: h, memory: replica.NewMemory(founding), losses: w.stream("disk/own", h.index, 0)}
	if w.options.Disk == nil {
		t.log = newLogDisk(w, h.index, founding)
		t.disk = t.log
	} else if t.disk = w.options.Disk(founding); t.disk == nil {
		w.misuse(PropertyDisk, "Options.Disk returns nil")
	}
	return t
}

func (t *twin) fail(format string, args ...any) error {
	err := fmt.Errorf(format, args...)
	t.h.w.failAt(Safety, t.h.index, PropertyStorage, err.Error())
	return err
}

// Open implements replica.Storage.
func (t *twin) Open() (replica.Opened, error) {
	var found replica.Opened
	var err error
	t.closed = false
	if t.log != nil && t.log.ready != nil {
		t.own, found = t.log.take()
	} else if t.own = t.disk.Start(); t.own != nil {
		found, err = t.own.Open()
	} else {
		t.h.w.misuse(PropertyDisk, fmt.Sprintf("%T.Start returns nil", t.disk))
		return replica.Opened{}, fmt.Errorf("sim: no storage")
	}
	if err != nil && (t.spoilt || t.log != nil && t.log.files.Room > 0 && errors.Is(err, replica.ErrFull)) {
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
	if t.log != nil && slices.ContainsFunc(found.Repairs, rebuilt) {
		again, err := t.log.onCopy().Open()
		if err != nil || slices.ContainsFunc(again.Repairs, rebuilt) {
			return found, t.fail("a start has rebuilt a sector%s, and on the same files the next one%s; error: %v", repairsText(found.Repairs), repairsText(again.Repairs), err)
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
	case !sameState(&found.State, &want.State):
		return found, t.fail("the storage opens with %s%s; want what was written and not lost: %s", stateText(&found.State), repairsText(found.Repairs), stateText(&want.State))
	}
	if t.log != nil {
		t.beginFiles(&found)
	}
	return found, nil
}

// survived has the memory lose what the disk has lost, or fails the run if the end of a process
// may not leave the disk in this state. It reports whether anything was lost.
func (t *twin) survived(found *replica.Opened) (lost bool, err error) {
	logs, hards := t.memory.Unsynced()
	keepLogs, keepHard, ok := survivors(t.memory, &found.State)
	if !ok {
		all, _ := after(t.memory, logs, hards)
		none, _ := after(t.memory, 0, 0)
		return false, t.fail("after the end of the process the storage opens with %s%s; want at least %s, and at most, with the last %d log writes and %d hard states, %s",
			stateText(&found.State), repairsText(found.Repairs), stateText(&none), logs, hards, stateText(&all))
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

// survivors returns which of the writes in m must have survived a power loss that has left this state, and whether there
// is an answer. Log writes and hard states survive independently of each other.
func survivors(m *replica.Memory, found *core.State) (keepLogs, keepHard int, ok bool) {
	keepLogs, keepHard = m.Unsynced()
	for ; keepHard >= 0; keepHard-- {
		if st, ok := after(m, 0, keepHard); ok && st.HardState == found.HardState {
			break
		}
	}
	for ; keepLogs >= 0; keepLogs-- {
		if st, ok := after(m, keepLogs, 0); ok && sameLog(found, &st) {
			break
		}
	}
	return keepLogs, keepHard, keepLogs >= 0 && keepHard >= 0
}

// after returns what m holds if power is lost and these writes survive.
func after(m *replica.Memory, keepLogs, keepHard int) (core.State, bool) {
	c := m.Clone()
	c.PowerLoss(keepLogs, keepHard)
	o, err := c.Open()
	return o.State, err == nil
}

// ends ends the process that has the storage, and reports whether anything was lost. On somebody else's disk that shows
// only at the next start.
func (t *twin) ends(w *world, power bool) bool {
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
	r := t.log.open()
	if r.err != nil {
		_ = t.fail("after the end of the process the storage does not open: %v", r.err)
		return false
	}
	t.log.ready = r
	lost, _ := t.survived(&r.found)
	return lost
}

// close has a process that ends in good order close its storage, unless a sync has failed. All that was appended is durable
// then, and no damage to it can be taken for a write that was cut short.
func (t *twin) close(h *host) {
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
func (t *twin) beginSync(w *world) {
	if logs, hards := t.memory.Unsynced(); t.log == nil || logs+hards == 0 {
		return
	}
	left := w.source.ChooseRange(t.losses, 0, 4)
	if left == 0 {
		return
	}
	files := t.log.files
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

func (t *twin) losePower(w *world) {
	t.disk.PowerLoss(func(n int) int {
		if n <= 1 {
			return 0
		}
		return int(w.source.ChooseRange(t.losses, 0, uint64(n)-1))
	})
}

// adopt has the memory hold what own, which was opened on this disk or on a copy, has found.
func (t *twin) adopt(own replica.Storage, found *replica.Opened) error {
	data, err := snapshotBytes(own, &found.State.Snapshot)
	if err == nil {
		t.memory.Replace(found, data)
	}
	return err
}

// snapshotBytes returns the stream of a snapshot; nil if s is none.
func snapshotBytes(from replica.Storage, s *core.Snapshot) ([]byte, error) {
	if s.IsZero() {
		return nil, nil
	}
	r, err := from.OpenSnapshot(s)
	if err != nil {
		return nil, err
	}
	data, err := io.ReadAll(r)
	return data, errors.Join(err, r.Close())
}

// rollBack puts the disk back to a backup; nil: to an empty one. The boot number goes back too, unless
// keepBoot.
func (t *twin) rollBack(backup *vfs.Mem, keepBoot bool) {
	boot := core.Boot(0)
	if keepBoot {
		if o, err := t.log.onCopy().Open(); err == nil {
			boot = o.Boot - 1
		}
	}
	t.log.rollBack(backup, boot)
	own := t.log.onCopy()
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
func (t *twin) Append(wr *replica.Write) error {
	err := t.own.Append(wr)
	full := t.log != nil && t.log.files.Room > 0
	if full && errors.Is(err, replica.ErrFull) {
		t.chores.allowed += segmentWork // in vain, and once more with the next try
		return err
	}
	if wr.ChunkSet {
		t.scarce = full || t.scarce && wr.Chunk.Offset > 0
	}
	failed := wr.SnapshotFailed
	if failed && !t.scarce {
		t.h.w.failAt(Safety, t.h.index, PropertyWholeSnapshot, fmt.Sprintf("the last chunk of snapshot %v has come, and the digest is another", wr.Chunk.Snapshot.EntryID))
		return nil
	}
	wr.SnapshotFailed = false
	w := wr
	if failed && t.scarce { // there was no room for the snapshot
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
	t.chores.note(wr)
	return nil
}

// Sync implements replica.Storage.
func (t *twin) Sync(upto uint64) error {
	if err := t.own.Sync(upto); err != nil {
		return t.fail("the storage does not sync up to write %d: %v", upto, err)
	}
	if t.log != nil {
		t.checkFiles()
	}
	return nil
}

// failSync is Sync while no file can be synced, and reports whether the storage says so. One that does not has to keep
// what it calls durable. A user's Disk is not asked: see there.
func (t *twin) failSync(upto uint64) bool {
	if t.log == nil {
		return true
	}
	files := t.log.files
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
func (t *twin) SaveSnapshot(s *core.Snapshot, src io.WriterTo) error {
	same := *s
	from := &stream{from: src, heard: t.heard[:0]} // it can be read only once
	err := t.own.SaveSnapshot(s, from)
	t.heard = from.heard
	t.chores.noteSave(uint64(len(from.heard)))
	if err != nil {
		_ = t.memory.SaveSnapshot(&same, cutOff{}) // it has none either
	} else {
		_ = t.memory.SaveSnapshot(&same, heard(from.heard))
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
type stream struct {
	from   io.WriterTo
	to     io.Writer
	heard  []byte
	broken bool // the writer
	failed bool
}

// WriteTo implements io.WriterTo.
func (s *stream) WriteTo(w io.Writer) (int64, error) {
	s.to = w
	n, err := s.from.WriteTo(s)
	s.failed = err != nil && !s.broken
	return n, err
}

// Write implements io.Writer.
func (s *stream) Write(b []byte) (int, error) {
	s.heard = append(s.heard, b...)
	n, err := s.to.Write(b)
	s.broken = s.broken || err != nil
	return n, err
}

// heard is a stream that has been heard.
type heard []byte

// WriteTo implements io.WriterTo.
func (h heard) WriteTo(w io.Writer) (int64, error) {
	n, err := w.Write(h)
	return int64(n), err
}

// ReadSnapshot implements replica.Storage.
func (t *twin) ReadSnapshot(s *core.Snapshot, offset uint64, p []byte) (int, error) {
	return t.own.ReadSnapshot(s, offset, p)
}

// OpenSnapshot implements replica.Storage.
func (t *twin) OpenSnapshot(s *core.Snapshot) (io.ReadCloser, error) { return t.own.OpenSnapshot(s) }

// sameState reports whether two starts have found the same state. The log of found may go
// further back.
func sameState(found, want *core.State) bool {
	return found.HardState == want.HardState && sameLog(found, want)
}

// sameLog reports the same of the log and the latest snapshot.
func sameLog(found, want *core.State) bool {
	s, o := &found.Snapshot, &want.Snapshot
	if !s.Same(o) || s.Digest != o.Digest || s.Time != o.Time ||
		!slices.Equal(s.Configuration.Voters, o.Configuration.Voters) ||
		!slices.Equal(s.Configuration.Outgoing, o.Configuration.Outgoing) ||
		!slices.Equal(s.Configuration.Learners, o.Configuration.Learners) {
		return false
	}
	early := len(found.Entries) - len(want.Entries)
	if early < 0 || found.Base.Index+core.Index(early) != want.Base.Index {
		return false
	}
	base, digest := found.Base, found.BaseDigest
	if early > 0 {
		e := &found.Entries[early-1]
		base, digest = e.EntryID, e.Digest
	}
	if base != want.Base || digest != want.BaseDigest {
		return false
	}
	for i := range want.Entries {
		a, b := &found.Entries[early+i], &want.Entries[i]
		if a.EntryID != b.EntryID || a.Kind != b.Kind || a.Time != b.Time || a.Digest != b.Digest || !bytes.Equal(a.Data, b.Data) {
			return false
		}
	}
	return true
}

func stateText(s *core.State) string {
	return fmt.Sprintf("term %d, vote %d, commit %d, missing %v, log from %v to %v, snapshot %v of %d voters",
		s.HardState.Term, s.HardState.Vote, s.HardState.Commit, s.HardState.Missing, s.Base, logEnd(s), s.Snapshot.EntryID, len(s.Snapshot.Configuration.Voters))
}

// repairsText lists what a storage says that it has found damaged.
func repairsText(list []replica.Repair) string {
	text := ""
	for _, r := range list {
		text += fmt.Sprintf(" (%v)", r)
	}
	return text
}

// rebuilt reports whether a sector could be put together from the others. That has to be written, or a second one next to it is one too many.
func rebuilt(r replica.Repair) bool { return r.Kind == replica.RepairSector }
