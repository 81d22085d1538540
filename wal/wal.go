package wal

import (
	"errors"
	"fmt"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/host/threshold"
	"github.com/seaworthy-raft/seaworthy/internal/snapio/logtail"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/vfs"
)

// This file has the Log, its fields, New and Close. A log keeps three things on the disk:
//
//	segments    preallocated files that hold the entries, in numbered frames. A frame is what one write to a segment adds: a
//	            header, and records such as "append these entries" or "truncate from here".
//	the meta    one small record, stored in both files vote-0 and vote-1: the hard state, the range of segments, and the
//	            number of a frame that is known to be durable.
//	snapshots   one file each. A snapshot is published by a record in a frame, which makes it the latest.
//
// The invariant is that, once Sync has returned, the next Open either returns every write that was appended before, or reports
// what corruption has destroyed. (recover.go names the one exception.) For example, with blocks of 4 KiB:
//
//	                     content    next.number   synced   offset   on the disk
//	Open                 empty      2             1        8 KiB    frame 1 begins the segment
//	Append entries 1-3   1 record   2             1        8 KiB    no change
//	Append entry 4       2 records  2             1        8 KiB    no change
//	Sync                 empty      3             2        16 KiB   frame 2 is durable; Mark notes that in the meta
//	Close                empty      3             2        16 KiB   the meta says that frame 2 is the last
//
// append.go has Append, sync.go has Sync, and hard_state.go says where the term, the vote and the commit index go. What only
// Open needs is in a recovery, which Open discards.

// Options configures a Log. Life, Founding and BlockBytes are used only to initialize a new directory.
type Options struct {
	// New allows Open to initialize an empty directory for a new replica. Never set it for a replica that has run
	// before: with an empty disk it has forgotten its votes and could vote twice.
	New bool
	// Life is the ID for a new directory. Choose it at random.
	Life Life
	// Founding is the cluster's initial configuration. Leave it zero for a replica that joins an existing cluster.
	Founding core.Configuration
	// SegmentBytes is the size of a segment, at most 4 GiB. Zero means 16 MiB. A larger write gets a larger segment.
	SegmentBytes int64
	// BlockBytes is the unit that the disk may corrupt at once, through a torn write or a media error. Zero means 4
	// KiB, the physical sector size of most disks. It must be a multiple of vfs.SectorBytes and at most 1 MiB, and is
	// fixed when the directory is initialized.
	BlockBytes int
	// Lock, if set (for example to a *sync.Mutex), allows other goroutines to call SaveSnapshot, ReadSnapshot and
	// OpenSnapshot concurrently with the owner's calls. It is held only briefly.
	Lock Locker
	// Background, if set, runs task on another goroutine, and returns a function that waits for it. The log then preallocates
	// each new segment while the previous one fills up, and notes in the vote files what is durable, without stalling a
	// write. The directory must be safe for concurrent use. Set Lock too: without it, about one write in each MiB still waits
	// for the task that writes the vote files.
	Background func(task func()) (wait func())
	// CheckDiscard, if set, is called before Open gives up a segment or snapshot that is absent or corrupt, and records its
	// entries as missing. Only a leader can replace them afterwards. If CheckDiscard returns an error, Open fails with it, and
	// has not modified the directory, except that it may have repaired the file with the initial configuration.
	//
	// file names the segment or snapshot. st has the latest known snapshot and the entries before any lost segment. Of the
	// older entries that LoadBytes keeps out of memory, it has only the configuration entries.
	CheckDiscard func(file string, st *core.State) error
	// LoadBytes, if not zero, makes Open set replica.Opened.Fetches, and return only about that many bytes of committed
	// entries, the latest ones. The others are described by core.State.Evicted, so the replica needs
	// replica.Options.Fetches. Zero means that Open returns the whole log, however large it is.
	LoadBytes uint64
	// DefersRemoval keeps Append, Sync and Trim from removing obsolete files, which can take long. The host calls
	// RemoveObsolete from another goroutine when Usage.Discarded has changed. The log still removes them before it saves
	// a snapshot, when the disk is full, and when it is closed.
	DefersRemoval bool
	// DefersMark keeps Sync from calling Mark, which costs a system call. The host calls Mark soon after a Sync that leaves
	// Usage.Unmarked set, for example once it has reported that Sync.
	DefersMark bool
}

// Log is a write-ahead log in a directory. It implements replica.Storage. A single owner must call its methods one at a
// time; with Options.Lock, other goroutines may save, read and open snapshots concurrently.
type Log struct {
	// These fields, and meta.life, do not change after Open, so any goroutine may read them.
	dir      vfs.Dir
	options  Options
	block    int                // the unit that the disk may corrupt at once, in bytes
	founding core.Configuration // see Founding
	journal  logtail.Journal    // shares fsyncs with other logs, or is nil
	shift    threshold.Shift    // zero except in the simulator

	// Options.Lock guards shared.
	shared sharedFiles
	// failed is the first error of a write or sync of the log. Nothing more is written once it is set: after a failed fsync,
	// the next one may succeed although the data is gone. Only the owner sets it, under Options.Lock, and so only other
	// goroutines need the lock to read it.
	failed error
	// saving belongs to the one SaveSnapshot that may run at a time.
	saving codec

	// All remaining fields belong to the owner, and need no lock.

	opened bool          // Open has succeeded, and Close has not been called
	order  replica.Order // rejects a write that does not continue the earlier ones

	// The meta (meta.go, hard_state.go, mark.go).
	meta         meta        // as last written; its commit index may be older than next.commit
	metaFiles    [2]vfs.File // vote-0 and vote-1
	metaUnsynced bool        // vote-0 has a write that a sync must still make durable, and copy to vote-1
	marks        durableMarks

	// The frames (append.go, sync.go). Between calls, meta.durable <= synced < next.number, and whatever is buffered fits into the
	// current segment, so that writing it cannot run out of space.
	image         image  // the log after all appended writes, including the buffered ones
	next          frame  // the header of the next frame, with the latest commit index
	synced        uint64 // the number of the last durable frame
	content       []byte // the buffered records, which become the next frame
	commitChanged bool   // next.commit waits for a frame, which is then due even without records
	frameBuffer   []byte // for encoding a frame; content may be a part of it, see writeBuffered

	// The segments (segment.go). The log consists of those from meta.firstSegment to meta.lastSegment.
	segment  vfs.File       // the last one, which takes the next frame
	size     int64          // of that file
	offset   int64          // of the next frame in it
	starts   []segmentStart // one for each segment of the log
	backlog  backlog        // earlier segments that a peer still needs
	free     []freeSegment  // earlier segments that can be recycled
	peak     int            // the most segments in use at once since Open or Trim; it bounds free
	prealloc preallocator

	// The journal (journal.go).
	tailInJournal bool         // the journal may hold a copy of buffered records
	journalTail   logtail.Tail // the argument of Store, which would otherwise be allocated

	// The snapshots (snapshot.go).
	incoming  *incoming // the one that is being received, or nil
	receiving codec
	released  []uint64 // files that become obsolete once a sync has made the record of a later snapshot durable

	// The files that await removal (obsolete.go, quarantine.go).
	discarded      uint64 // how many have become obsolete since Open
	removedUpTo    uint64 // the value of discarded at the last attempt to remove them
	hasQuarantined bool   // the directory has corrupt files that a recovery has kept

	// The figures for Usage, in bytes (usage.go).
	written       int64 // see Written
	skipped       int64 // the unused ends of the segments that were closed since Open
	snapshotBytes int64 // the size of the latest snapshot's data in its file
}

// sharedFiles is what the owner shares with the goroutines that save or read snapshots, fetch entries, or remove obsolete
// files. After Open, every access holds Options.Lock, which the method guard takes. The lock also guards the fields through
// which the tasks of Options.Background report their progress. It is never held during I/O.
type sharedFiles struct {
	snapshots []stored // the readable snapshots; the last one is the latest
	lastFile  uint64   // the highest number that a snapshot file has had
	saved     *stored  // a snapshot that SaveSnapshot has finished and no write has published yet, or nil
	sending   *source  // the open file that ReadSnapshot last read from, or nil
	leftovers []uint64 // unpublished snapshot files that could not be removed
	obsolete  []string // files that may be removed at any time
	keptFrom  uint64   // a segment number; earlier ones may be recycled, so a failed fetch from them is no error
}

// New returns a Log for dir. It does no I/O: call Open first, or pass the Log to replica.New, which does. New panics if
// o.BlockBytes is invalid.
func New(dir vfs.Dir, o Options) *Log {
	if o.SegmentBytes == 0 {
		o.SegmentBytes = 16 << 20
	}
	o.SegmentBytes = min(o.SegmentBytes, 4<<30)
	if o.BlockBytes == 0 {
		o.BlockBytes = 4 << 10
	}
	if !isBlock(uint64(o.BlockBytes)) {
		panic(fmt.Sprintf("wal: BlockBytes is %d, want a multiple of %d up to %d", o.BlockBytes, vfs.SectorBytes, blockBytesMax))
	}

	l := &Log{dir: dir, options: o, marks: durableMarks{everyBytes: markEvery}}
	if d, ok := dir.(logtail.Dir); ok {
		l.dir = d.Dir
		l.journal = d.Journal
	}
	if s, ok := l.dir.(threshold.Source); ok {
		l.shift = s.ThresholdShift()
		l.marks.everyBytes = threshold.Bytes(l.shift, l.marks.everyBytes)
	}
	return l
}

// fail returns err. Unless that is nil or the log has already failed, it also becomes the error of all later writes.
func (l *Log) fail(err error) error {
	if err != nil && l.failed == nil {
		defer l.guard()()
		l.failed = err
	}
	return err
}

// Close syncs the log and closes its files, but not the directory. It records a clean shutdown, so that the next
// recovery cannot mistake corruption for a torn write.
func (l *Log) Close() error {
	if !l.opened {
		return nil
	}

	err := l.recordShutdown()
	l.opened = false
	_ = l.RemoveObsolete() // otherwise the next recovery does
	return errors.Join(err, l.dropNextSegment(), l.closeFiles())
}

// recordShutdown writes phaseClosed to the meta. The next recovery concludes from that phase that the meta names the log's last
// frame, and that no journal is needed, so both must be true first. It also takes a snapshot file beyond the log's last entry for
// an operator's, so the log's own are removed first (unpublished.go).
func (l *Log) recordShutdown() error {
	if l.failed != nil {
		// What is durable is unknown, so the next recovery must treat this as a crash.
		return l.failed
	}
	if err := l.syncFiles(); err != nil {
		return err
	}
	if err := l.removeUnpublishedAtClose(); err != nil {
		return err
	}

	l.meta.phase = phaseClosed
	l.meta.journal = 0
	return l.writeMeta()
}

// closeFiles closes all open files.
func (l *Log) closeFiles() error {
	// A background task may still be writing the meta files.
	err := l.awaitMark()

	files := []vfs.File{l.segment, l.metaFiles[0], l.metaFiles[1]}
	sending := l.takeSending()
	if sending != nil {
		files = append(files, sending.file)
	}
	if l.incoming != nil {
		files = append(files, l.incoming.to.file)
	}
	l.segment = nil
	l.metaFiles = [2]vfs.File{}
	l.incoming = nil

	for _, f := range files {
		if f != nil {
			err = errors.Join(err, f.Close())
		}
	}
	return err
}

// Written returns the size of the log at Open plus the bytes written to it since. Each sync writes whole blocks, so
// with small, unbatched writes this is many times the size of the entries.
func (l *Log) Written() int64 { return l.written }

// Founding returns the cluster's initial configuration. It is valid after Open, and is zero if the replica joined later
// or the stored copies are corrupt. The caller must not modify its slices.
func (l *Log) Founding() core.Configuration { return l.founding }

// Identity returns the directory's ID and the current boot number. It is valid after Open.
func (l *Log) Identity() (Life, core.Boot) { return l.meta.life, l.meta.boot }
