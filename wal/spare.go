package wal

import (
	"errors"
	"io/fs"

	"github.com/seaworthy-raft/seaworthy/vfs"
)

// A segment is preallocated, so that its syncs are cheap and cannot run out of space. With Options.Background that happens
// while the previous segment fills from a quarter to three quarters. It proceeds in pieces, in step with the writes,
// because syncs queue behind the zeros, and all replicas of a cluster need their next segment at the same moment.

const (
	// sparePieceBytes is the least that is preallocated at once. A disk writes it in about the time of one sync.
	sparePieceBytes = 512 << 10
	// spareRetries is how many times in a segment the preallocation may begin again, after a failure or a Trim.
	spareRetries = 16
)

// spare is the file for the next segment. Recovery removes it.
type spare struct {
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

// advanceSpare begins the next piece if one is due. idle says that the latest Sync had nothing to write.
func (l *Log) advanceSpare(idle bool) {
	l.pollPiece()
	due := l.spareDue()
	if l.spare == nil {
		pauses := l.written < l.spareAfter && !(idle && l.spareErr != nil)
		if l.options.Background == nil || due <= 0 || pauses || len(l.free) > 0 || l.isLean() {
			return
		}
		l.spare = &spare{size: l.segmentBytes(0)}
	}

	s := l.spare
	if s.piece != nil || s.filled >= min(due, s.size) {
		return
	}
	p := &piece{end: min((due/sparePieceBytes+1)*sparePieceBytes, s.size)}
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

// spareDue returns how much of the next segment should be preallocated by now, on the scale of the current one.
func (l *Log) spareDue() int64 {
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
	if l.spare == nil || l.spare.piece == nil || l.options.Lock == nil {
		return
	}

	release := l.guard()
	done := l.spare.piece.done
	release()
	if done {
		l.awaitPiece()
	}
}

// awaitPiece takes the result of the piece in progress, if there is one. After a failure there is no spare.
func (l *Log) awaitPiece() {
	s := l.spare
	if s == nil || s.piece == nil {
		return
	}

	p := s.piece
	p.wait()
	s.piece = nil
	s.file = p.file
	s.filled = p.end
	l.spareErr = p.err
	if p.err != nil {
		l.spare = nil
		l.pauseSpare()
	}
}

func (l *Log) pauseSpare() { l.spareAfter = l.written + l.size/spareRetries }

// takeSpare completes the spare file, and returns it if it has that size. Otherwise it removes the file.
func (l *Log) takeSpare(size int64) (vfs.File, error) {
	l.awaitPiece()
	s := l.spare
	l.spare = nil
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

func (l *Log) dropSpare() error {
	_, err := l.takeSpare(0)
	l.pauseSpare()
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
