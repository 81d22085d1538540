package simdisk

import (
	"fmt"
	"strings"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/wal"
)

// A log that writes everything twice, syncs its files more often than it must, or leaves files that nobody needs, keeps all its
// promises and answers every question rightly. So its files are watched too: how much is done to them, and which there are. What a
// log may do is derived from the writes that it is given; package wal says why it needs that much.

// files is what one process does to the files of its disk. All counts are since it has opened them.
type IOBudget struct {
	before  uint64 // vfs.Mem.Work when it has opened them
	allowed uint64 // so many writes and syncs were needed since, at most
	bytes   uint64 // that the log may have written
	hard    core.HardState
	began   int64 // wal.Log.Written when it was opened

	// The log needs what was written after compact. marks say how far it was written when it ended there; the first is the last one
	// that is covered. most is how much of it was needed at once, in bytes.
	compact core.Index
	last    core.Index
	marks   []logMark
	most    int64

	filesChanged bool // there may be other files than when they were last looked at
}

type logMark struct {
	last    core.Index
	written int64
}

// What things take, in writes and syncs. The state is in two files, and each is written and synced. A segment is filled, synced,
// begun, synced and named, after the last one was written, ended and synced; then the state says so. The end of a snapshot and its
// table are written, synced and named. Each sync counts twice: a log that makes sure of it does no wrong.
const (
	syncWork     = 3
	stateWork    = 6
	segmentWork  = 12 + stateWork
	snapshotWork = 6
	// slackWork is for what a process does once.
	slackWork = 2 * segmentWork
)

// logBlocks is how many blocks a sync writes beside what it is for: the header of a frame, its parity, and what is left of the last
// block.
const logBlocks = 3

// Begin starts counting for a process that has just opened log on disk d, and found this state.
func (f *IOBudget) Begin(d *Disk, l *wal.Log, found *core.State) {
	last := EndOf(found).Index
	*f = IOBudget{
		before: d.Files.Work, hard: found.HardState, began: l.Written(), most: l.Written(),
		last: last, compact: found.Base.Index,
		marks: append(f.marks[:0], logMark{}, logMark{last, l.Written()}), filesChanged: true,
	}
}

// NoteFull accounts for an append that failed because the disk is full. The log may have started a segment for it, and
// will do so again when the append is retried.
func (f *IOBudget) NoteFull() { f.allowed += segmentWork }

// note notes what a write is worth.
func (f *IOBudget) Note(w *replica.Write) {
	if h := w.HardState; w.HardStateSet {
		if h.Commit = f.hard.Commit; h != f.hard || !w.ChangesLog() {
			f.allowed += stateWork
		}
		f.hard = w.HardState
	}
	if n := len(w.Entries); n > 0 {
		f.last = w.Entries[n-1].Index
		for i := range w.Entries {
			f.bytes += 2 * w.Entries[i].Bytes()
		}
	}
	f.compact = max(f.compact, w.Compact)
	if w.Reset {
		f.compact, f.last = w.ResetTo.Index, w.ResetTo.Index
	}
	if w.ChunkSet && w.Chunk.Offset == 0 {
		f.NoteSave(w.Chunk.Snapshot.Size)
	}
	f.filesChanged = f.filesChanged || w.PublishSet || w.ChunkSet || len(w.Released) > 0
}

// noteSave notes that a snapshot of that size is to be written. Its blocks are of 256 KiB.
func (f *IOBudget) NoteSave(bytes uint64) {
	f.allowed += snapshotWork + bytes>>18
	f.filesChanged = true
}

// inUseMax is how many files a log has open: the two copies of its state, a segment and the next one, and two snapshots that are written and two
// that are read.
const inUseMax = 8

// Check audits the files of disk d after log has synced them. The reference storage holds the same writes as log.
// Check returns excessIO if the log has exceeded its budget, and leftovers if it keeps files that it does not need.
func (f *IOBudget) Check(d *Disk, log *wal.Log, reference *replica.Memory) (excessIO, leftovers error) {
	if n := d.Files.InUse; n > inUseMax {
		return nil, fmt.Errorf("the log has %d files open; want at most %d", n, inUseMax)
	}
	written, segment, block := log.Written(), d.Options.SegmentBytes, int64(d.Options.BlockBytes)
	f.allowed += syncWork
	f.bytes += logBlocks * uint64(block)
	// Any two consecutive segments together hold more bytes than fit into one.
	segments := (written - f.began) * 2 / segment
	if done, allowed := d.Files.Work-f.before, slackWork+f.allowed+uint64(segments)*segmentWork; done > allowed {
		return fmt.Errorf("since it was opened, the log has written to its files, or synced them, %d times; want at most %d",
			done, allowed), nil
	}
	if most := int64(f.bytes) + segments*logBlocks*block + segment; written-f.began > most {
		return fmt.Errorf("since it was opened, the log has written %d bytes; want at most %d", written-f.began, most), nil
	}
	if end := f.marks[len(f.marks)-1]; written-end.written >= segment {
		f.marks = append(f.marks, logMark{f.last, written})
	}
	for len(f.marks) > 1 && f.marks[1].last <= f.compact {
		f.marks = f.marks[1:]
	}
	f.most = max(f.most, written-f.marks[0].written)
	if logs, hards := reference.Unsynced(); f.filesChanged && logs+hards == 0 {
		f.filesChanged = false
		return nil, f.checkNames(d, reference.Snapshots())
	}
	return nil, nil
}

// checkNames: there is no file that nobody needs. The snapshots are those that the memory beside the disk has too. The log has the
// segments that it needed at some time, and as many again that are to become the next ones. Damaged files stay until nothing is
// missing.
func (f *IOBudget) checkNames(d *Disk, kept int) error {
	names, _ := d.Files.Names()
	segments, snapshots, damaged, other := 0, 0, 0, ""
	for _, name := range names {
		switch {
		case strings.HasPrefix(name, "damaged-"):
			damaged++
		case name == "log-new":
			other = name
		case strings.HasPrefix(name, "log-"):
			segments++
		case strings.HasPrefix(name, "snapshot-"):
			snapshots++
		}
	}
	what := ""
	most := 2 * (int(2*f.most/d.Options.SegmentBytes) + 2)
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
