package simdisk

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/host/threshold"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/wal"
)

// A log that writes everything twice, syncs more often than necessary, or leaks files still meets all its guarantees.
// So the simulator also audits the log's I/O and its list of files. The budget is derived from the writes that the log
// is given; package wal explains why it needs that much.

// An IOBudget audits what one process does to the files of its disk. All counts begin when the process opens the log.
type IOBudget struct {
	before  uint64 // vfs.Mem.Work when the log was opened
	allowed uint64 // the most writes and syncs that the log can have needed
	bytes   uint64 // the most bytes that it can have needed to write
	pending uint64 // the bytes of the entries in the log's buffer
	hard    core.HardState
	began   int64 // wal.Log.Written when the log was opened

	// The log needs the entries after compact. marks map values of highest to the bytes written at the time; the first
	// mark is the latest one that compaction covers. most is the largest number of bytes that the log has needed at once.
	compact core.Index
	keep    core.Index // of the last write; the log needs the entries from there on too
	marks   []logMark
	most    int64
	// highest is the highest index that any process has written to this disk. A segment stays until compaction covers the
	// index at which it ended, even if a truncation or the loss of a snapshot has since made the log shorter.
	highest core.Index

	filesChanged bool // the list of files may have changed since the last check
}

type logMark struct {
	highest core.Index
	written int64
}

// The cost of each operation, in writes and syncs. The hard state is in two files, each of which is written and synced.
// To switch segments, the log writes, ends and syncs the old one; fills, syncs, begins, syncs and renames the new one;
// and records it in the state. The end of a snapshot and its table are written, synced and renamed. A sync writes a
// frame before and a mark after its fsync, which counts twice, because a redundant one is not a bug.
const (
	syncWork     = 4
	stateWork    = 6
	segmentWork  = 12 + stateWork
	snapshotWork = 6
	// slackWork covers what a process does only once.
	slackWork = 2 * segmentWork
)

// logBlocks is the overhead of a frame in blocks: its header, its parity, and the rest of the last block.
const logBlocks = 3

// stretchBytes is how much the log buffers, and how much it writes between two synced marks.
const stretchBytes = 1 << 20

// growingSegments returns how many segments may be smaller than Options.SegmentBytes. With a journal and lowered
// thresholds, they grow by a factor of four from one block to at most 64 KiB.
func (d *Disk) growingSegments() int64 {
	if d.journaled && d.Shift != 0 {
		return 4
	}
	return 0
}

// Begin starts counting for a process that has just opened log on disk d, and found this state.
func (f *IOBudget) Begin(d *Disk, l *wal.Log, found *core.State) {
	highest := max(f.highest, EndOf(found).Index)
	*f = IOBudget{
		before: d.Files.Work, hard: found.HardState, began: l.Written(), most: l.Written(),
		highest: highest, compact: found.Base.Index,
		marks: append(f.marks[:0], logMark{}, logMark{highest, l.Written()}), filesChanged: true,
	}
}

// NoteFull accounts for an append that failed because the disk is full. The log may have started a segment for it, and
// will do so again when the append is retried.
func (f *IOBudget) NoteFull() { f.allowed += segmentWork }

// NoteTrim adds the cost of wal.Log.Trim.
func (f *IOBudget) NoteTrim() { f.allowed += syncWork + stateWork }

// Note adds the cost of a write to disk d to the budget.
func (f *IOBudget) Note(d *Disk, w *replica.Write) {
	if h := w.HardState; w.HardStateSet {
		h.Commit = f.hard.Commit
		if h != f.hard || !w.ChangesLog() {
			f.allowed += stateWork
		}
		f.hard = w.HardState
	}
	if n := len(w.Entries); n > 0 {
		f.highest = max(f.highest, w.Entries[n-1].Index)
		for i := range w.Entries {
			f.bytes += 2 * w.Entries[i].Bytes()
			f.pending += w.Entries[i].Bytes()
		}
	}
	if int64(f.pending) >= threshold.Bytes[int64](d.Shift, stretchBytes) {
		f.noteFrame(d)
	}
	f.compact, f.keep = max(f.compact, w.Compact), w.Keep
	if w.Reset {
		f.compact = w.ResetTo.Index
		f.highest = max(f.highest, w.ResetTo.Index)
	}
	if w.ChunkSet && w.Chunk.Offset == 0 {
		f.NoteSave(w.Chunk.Snapshot.Size)
	}
	f.filesChanged = f.filesChanged || w.PublishSet || w.ChunkSet || len(w.Released) > 0
}

// noteFrame adds the overhead of the frame in which the log writes its buffer, when that is full and at each sync.
func (f *IOBudget) noteFrame(d *Disk) {
	f.bytes += logBlocks * uint64(d.Options.BlockBytes)
	f.pending = 0
}

// NoteSave adds the cost of writing a snapshot of the given size, in blocks of 256 KiB.
func (f *IOBudget) NoteSave(bytes uint64) {
	f.allowed += snapshotWork + bytes>>18
	f.filesChanged = true
}

// inUseMax bounds the open files of a log: two copies of its state, the current and the next segment, two snapshots
// being written and two being read.
const inUseMax = 8

// Check audits the files of disk d after log has synced them. The reference storage holds the same writes as log.
// Check returns excessIO if the log has exceeded its budget, and leftovers if it keeps files that it does not need.
func (f *IOBudget) Check(d *Disk, log *wal.Log, reference *replica.Memory) (excessIO, leftovers error) {
	if n := d.Files.InUse; n > inUseMax {
		return nil, fmt.Errorf("the log has %d files open; want at most %d", n, inUseMax)
	}
	written, segment, block := log.Written(), d.Options.SegmentBytes, int64(d.Options.BlockBytes)
	f.allowed += syncWork
	f.noteFrame(d)
	// Any two consecutive segments together hold more bytes than fit into one.
	segments := (written - f.began) * 2 / segment
	segments += d.growingSegments()
	// A full buffer is written before the Sync, and a long stretch of log is recorded in the state.
	stretches := (written - f.began) * 2 / threshold.Bytes[int64](d.Shift, stretchBytes)
	allowed := slackWork + f.allowed + uint64(segments)*segmentWork + uint64(stretches)*stateWork
	if done := d.Files.Work - f.before; done > allowed {
		return fmt.Errorf(
			"since it was opened, the log has written to its files, or synced them, %d times; want at most %d",
			done, allowed), nil
	}
	if most := int64(f.bytes) + segments*logBlocks*block + segment; written-f.began > most {
		return fmt.Errorf("since it was opened, the log has written %d bytes; want at most %d",
			written-f.began, most), nil
	}
	if end := f.marks[len(f.marks)-1]; written-end.written >= segment {
		f.marks = append(f.marks, logMark{f.highest, written})
	}
	for len(f.marks) > 1 && f.marks[1].highest <= f.compact && (f.keep == 0 || f.marks[1].highest < f.keep) {
		f.marks = f.marks[1:]
	}
	f.most = max(f.most, written-f.marks[0].written)
	if logs, hards := reference.Unsynced(); f.filesChanged && logs+hards == 0 && !d.RemovalDue(log) {
		f.filesChanged = false
		return nil, cmp.Or(f.checkNames(d, reference.Snapshots()), checkUsage(d, log))
	}
	return nil, nil
}

// CheckTrimmed returns an error if log, which has just been trimmed, has more segments than its entries need. A peak in
// the past is no reason then.
func (f *IOBudget) CheckTrimmed(d *Disk, log *wal.Log) error {
	names, _ := d.Files.Names()
	segments := 0
	for _, name := range names {
		if strings.HasPrefix(name, "log-") {
			segments++
		}
	}

	needed := log.Written() - f.marks[0].written
	if most := int(2*needed/d.Options.SegmentBytes+d.growingSegments()) + 2; segments > most {
		return fmt.Errorf("after Trim, the log has %d segments for at most %d bytes; want at most %d: %s",
			segments, needed, most, strings.Join(names, " "))
	}
	if u := log.Usage(); u.SpareBytes != 0 || (u.BacklogBytes != 0 && f.keep == 0) {
		return fmt.Errorf("after Trim, the log reports %+v", u)
	}
	if log.Usage().Full && d.Files.Room == 0 {
		err := log.Sync(0)
		if u := log.Usage(); err != nil || (u.Full && !u.Preallocating) {
			return fmt.Errorf("the disk has space again, but after a Sync without writes the log reports %+v; error: %v", u, err)
		}
	}
	return checkUsage(d, log)
}

// checkUsage returns an error if what log reports about its files is untrue. It must have removed the obsolete ones.
func checkUsage(d *Disk, log *wal.Log) error {
	u := log.Usage()
	var segments, spare int64
	hasSnapshot := u.SnapshotBytes == 0
	names, _ := d.Files.Names()
	for _, name := range names {
		f, err := d.Files.Open(name)
		if err != nil {
			return err
		}
		size, err := f.Size()
		if err := cmp.Or(err, f.Close()); err != nil {
			return err
		}

		switch {
		case name == spareName:
			spare = size
		case strings.HasPrefix(name, "log-"):
			segments += size
		case strings.HasPrefix(name, "snapshot-"):
			hasSnapshot = hasSnapshot || (u.SnapshotBytes < size && size <= u.SnapshotBytes+snapshotTrailerMax)
		}
	}

	wrong := ""
	switch {
	case !hasSnapshot:
		wrong = "no snapshot has that size"
	case u.Preallocating: // the log does not know how far that has come
	case u.SegmentsBytes != segments+spare:
		wrong = fmt.Sprintf("its segments have %d bytes, and the next one %d", segments, spare)
	case spare > 0 && u.UnallocatedBytes != u.NextBytes-spare && !d.journaled: // with a journal, segments grow
		wrong = fmt.Sprintf("its next segment has %d bytes", spare)
	}
	if wrong != "" {
		return fmt.Errorf("the log reports %+v, but %s: %s", u, wrong, strings.Join(names, " "))
	}
	return nil
}

// snapshotTrailerMax bounds what follows the blocks of a snapshot: their table, and its configuration.
const snapshotTrailerMax = 2 << 10

// spareName is the file in which a log prepares its next segment.
const spareName = "log-new"

// checkNames returns an error if the disk has an unneeded file. It may have kept snapshots, as many segments as the log
// has ever needed, and as many again for reuse. Quarantined files may stay until no entries are missing.
func (f *IOBudget) checkNames(d *Disk, kept int) error {
	names, _ := d.Files.Names()
	segments, snapshots, damaged, other := 0, 0, 0, ""
	for _, name := range names {
		switch {
		case strings.HasPrefix(name, "damaged-"):
			damaged++
		case name == spareName && d.Threads.Background:
		case name == spareName:
			other = name
		case strings.HasPrefix(name, "log-"):
			segments++
		case strings.HasPrefix(name, "snapshot-"):
			snapshots++
		}
	}
	what := ""
	most := 2 * (int(2*f.most/d.Options.SegmentBytes+d.growingSegments()) + 2)
	switch {
	case other != "":
		what = "it has left the file " + other
	case snapshots > kept:
		what = fmt.Sprintf("it has %d snapshots; want %d", snapshots, kept)
	case damaged > 0 && f.hard.Missing == (core.EntryID{}):
		what = "nothing is missing, and there are damaged files"
	case segments > most:
		what = fmt.Sprintf("the log has %d segments; it has never needed more than %d", segments, most)
	default:
		return nil
	}
	return fmt.Errorf("%s: %s", what, strings.Join(names, " "))
}
