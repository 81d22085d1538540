package wal

import (
	"errors"
	"fmt"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/vfs"
)

// Options say how a Log is made. Only New matters once the directory is in use.
type Options struct {
	// New allows Open to make an empty directory the disk of a new replica. Never set it for a
	// replica that has run before: with an empty disk it has forgotten its votes.
	New bool
	// Life is a random name for the data of a new replica.
	Life Life
	// Founding has the founding members; without any, the replica joins a cluster later.
	Founding core.Configuration
	// SegmentBytes is the size of a segment, up to 4 GiB; zero: 16 MiB. A longer write gets a longer one.
	SegmentBytes int64
	// BlockBytes is what the disk may spoil at once, if the power fails while it writes or if a part of it goes bad;
	// zero: 4 KiB, the physical sector of most disks today. It is a multiple of vfs.SectorBytes, up to 1 MiB, and stays
	// what it was when the directory was made.
	BlockBytes int
	// Lock, for example a sync.Mutex, lets other threads call SaveSnapshot, ReadSnapshot and OpenSnapshot while the owner is
	// in another method. It is held for moments only.
	Lock Locker
}

// Log is a replica.Storage in a directory. It has one owner, who calls one method at a time. With Options.Lock, other
// threads may save, read and open snapshots meanwhile.
type Log struct {
	dir     vfs.Dir
	options Options
	opened  bool
	failed  error // after it, nothing more is written
	order   replica.Order

	state  state // as last written
	copies [2]vfs.File
	voted  bool // copy 0 is written, and not synced; copy 1 has the state before

	segment vfs.File
	offset  int64 // of the next frame
	written int64 // in this process, bytes
	size    int64 // of the segment
	next    frame // the header of the next frame
	synced  uint64
	starts  []start  // of the segments, from state.firstSegment on
	free    []uint64 // segments that are not needed any more, and may become the next
	peak    int      // how many segments were in use at once, in this process
	image   image
	block   int    // of the disk, bytes
	content []byte // of the next frame: what was appended since the last one
	news    bool   // the next frame has a later commit index
	marked  int64  // where the log was when the state last said what is durable
	encoded []byte
	bytes   []byte

	repairs  []replica.Repair // of this start
	rewrite  []rewrite        // segments in which a sector was rebuilt
	damaged  bool             // there are damaged files that were put aside
	spoilt   uint64           // the snapshot file that this start has found damaged
	missed   bool             // this start has found that something is missing
	second   []byte           // what this start writes to the second file of the state before all else; nil: nothing
	founding core.Configuration
	// here is what is left of the log and the snapshots; image is what the files say, also of what cannot be
	// read any more.
	here image
	// lastData are the contents of the last segment that was read, while a start goes on.
	lastData []byte
	// leftOver: behind the end of the log are frames that were never durable. If they stayed, they could be taken for later ones.
	leftOver bool

	snapshots         []stored // that can be read; the last one is the latest
	files             uint64   // the number of the last snapshot file
	saved             *stored  // waits for its publication
	incoming          *incoming
	released          []uint64 // files that may go with the next sync
	sending           *source  // the one that ReadSnapshot reads from
	saving, receiving codec
}

// New returns the storage in dir, which is not opened yet.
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
	return &Log{dir: dir, options: o}
}

// fail makes err the error of this write and of all later ones.
func (l *Log) fail(err error) error {
	if err != nil && l.failed == nil {
		defer l.guard()()
		l.failed = err
	}
	return err
}

// Append implements replica.Storage.
func (l *Log) Append(w *replica.Write) error {
	if !l.opened {
		return fmt.Errorf("%w: the storage has not been opened", replica.ErrWriteOrder)
	}
	if l.failed != nil {
		return l.failed
	}
	l.encoded = appendWrite(l.encoded[:0], w)
	if n := len(l.encoded) + latestBytes(w); n > 0 {
		if err := l.room(len(l.content) + n); err != nil {
			return err
		}
	}
	latest, err := l.appendSnapshot(w)
	if err != nil {
		return err
	}
	if err := l.order.Take(w); err != nil {
		return err
	}
	if latest != nil {
		l.content = appendLatest(l.content, latest)
	}
	l.content = append(l.content, l.encoded...)
	return l.fail(l.append(w, latest))
}

// gatherMax is how much content is gathered for one frame, bytes. A single write may be longer.
const gatherMax = 1 << 20

func (l *Log) append(w *replica.Write, latest *stored) error {
	if h := &w.HardState; w.HardStateSet {
		news := h.Commit != l.next.commit
		// Without a frame, and without room for one, the state has the commit index too.
		full := news && len(l.content) == 0 && !l.fits(0)
		if old := &l.state.hard; full || h.Term != old.Term || h.Vote != old.Vote || h.Missing != old.Missing {
			if err := l.vote(h); err != nil {
				return err
			}
			news = false
		}
		l.news = l.news || news
		l.next.commit = h.Commit
	}
	l.image.apply(w, latest)
	if len(l.content) >= gatherMax {
		if err := l.flush(); err != nil {
			return err
		}
	}
	for i := range w.Released {
		l.release(&w.Released[i])
	}
	return nil
}

// vote writes a new term, vote or missing entry to the first copy of the state. The second one follows with
// the next sync, so that one of them is always whole.
func (l *Log) vote(h *core.HardState) error {
	l.state.number++
	// The boot makes it a new number, also if a power loss has taken the latest one.
	l.state.ballot = max(l.state.ballot, uint64(l.state.boot)<<32) + 1
	l.state.hard, l.next.ballot = *h, l.state.ballot
	l.voted = true
	return l.writeCopy(0)
}

// writeCopy writes the state to one of its files, without a sync.
func (l *Log) writeCopy(i int) error {
	l.bytes = l.state.encode(l.bytes)
	_, err := l.copies[i].WriteAt(l.bytes, 0)
	return err
}

// writeState makes the state durable, in both copies, with what is durable of the log.
func (l *Log) writeState() error {
	l.state.number++
	l.state.durable, l.state.last, l.marked = l.synced, l.image.end(), l.offset
	l.voted = true
	if err := l.writeCopy(0); err != nil {
		return err
	}
	return l.syncState()
}

func (l *Log) syncState() error {
	if err := l.copies[0].Sync(); err != nil {
		return err
	}
	if err := l.writeCopy(1); err != nil {
		return err
	}
	l.voted = false
	return l.copies[1].Sync()
}

// flush writes what was gathered as one frame.
func (l *Log) flush() error {
	if len(l.content) == 0 && !l.news {
		return nil
	}
	err := l.writeFrame(l.content)
	l.content, l.news = keepSmall(l.content), false
	return err
}

// keepSmall returns b, empty, unless it is so large that its memory should not be kept.
func keepSmall(b []byte) []byte {
	if cap(b) > 4*gatherMax {
		return nil
	}
	return b[:0]
}

// writeFrame appends a frame, for which there is room. The image has the changes already.
func (l *Log) writeFrame(content []byte) error {
	f := &l.next
	f.offset, f.durable, f.last = uint64(l.offset), l.synced, l.image.end()
	l.bytes = appendFrame(l.bytes[:0], f, content)
	if _, err := l.segment.WriteAt(l.bytes, l.offset); err != nil {
		return err
	}
	l.offset += int64(len(l.bytes))
	l.written += int64(len(l.bytes))
	l.bytes = keepSmall(l.bytes)
	f.number++
	f.before = f.check
	return nil
}

func (l *Log) syncLog() error {
	if l.synced == l.next.number-1 {
		return nil
	}
	if err := l.segment.Sync(); err != nil {
		return err
	}
	l.synced = l.next.number - 1
	return nil
}

// Sync implements replica.Storage. It makes everything durable.
func (l *Log) Sync(uint64) error {
	if l.failed != nil {
		return l.failed
	}
	return l.fail(l.sync())
}

// markEvery is after how many bytes of the log the state says again what is durable. If all of the log from some place
// on is destroyed, nothing else tells how far it went: so no more than this can be lost without a word.
const markEvery = 1 << 20

func (l *Log) sync() error {
	if err := l.flush(); err != nil {
		return err
	}
	if err := l.syncLog(); err != nil {
		return err
	}
	if l.offset-l.marked > markEvery {
		if err := l.writeState(); err != nil {
			return err
		}
	}
	if l.voted {
		if err := l.syncState(); err != nil {
			return err
		}
	}
	if l.damaged && l.state.hard.Missing == (core.EntryID{}) {
		if err := l.removeDamaged(); err != nil {
			return err
		}
	}
	return l.removeReleased()
}

// Close ends the use of the storage. It notes what is durable, so that the next start can tell all
// damage from a write that was cut short.
func (l *Log) Close() error {
	if !l.opened {
		return nil
	}
	err := l.failed
	if err == nil {
		if err = l.sync(); err == nil {
			l.state.phase = phaseClosed
			err = l.writeState()
		}
	}
	l.opened = false
	return errors.Join(err, l.closeFiles())
}

// closeFiles closes all that are open.
func (l *Log) closeFiles() (err error) {
	files := []vfs.File{l.segment, l.copies[0], l.copies[1]}
	if s := l.takeSending(); s != nil {
		files = append(files, s.file)
	}
	if l.incoming != nil {
		files = append(files, l.incoming.to.file)
	}
	l.segment, l.copies, l.incoming = nil, [2]vfs.File{}, nil
	for _, f := range files {
		if f != nil {
			err = errors.Join(err, f.Close())
		}
	}
	return err
}

// Written returns how many bytes were in the log when it was opened, and have been written to it since. Each sync writes whole
// blocks: for small writes, one after the other, that is many times what the entries have.
func (l *Log) Written() int64 { return l.written }

// Founding returns the founding members, once the log has been opened; none if this replica joined later, or if it is not known any
// more. Its slices must not be changed.
func (l *Log) Founding() core.Configuration { return l.founding }

// Identity returns the name of the data, and the boot number of this start. They are known once the log has been opened.
func (l *Log) Identity() (Life, core.Boot) { return l.state.life, l.state.boot }
