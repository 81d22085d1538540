package replica

import (
	"errors"
	"fmt"
	"io"

	"github.com/seaworthy-raft/seaworthy/core"
)

// Storage persists a replica's hard state, log, latest snapshot and boot number. It combines the roles of
// hashicorp/raft's LogStore, StableStore and SnapshotStore. Package wal implements it on disk.
//
// A single owner calls Open, Append and Sync, one at a time. Only synced writes are guaranteed to survive a crash or a
// power loss. Of the writes appended since the last Sync, the following may survive:
//
//   - Any prefix of the log writes, in the order of Append. Each write survives entirely or not at all. A snapshot
//     survives if the write that completes or publishes it does.
//   - Independently, any one of the hard states. If none does, the last synced hard state remains.
//
// If a write contains both a log change and a hard state, either may survive without the other. Every implementation
// must pass the tests in package storagetest, which check all of this.
//
// SaveSnapshot, ReadSnapshot and OpenSnapshot may be called concurrently with Append and Sync. A durable snapshot is
// immutable, and a saved one is invisible until it is published.
type Storage interface {
	// Open recovers the stored state. It is the first call after each start. It increments the boot number, which
	// starts at 1. Everything that it returns must be durable, including the boot number. On a new disk it returns the
	// State for bootstrapping or joining a cluster; see core.State. If durable data is unreadable, Open either returns
	// what it can read and sets HardState.Missing, or fails with ErrCorrupt.
	Open() (Opened, error)

	// Append adds a write without making it durable. The storage must copy whatever it retains, except for entry data,
	// which is immutable. If the write completes a received snapshot, Append verifies the snapshot's size and checksum;
	// on a mismatch it discards the snapshot and sets w.SnapshotFailed. After any error other than ErrFull, the caller
	// must not write again.
	//
	// Append returns ErrWriteOrder for a write that cannot follow the previous ones: a Seq that does not increase,
	// entries that leave a gap or overlap, a truncation beyond the end of the log or into its compacted part, a
	// compaction or reset that no snapshot covers, or a chunk out of sequence. It returns ErrNoSnapshot for the
	// publication of a snapshot that was not saved.
	Append(w *Write) error

	// Sync makes every write with a Seq up to upto durable (fsync). After an error it is unknown what is durable, and
	// the caller must not write again: a retried Sync could succeed although the data is lost.
	Sync(upto uint64) error

	// SaveSnapshot durably stores src, a snapshot of the local state machine at the position in s, using bounded
	// memory. It sets s.Size and s.Checksum. The snapshot stays invisible until a write with Publish makes it the
	// latest; before that, a crash or the next SaveSnapshot discards it. An error, whether from src or from the disk,
	// means only that this snapshot was not saved. The storage remains usable, and a later call may succeed.
	SaveSnapshot(s *core.Snapshot, src io.WriterTo) error

	// ReadSnapshot reads from a durable snapshot at offset into p and returns the number of bytes read. It reads fewer
	// than len(p) bytes only at the end of the snapshot, and the error is then nil. It is called for one chunk at a
	// time. If the snapshot is released meanwhile, it may fail.
	ReadSnapshot(s *core.Snapshot, offset uint64, p []byte) (int, error)

	// OpenSnapshot opens a durable snapshot for sequential reading. A read error means that the disk has lost or
	// corrupted durable data.
	OpenSnapshot(s *core.Snapshot) (io.ReadCloser, error)
}

// Opened is the state that a Storage recovers at startup.
type Opened struct {
	Boot core.Boot
	// State is the input for core.New: the hard state, the latest snapshot, and the entries that connect to it.
	State core.State
	// Dropped is the reason why recovery discarded the log, and DroppedEntries is the number of entries discarded, which
	// may be zero. This is harmless: the snapshot supersedes them, and only the write that would have deleted them was lost.
	Dropped        DropReason
	DroppedEntries int
	// Repairs lists the corruption that the storage found and how it was handled. If State.HardState.Missing is set,
	// entries were lost, and the leader will send them again.
	Repairs []Repair
	// Fetches says that Append serves Write.Fetch. That is optional; see Retention.
	Fetches bool
}

// Repair describes corruption, or a torn write, that a Storage found at startup.
type Repair struct {
	Kind   RepairKind
	File   string
	Offset int64
	What   string
}

func (r Repair) String() string {
	return fmt.Sprintf("%v: %s at %d: %s", r.Kind, r.File, r.Offset, r.What)
}

// RepairKind classifies a Repair.
type RepairKind uint8

const (
	// RepairTorn: an unsynced write was incomplete and has been discarded.
	RepairTorn RepairKind = iota + 1
	// RepairSector: corrupt data was reconstructed.
	RepairSector
	// RepairMissing: durable entries are unreadable, but the ID of the last one is known.
	RepairMissing
	// RepairTail: durable entries are unreadable, and their IDs are lost too.
	RepairTail
	// RepairSnapshot: the latest snapshot is unreadable.
	RepairSnapshot
	// RepairCopy: one of several redundant copies was corrupt and has been rewritten from another.
	RepairCopy
	// RepairFounding: the initial configuration is unreadable. The replica learns the membership from a leader.
	RepairFounding
)

var repairNames = [...]string{"none", "torn write", "rebuilt", "entries missing", "tail missing", "snapshot missing", "copied again", "founding members missing"}

func (k RepairKind) String() string {
	if int(k) < len(repairNames) {
		return repairNames[k]
	}
	return "invalid"
}

// DropReason is the reason why recovery discarded the log.
type DropReason uint8

const (
	DropNone DropReason = iota
	// DropBehind: the log ends before the snapshot. Either the snapshot came from a leader, or it covers entries that
	// were applied before they were durable locally.
	DropBehind
	// DropConflict: the log has a different entry at the snapshot's index, so that entry and
	// all after it were never committed.
	DropConflict
)

var dropNames = [...]string{"none", "ends before the snapshot", "conflicts with the snapshot"}

func (d DropReason) String() string {
	if int(d) < len(dropNames) {
		return dropNames[d]
	}
	return "invalid"
}

// Errors returned by a Storage. I/O errors from the disk are returned wrapped.
var (
	// ErrGap: entries are missing between the snapshot and the log. The disk has lost something
	// that was durable.
	ErrGap = errors.New("replica: gap between snapshot and log")
	// ErrCorrupt: the data on disk differs from what was written.
	ErrCorrupt = errors.New("replica: corrupt storage")
	// ErrNoSnapshot: there is no such snapshot, or it has been released.
	ErrNoSnapshot = errors.New("replica: no such snapshot")
	// ErrWriteOrder: a write does not continue the previous writes.
	ErrWriteOrder = errors.New("replica: write out of order")
	// ErrFull: the disk is full. Append has changed nothing, and the caller may retry the same write once space is
	// available.
	ErrFull = errors.New("replica: the disk is full")
)

// Write is one write to the storage: either the output of one core step or the publication of a local snapshot. The
// replica sets every field except SnapshotFailed, ChunkErr and the result of Fetch. The host and the storage must not
// modify them.
type Write struct {
	// Seq numbers the writes consecutively in order of submission. It restarts at 1 after each Open.
	Seq uint64

	HardStateSet bool
	HardState    core.HardState

	// Changes to the log, carried out in the order Reset, Truncate, Entries, Compact, with the
	// meanings they have in core.Ready. After a Reset the log begins at the position of the
	// snapshot ResetTo.
	Reset    bool
	ResetTo  core.Snapshot
	Truncate core.Index
	Entries  []core.Entry
	Compact  core.Index
	// Mark identifies the log after this write.
	Mark core.LogMark

	// Chunk, if ChunkSet is true, is the next part of a snapshot that is being received. Chunks arrive in order and
	// without gaps. A chunk at offset zero starts a new snapshot and discards an unfinished one. With the last chunk
	// the snapshot becomes the latest, unless one with the same or a later index exists, in which case it is discarded.
	ChunkSet bool
	Chunk    core.SnapshotChunk
	// Publish, if PublishSet is true, is a snapshot that SaveSnapshot has stored. It becomes the latest, unless one
	// with the same or a later index exists, in which case it is discarded.
	PublishSet bool
	Publish    core.Snapshot
	// Released are snapshots whose bytes may be deleted once this write is durable. The latest
	// one is never among them; some may be gone already.
	Released []core.Snapshot

	// The next three fields are zero unless the storage has set Opened.Fetches.
	//
	// Keep, if not zero, is the first compacted entry that may still be fetched, as of this write. The storage should keep
	// the compacted entries from there on, or as many of the latest as take KeepBytes on its disk. It may give them up
	// when the disk is full, and need not recover them.
	Keep      core.Index
	KeepBytes uint64
	// Fetch, if not nil, asks Append to read entries. Such a write changes nothing.
	Fetch *Fetch

	// SnapshotFailed is set by Append when Chunk was the last one and the bytes received do not
	// match the snapshot's size and checksum.
	SnapshotFailed bool
	// ChunkErr may be set by Append to the reason why it cannot store the snapshot of Chunk, for the host to report.
	ChunkErr error

	// core is set if the write came from a core step, so that its completion must be reported to the core.
	core bool
	// chunkData is the memory of Chunk.Data and Chunk.Compressed, reused from write to write.
	chunkData []byte
}

// ChangesLog reports whether w is a log write, that is, whether it changes entries or snapshots. Log writes survive a
// power loss in order; see Storage. Other writes contain only a hard state, or nothing that must survive.
func (w *Write) ChangesLog() bool {
	return w.Reset || w.Truncate != 0 || len(w.Entries) > 0 || w.Compact != 0 ||
		w.ChunkSet || w.PublishSet || len(w.Released) > 0
}

// Bytes returns roughly how many bytes the write puts on disk.
func (w *Write) Bytes() uint64 {
	n := uint64(len(w.Chunk.Data))
	for i := range w.Entries {
		n += w.Entries[i].Bytes()
	}
	return n
}

// Recover turns the contents of a disk into the input for core.New; Storage implementations call it from Open. found
// holds the hard state, the latest durable snapshot, and the log with its base. If the log ends before the snapshot or
// conflicts with it, the log is dropped. Otherwise it is kept entirely, including entries before the snapshot.
//
// If the result has Dropped set, the log's base has moved to the snapshot, even if there were no entries to drop. The
// storage must then delete its entries and store the new base before it appends.
//
// The error wraps ErrGap if there is a gap between the snapshot and the log, and ErrCorrupt if the entries' indexes,
// terms or chain digests are inconsistent. It names the entry.
func Recover(boot core.Boot, found core.State) (Opened, error) {
	at, digest := found.Base, found.BaseDigest
	snap := &found.Snapshot
	if at.Index > snap.Index {
		return Opened{}, fmt.Errorf("%w: the log begins after %v, but the snapshot is at %v", ErrGap, at, snap.EntryID)
	}
	matches := at == snap.EntryID
	if at.Index == snap.Index && (!matches || digest != snap.Digest) {
		// Both the log up to its base and the snapshot were committed, so they must agree.
		return Opened{}, fmt.Errorf("%w: the log's base is %v with digest %x, but the snapshot is at %v with digest %x",
			ErrCorrupt, at, digest, snap.EntryID, snap.Digest)
	}
	for i := range found.Entries {
		e := &found.Entries[i]
		if e.Index != at.Index+1 || e.Term < at.Term || e.Digest != e.Chain(digest) {
			return Opened{}, brokenLink(at, e, i == 0)
		}
		at, digest = e.EntryID, e.Digest
		if at == snap.EntryID {
			if digest != snap.Digest {
				return Opened{}, fmt.Errorf("%w: entry %v has digest %x, but the snapshot there has %x",
					ErrCorrupt, at, digest, snap.Digest)
			}
			matches = true
		}
	}
	o := Opened{Boot: boot, State: found}
	if matches {
		return o, nil
	}
	o.DroppedEntries = len(found.Entries)
	o.Dropped = DropConflict
	if at.Index < snap.Index {
		o.Dropped = DropBehind
	}
	o.State.Base, o.State.BaseDigest, o.State.BaseTime = snap.EntryID, snap.Digest, snap.Time
	o.State.Entries = nil
	return o, nil
}

// brokenLink says why e cannot follow the position before it, which is the log's base if e is the first entry.
func brokenLink(before core.EntryID, e *core.Entry, first bool) error {
	what := "entry"
	if first {
		what = "the log's base"
	}
	if e.Index != before.Index+1 || e.Term < before.Term {
		return fmt.Errorf("%w: entry %v follows %s %v", ErrCorrupt, e.EntryID, what, before)
	}
	return fmt.Errorf("%w: entry %v does not continue the digest of %s %v", ErrCorrupt, e.EntryID, what, before)
}
