package wal

import (
	"errors"
	"io/fs"

	"github.com/seaworthy-raft/seaworthy/internal/host/threshold"
	"github.com/seaworthy-raft/seaworthy/vfs"
)

// A segment is preallocated, so that its syncs are cheap and cannot run out of space. With Options.Background that happens
// while the previous segment fills from a quarter to three quarters. It proceeds in pieces, in step with the writes,
// because syncs queue behind the zeros, and all replicas of a cluster need their next segment at the same moment.

const (
	// sparePieceBytes is the least that is preallocated at once. A disk writes it in about the time of one sync.
	// The saved plans of the server simulation refer to it by this name.
	sparePieceBytes = 512 << 10
	// preallocationRetries is how many times in a segment the preallocation may begin again, after a failure or a Trim.
	preallocationRetries = 16
)

// preallocator is a log's progress in preallocating its next segment.
type preallocator struct {
	nextSegment *nextSegment // or nil
	err         error        // of the latest piece
	pausedUntil int64        // the value of Log.written from which the preallocation may begin again
}

// nextSegment is the file for the next segment. Recovery removes it.
type nextSegment struct {
	file   vfs.File // nil before the first piece
	size   int64
	filled int64
	piece  *piece // in progress, or nil
}

// piece is a part of the preallocation that runs in the background. It owns the file until wait has returned.
type piece struct {
	wait func()
	done bool // Options.Lock guards it
	end  int64
	file vfs.File
	err  error
}

// advancePreallocation begins the next piece if one is due. idle says that the latest Sync had nothing to write.
func (l *Log) advancePreallocation(idle bool) {
	l.pollPiece()
	due := l.preallocationDue()
	if l.prealloc.nextSegment == nil {
		pauses := l.written < l.prealloc.pausedUntil && !(idle && l.prealloc.err != nil)
		if l.options.Background == nil || due <= 0 || pauses || len(l.free) > 0 || l.isLean() {
			return
		}
		l.prealloc.nextSegment = &nextSegment{size: l.segmentBytes(0)}
	}

	s := l.prealloc.nextSegment
	if s.piece != nil || s.filled >= min(due, s.size) {
		return
	}
	pieceBytes := threshold.Bytes[int64](l.shift, sparePieceBytes)
	p := &piece{end: min((due/pieceBytes+1)*pieceBytes, s.size)}
	if due == l.size {
		p.end = s.size
	}
	s.piece = p

	dir, file, filled := l.dir, s.file, s.filled
	p.wait = l.options.Background(func() {
		p.file, p.err = preallocate(dir, file, filled, p.end)
		defer l.guard()()
		p.done = true
	})
}

// preallocationDue returns how much of the next segment should be preallocated by now, on the scale of the current one.
func (l *Log) preallocationDue() int64 {
	switch {
	case l.options.Lock != nil:
		return min(2*(l.offset-l.size/4), l.size)
	case l.offset >= l.size/2: // without a lock, the log cannot learn that a piece has ended
		return l.size
	}
	return 0
}

// pollPiece takes the result of the piece in progress, if that has ended.
func (l *Log) pollPiece() {
	if l.prealloc.nextSegment == nil || l.prealloc.nextSegment.piece == nil || l.options.Lock == nil {
		return
	}

	release := l.guard()
	done := l.prealloc.nextSegment.piece.done
	release()
	if done {
		l.awaitPiece()
	}
}

// awaitPiece takes the result of the piece in progress, if there is one. After a failure there is no file.
func (l *Log) awaitPiece() {
	s := l.prealloc.nextSegment
	if s == nil || s.piece == nil {
		return
	}

	p := s.piece
	p.wait()
	s.piece = nil
	s.file = p.file
	s.filled = p.end
	l.prealloc.err = p.err
	if p.err != nil {
		l.prealloc.nextSegment = nil
		l.pausePreallocation()
	}
}

func (l *Log) pausePreallocation() { l.prealloc.pausedUntil = l.written + l.size/preallocationRetries }

// takeNextSegment completes the next segment's file, and returns it if it has that size. Otherwise it removes the file.
func (l *Log) takeNextSegment(size int64) (vfs.File, error) {
	l.awaitPiece()
	s := l.prealloc.nextSegment
	l.prealloc.nextSegment = nil
	switch {
	case s == nil || s.file == nil:
		return nil, nil
	case s.size != size:
		return nil, errors.Join(s.file.Close(), l.dir.Remove(newName))
	case s.filled == size:
		return s.file, nil
	}

	f, _ := preallocate(l.dir, s.file, s.filled, size) // the caller tries again, and reports a failure
	return f, nil
}

func (l *Log) dropNextSegment() error {
	_, err := l.takeNextSegment(0)
	l.pausePreallocation()
	return err
}

// preallocate extends f, the file newName, with durable zeros from one size to another. It creates the file if f is nil.
// After an error the file is removed. A file of that name never holds anything that the log needs, because it is renamed
// before it is used.
func preallocate(dir vfs.Dir, f vfs.File, from, to int64) (_ vfs.File, err error) {
	if f != nil {
		err = writeZeros(f, from, to)
	} else {
		f, err = createNew(dir)
		if err != nil {
			return nil, err
		}
		err = f.Fill(to)
	}

	if err == nil {
		err = f.Sync()
	}
	if err != nil {
		return nil, errors.Join(err, f.Close(), dir.Remove(newName))
	}
	return f, nil
}

func createNew(dir vfs.Dir) (vfs.File, error) {
	err := dir.Remove(newName)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	return dir.Create(newName)
}

// zeros is small, because Linux caches a file in folios as large as the writes that filled it, and large ones make later
// small writes slower.
var zeros [64 << 10]byte

func writeZeros(f vfs.File, from, to int64) error {
	for at := from; at < to; at += int64(len(zeros)) {
		_, err := f.WriteAt(zeros[:min(int64(len(zeros)), to-at)], at)
		if err != nil {
			return err
		}
	}
	return nil
}
