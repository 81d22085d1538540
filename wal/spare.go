package wal

import (
	"errors"
	"io/fs"

	"github.com/seaworthy-raft/seaworthy/vfs"
)

// spare is the file for the next segment, which is being preallocated in the background. Recovery removes it.
type spare struct {
	wait func()   // returns when file is set
	file vfs.File // nil after a failure
	size int64
}

// maybeStartSpare starts preallocating once the segment is half full, unless another one can be recycled. It tries only
// once per segment.
func (l *Log) maybeStartSpare() {
	if l.options.Background == nil || l.spareFor == l.next.segment || len(l.free) > 0 || l.offset < l.size/2 || l.isLean() {
		return
	}
	s := &spare{size: l.segmentBytes(0)}
	l.spare, l.spareFor = s, l.next.segment
	dir := l.dir
	// A failure is reported if it happens again when the segment is needed.
	s.wait = l.options.Background(func() { s.file, _ = preallocate(dir, s.size) })
}

// takeSpare waits for the spare file, and returns it if it has that size. Otherwise it removes the file.
func (l *Log) takeSpare(size int64) (vfs.File, error) {
	s := l.spare
	if s == nil {
		return nil, nil
	}
	l.spare = nil
	if s.wait(); s.file == nil || s.size == size {
		return s.file, nil
	}
	return nil, errors.Join(s.file.Close(), l.dir.Remove(newName))
}

func (l *Log) dropSpare() error {
	_, err := l.takeSpare(0)
	return err
}

// preallocate creates the file newName with that size. After an error the file is removed. A file of that name never
// holds anything that the log needs, because it is renamed before it is used.
func preallocate(dir vfs.Dir, size int64) (vfs.File, error) {
	if err := dir.Remove(newName); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	f, err := dir.Create(newName)
	if err != nil {
		return nil, err
	}
	if err = f.Fill(size); err == nil {
		err = f.Sync()
	}
	if err != nil {
		return nil, errors.Join(err, f.Close(), dir.Remove(newName))
	}
	return f, nil
}
