package wal

import (
	"fmt"
	"io"
	"slices"

	"github.com/seaworthy-raft/seaworthy/vfs"
)

// readAttempts is how often a read must fail before its bytes count as lost. Each attempt at a bad sector can take
// seconds.
const readAttempts = 2

// readWithRetry is f.ReadAt, except that neither a transient error nor the end of the file is an error.
func readWithRetry(f vfs.File, p []byte, offset int64) (err error) {
	for range readAttempts {
		_, err = f.ReadAt(p, offset)
		if err == nil || err == io.EOF {
			return nil
		}
	}
	return err
}

// pageBytes is the least that a read of a real file fails in. The operating system may fail much more around a bad sector,
// which package osfs prevents.
const pageBytes = 4 << 10

// fileBytesMax bounds the files that are read as a whole: a segment has the size of Options.SegmentBytes or that of a
// frame, and both are at most 4 GiB.
const fileBytesMax = 5 << 30

// salvage returns the contents of f, with zeros for what cannot be read, and the sorted offsets of the blocks that had
// such read errors. The caller must not modify the contents.
func salvage(f vfs.File, name string, block int) (data []byte, bad []int, err error) {
	size, err := f.Size()
	if err != nil {
		return nil, nil, err
	}
	if size > fileBytesMax {
		return nil, nil, &DamageError{name, 0, fmt.Sprintf("it has %d bytes, more than any file of a log", size),
			"move it out of the directory; then it counts as missing"}
	}
	if m, ok := f.(interface{ Lend() ([]byte, bool) }); ok { // a file of a vfs.Mem needs no copy
		if data, ok := m.Lend(); ok {
			return data, nil, nil
		}
	}

	data = make([]byte, size)
	if _, err := f.ReadAt(data, 0); err == nil || err == io.EOF {
		return data, nil, nil
	}

	step := pageBytes
	if block%pageBytes != 0 { // one bad sector must not cost two blocks
		step = vfs.SectorBytes
	}
	for at := 0; at < len(data); at += step {
		b := data[at:min(at+step, len(data))]
		if err := readWithRetry(f, b, int64(at)); err != nil {
			clear(b)
			bad = append(bad, at-at%block)
		}
	}
	return data, slices.Compact(bad), nil
}

// hidesFrame reports whether read errors in the blocks bad may be all that keeps recovery from finding a complete frame
// at an offset of segment n.
func (r *recovery) hidesFrame(n uint64, data []byte, bad []int, at int) bool {
	l := r.log

	// Unless the log was open, the meta accounts for everything that was acknowledged.
	if l.meta.phase != phaseOpen {
		return false
	}

	// A complete frame with a single bad block would have been rebuilt.
	i, headerIsBad := slices.BinarySearch(bad, at)
	if len(bad[i:]) < 2 {
		return false
	}

	second := bad[i+1]
	if f, ok := readFrame(data[at:], l.meta.life, n, uint64(at)); ok {
		return second < at+frameBytes(int(f.length), l.block)
	}
	// The frame's length is unknown. But one of more than markEvery bytes is recorded in the meta before it is acknowledged
	// (see mark.go), and then needs no evidence from read errors.
	return headerIsBad && int64(second-at) < markEvery
}

// readAll returns the contents of a file, with zeros for what cannot be read. The caller must not modify them.
func readAll(dir vfs.Dir, name string) ([]byte, error) {
	data, _, err := readBlocks(dir, name, pageBytes)
	return data, err
}

// readBlocks is like readAll, but also returns the offsets of the blocks with read errors.
func readBlocks(dir vfs.Dir, name string, block int) (data []byte, bad []int, err error) {
	f, err := dir.Open(name)
	if err != nil {
		return nil, nil, err
	}
	defer f.Close()
	return salvage(f, name, block)
}

// contents is readAll for an open file.
func contents(f vfs.File, name string) ([]byte, error) {
	data, _, err := salvage(f, name, pageBytes)
	return data, err
}
