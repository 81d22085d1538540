// Package dirimage copies a directory that is in use, as a crash would leave it.
//
// A plain copy of a running database mixes files from different moments, such as the manifest from before a compaction
// and the tables from after it. No crash does that. An [Image] therefore counts only if two consecutive scans agree:
// the directory then had that content between them.
package dirimage

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"syscall"
	"time"
)

const (
	blockBytes = 32 << 10
	// scansMax bounds the wait for a pause in background work.
	scansMax = 2000
)

// An Image is the content of a directory at one moment. Each directory precedes its entries.
type Image []entry

type entry struct {
	path     string // relative to the directory
	mode     fs.FileMode
	modified time.Time
	target   string // of a symbolic link
	size     int64
	// blocks has a file's content by offset, without trailing zeros. Some databases have sparse files of gigabytes.
	blocks map[int64]string
}

func sameContent(a, b entry) bool {
	return a.path == b.path && a.mode == b.mode && a.target == b.target && a.size == b.size && maps.Equal(a.blocks, b.blocks)
}

func untouched(a, b entry) bool { return sameContent(a, b) && a.modified.Equal(b.modified) }

// Take returns an image of dir, which other goroutines may be changing.
func Take(dir string) (Image, error) {
	s := newScanner(dir)
	for n := range scansMax {
		if s.scan() {
			return s.image, nil
		}
		if n%2 == 1 {
			time.Sleep(time.Millisecond)
		}
	}
	if s.err != nil {
		return nil, s.err
	}
	return nil, fmt.Errorf("the files in %s never stop changing", dir)
}

// HasFiles reports whether the image has anything but directories and links.
func (m Image) HasFiles() bool {
	return slices.ContainsFunc(m, func(e entry) bool { return e.mode.IsRegular() })
}

// FillsEmptyFileOf reports whether a file has content in the image, and is empty in an earlier one.
func (m Image) FillsEmptyFileOf(earlier Image) bool {
	for _, was := range earlier {
		filled := func(e entry) bool { return e.path == was.path && e.size > 0 }
		if was.size == 0 && slices.ContainsFunc(m, filled) {
			return true
		}
	}
	return false
}

// Replace makes the image the content of dir. All files are new ones, so no lock is held on them.
func (m Image) Replace(dir string) error {
	old, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, e := range old {
		if err := os.RemoveAll(filepath.Join(dir, e.Name())); err != nil {
			return err
		}
	}

	for _, e := range m {
		if err := e.create(filepath.Join(dir, e.path)); err != nil {
			return err
		}
	}
	return nil
}

func (e *entry) create(name string) error {
	switch {
	case e.mode.IsDir():
		return os.MkdirAll(name, e.mode.Perm()|0o700)
	case e.target != "":
		return os.Symlink(e.target, name)
	case !e.mode.IsRegular(): // A socket or a pipe holds no data.
		return nil
	}

	f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, e.mode.Perm())
	if err != nil {
		return err
	}
	for offset, block := range e.blocks {
		if _, err := f.WriteAt([]byte(block), offset); err != nil {
			return errors.Join(err, f.Close())
		}
	}
	return errors.Join(f.Truncate(e.size), f.Close(), os.Chtimes(name, time.Time{}, e.modified))
}

// A scanner reads one directory repeatedly.
type scanner struct {
	dir    string
	buffer []byte
	image  Image // of the last scan, or nil if that has failed
	err    error
}

func newScanner(dir string) *scanner { return &scanner{dir: dir, buffer: make([]byte, blockBytes)} }

// scan reads the directory, and reports whether the previous scan has found the same.
func (s *scanner) scan() bool {
	previous := s.image
	s.image = nil
	s.err = filepath.Walk(s.dir, s.visit)
	if s.err != nil { // Most likely, a file has just been removed.
		s.image = nil
		return false
	}
	return slices.EqualFunc(previous, s.image, untouched)
}

func (s *scanner) visit(name string, info fs.FileInfo, err error) error {
	if err != nil {
		return err
	}
	e := entry{mode: info.Mode(), modified: info.ModTime()}
	e.path, err = filepath.Rel(s.dir, name)
	switch {
	case err != nil:
	case e.mode&fs.ModeSymlink != 0:
		e.target, err = os.Readlink(name)
	case e.mode.IsRegular() && info.Size() > 0: // Windows refuses to open a lock file, which is usually empty.
		e.size = info.Size()
		e.blocks, err = s.read(name, e.size)
	}
	s.image = append(s.image, e)
	return err
}

func (s *scanner) read(name string, size int64) (map[int64]string, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()

	blocks := map[int64]string{}
	for offset := int64(0); offset < size; {
		block := s.buffer[:min(blockBytes, size-offset)]
		if _, err := io.ReadFull(io.NewSectionReader(f, offset, blockBytes), block); err != nil {
			return nil, err
		}
		if bytes.Count(block, []byte{0}) == len(block) {
			offset = skipHole(f, offset+blockBytes, size)
			continue
		}
		blocks[offset] = string(bytes.TrimRight(block, "\x00"))
		offset += blockBytes
	}
	return blocks, nil
}

// seekData has the value of SEEK_DATA, which package syscall lacks.
var seekData = map[string]int{"linux": 3, "freebsd": 3, "darwin": 4}

// skipHole returns the offset of the first block from offset on that may hold data, or size if there is none.
func skipHole(f *os.File, offset, size int64) int64 {
	whence, ok := seekData[runtime.GOOS]
	if !ok {
		return offset
	}
	next, err := f.Seek(offset, whence)
	switch {
	case errors.Is(err, syscall.ENXIO):
		return size
	case err != nil: // The file system does not report holes.
		return offset
	}
	return next - next%blockBytes
}
