// Package vfs is the minimal file system interface that the write-ahead log needs: one flat directory of files. Package
// osfs implements it on real files. [Mem] implements it in memory, injects faults, and can produce every state that a
// power loss may leave.
package vfs

import (
	"errors"
	"io"
)

// SectorBytes is the size of a disk sector. A power loss may corrupt any sector that was written since the last sync,
// but no other.
const SectorBytes = 512

// Dir is a flat directory with a single owner. Names contain no slashes.
//
// Creating, renaming and removing files is not durable until Dir.Sync, even if File.Sync has been called. Until then a
// power loss may undo the latest operations on a name. A rename is atomic.
type Dir interface {
	// Create creates and opens an empty file. It returns fs.ErrExist if the name is taken.
	Create(name string) (File, error)
	// Open opens an existing file. It returns fs.ErrNotExist if there is none.
	Open(name string) (File, error)
	// Rename renames a file, replacing any existing file named to. For Windows' sake, that file must not be open.
	Rename(from, to string) error
	// Remove removes a name. The file's data is freed once it is no longer open.
	Remove(name string) error
	// Names returns the names of all files, sorted.
	Names() ([]string, error)
	// Sync makes the directory's entries durable.
	Sync() error
}

// File is an open file with random access. Its contents and size are not durable until Sync. Before that, a power loss
// may leave any mixture of old, new and corrupt sectors, and the size may become durable before the contents.
//
// After a failed Sync, the state of everything written since the last successful one is unknown. The file then returns
// the same error for every later write and sync, because a retried fsync could succeed without writing anything.
type File interface {
	io.ReaderAt
	io.WriterAt
	// Size returns the size in bytes.
	Size() (int64, error)
	// Truncate sets the file's size. Any added bytes are zero.
	Truncate(size int64) error
	// Fill preallocates an empty file by filling it with size zero bytes. Later writes within that size cannot run out
	// of space, and are cheaper to sync.
	Fill(size int64) error
	// Sync makes contents and size durable.
	Sync() error
	Close() error
}

// Contents returns the whole contents of f, which the caller must not modify. Each 4 KiB block that cannot be read is
// returned as zeros.
func Contents(f File) ([]byte, error) {
	if m, ok := f.(*memFile); ok {
		if data, ok := m.Lend(); ok {
			return data, nil
		}
	}
	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	data := make([]byte, size)
	if _, err := f.ReadAt(data, 0); err == nil || err == io.EOF {
		return data, nil
	}
	for at := 0; at < len(data); at += 8 * SectorBytes {
		b := data[at:min(at+8*SectorBytes, len(data))]
		if _, err := f.ReadAt(b, int64(at)); err != nil && err != io.EOF {
			clear(b)
		}
	}
	return data, nil
}

// ErrFull is returned when the disk is out of space. A write that returns it may have stored part of its data.
var ErrFull = errors.New("vfs: no space left on the disk")
