package powerloss

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"maps"
	"math"
	"os"
	"runtime"
	"slices"
	"syscall"
)

const (
	sectorBytes = 512
	pageBytes   = 4096
	everything  = math.MaxInt64
	// changeBytes is roughly the memory of a change without its data.
	changeBytes = 256
)

// A File is a regular file with its unsynced changes.
type File struct {
	disk  *Disk
	inode uint64
	path  string   // for reports
	real  *os.File // keeps the number from being reused, and the content reachable without a name
	holds int

	changes []change // oldest first

	// stale has the content on the disk of each stale page, by offset. It is nil unless the file is in Disk.stale.
	stale   map[int64][]byte
	staleBy Origin

	// While the file has writable mappings, seen has the pages that were not zero when they were last observed.
	mappings []Mapping
	mappedBy Origin
	seen     map[int64][]byte
}

// A change can undo a write to the bytes from off to end or, if that range is empty, a resizing.
type change struct {
	at       Time
	off, end int64
	size     int64    // of the file before
	old      []extent // what it has overwritten or cut off, without zeros
	cuts     bool     // it has discarded data, so earlier writes cannot be torn if it is kept
	by       Origin
}

type extent struct {
	off  int64
	data []byte
}

func (c change) bytes() int {
	n := changeBytes
	for _, e := range c.old {
		n += len(e.data)
	}
	return n
}

// Hold returns the file with an inode number, which must be released. via is a name under which it can be opened.
func (d *Disk) Hold(inode uint64, path, via string) *File {
	f := d.files[inode]
	if f == nil {
		real, err := openForUndo(via)
		d.check(err)
		f = &File{disk: d, inode: inode, path: path, real: real}
		d.files[inode] = f
	}
	return f.Hold()
}

// openForUndo opens a file for reading and writing, whatever its mode.
func openForUndo(name string) (*os.File, error) {
	f, err := os.OpenFile(name, os.O_RDWR, 0)
	if !errors.Is(err, fs.ErrPermission) {
		return f, err
	}
	info, err := os.Stat(name)
	if err != nil {
		return nil, err
	}
	if err := os.Chmod(name, 0o600); err != nil {
		return nil, err
	}
	f, err = os.OpenFile(name, os.O_RDWR, 0)
	return f, errors.Join(err, os.Chmod(name, info.Mode()))
}

// Hold adds a reference, and returns f.
func (f *File) Hold() *File {
	f.holds++
	return f
}

// Release removes a reference.
func (f *File) Release() {
	f.holds--
	if f.holds == 0 && len(f.changes) > 0 && f.unlinked() {
		f.commit(len(f.changes))
	} else {
		f.maybeClose()
	}
}

func (f *File) maybeClose() {
	if f.holds == 0 && len(f.changes) == 0 && f.disk.files[f.inode] == f {
		delete(f.disk.files, f.inode)
		f.disk.check(f.real.Close())
	}
}

// Write calls perform, which may write n bytes at off.
func (f *File) Write(off, n int64, by Origin, perform func()) {
	f.change(change{off: off, end: off + n, by: by}, off, off+n, perform)
}

// Resize calls perform, which may set the size.
func (f *File) Resize(size int64, by Origin, perform func()) {
	if size == f.size() {
		perform()
		return
	}
	f.change(change{cuts: size < f.size(), by: by}, size, everything, perform)
}

// Discard calls perform, which may turn n bytes at off into zeros, and extend the file.
func (f *File) Discard(off, n int64, by Origin, perform func()) {
	f.change(change{cuts: true, by: by}, off, off+n, perform)
}

// change records c, which affects the bytes from off to end.
func (f *File) change(c change, off, end int64, perform func()) {
	f.observe(off, end, true)
	f.redirty(off, end)
	c.size = f.size()
	f.scan(off, min(end, c.size), func(at int64, data []byte) {
		if !isZero(data) {
			c.old = append(c.old, extent{at, bytes.Clone(data)})
		}
	})
	perform()
	f.observe(off, end, false)
	f.add(c)
}

func (f *File) add(c change) {
	d := f.disk
	if len(f.changes) == 0 {
		d.dirty = append(d.dirty, f)
	}
	c.at = d.tick()
	f.changes = append(f.changes, c)
	d.undoBytes += c.bytes()

	for len(d.dirty) > dirtyFilesMax {
		d.dirty[0].commit(len(d.dirty[0].changes))
	}
	for d.undoBytes > undoBytesMax {
		largest := slices.MaxFunc(d.dirty, func(a, b *File) int { return len(a.changes) - len(b.changes) })
		largest.commit((len(largest.changes) + 1) / 2)
	}
}

// commit makes the oldest n changes durable.
func (f *File) commit(n int) {
	d := f.disk
	for _, c := range f.changes[:n] {
		d.undoBytes -= c.bytes()
	}
	f.changes = slices.Delete(f.changes, 0, n)
	if len(f.changes) == 0 {
		d.dirty = slices.DeleteFunc(d.dirty, func(other *File) bool { return other == f })
		f.maybeClose()
	}
}

// A Mapping is a shared mapping of a file that is writable.
type Mapping interface {
	// Written calls visit for ranges of the file that cover all writes through the mapping since the previous call.
	Written(visit func(off, end int64))
}

// Map announces a mapping. It holds the file until Unmap.
func (f *File) Map(m Mapping, by Origin) {
	f.Hold()
	f.mappings = append(f.mappings, m)
	f.mappedBy = by
	if len(f.mappings) == 1 {
		f.seen = map[int64][]byte{}
		f.observe(0, everything, false)
	}
}

// Unmap announces the end of a mapping.
func (f *File) Unmap(m Mapping) {
	f.observeMappings()
	f.mappings = slices.DeleteFunc(f.mappings, func(other Mapping) bool { return other == m })
	if len(f.mappings) == 0 {
		f.seen = nil
	}
	f.Release()
}

// observeMappings records the writes through all mappings.
func (f *File) observeMappings() {
	for _, m := range f.mappings {
		m.Written(func(off, end int64) {
			f.observe(off, end, true)
			f.redirty(off, end) // a store dirties its page even if it changes nothing
		})
	}
}

// observe updates seen for the pages from off to end. With record, the differences are writes through a mapping.
func (f *File) observe(off, end int64, record bool) {
	if f.seen == nil {
		return
	}
	size := f.size()
	off -= off % pageBytes
	if end < everything-pageBytes {
		end += (pageBytes - end%pageBytes) % pageBytes
	}
	if !record && end-off > int64(len(f.seen))*pageBytes { // scan skips what has been cut off
		maps.DeleteFunc(f.seen, func(at int64, _ []byte) bool { return off <= at && at < end })
	} else if !record {
		for at := off; at < end; at += pageBytes {
			delete(f.seen, at)
		}
	}

	f.scan(off, min(end, size), func(at int64, data []byte) {
		old := f.seen[at]
		known := min(len(old), len(data))
		if bytes.Equal(old[:known], data[:known]) && isZero(data[known:]) {
			return
		}
		f.seen[at] = bytes.Clone(data)
		if record {
			f.add(change{off: at, end: at + int64(len(data)), size: size, old: []extent{{at, old}}, by: f.mappedBy})
		}
	})
}

func (f *File) size() int64 {
	size, err := f.real.Seek(0, io.SeekEnd)
	f.disk.check(err)
	return size
}

// scanBuffer is shared, because only one goroutine of a simulation runs at a time.
var scanBuffer [16 * pageBytes]byte

// scan calls visit for the bytes from off to end, in pieces that lie within one page. It may skip holes.
func (f *File) scan(off, end int64, visit func(at int64, data []byte)) {
	for off < end {
		if end-off > int64(len(scanBuffer)) {
			next := f.nextData(off)
			if next >= end {
				return
			}
			off = max(off, next-next%pageBytes)
		}

		chunk := scanBuffer[:min(end-off, int64(len(scanBuffer))-off%pageBytes)]
		if _, err := f.real.ReadAt(chunk, off); err != nil {
			f.disk.check(err)
			return
		}
		for len(chunk) > 0 {
			n := min(int64(len(chunk)), pageBytes-off%pageBytes)
			visit(off, chunk[:n])
			chunk = chunk[n:]
			off += n
		}
	}
}

// nextData returns the first offset from off that may not be in a hole.
func (f *File) nextData(off int64) int64 {
	const seekData = 3
	if runtime.GOOS != "linux" {
		return off
	}
	next, err := f.real.Seek(off, seekData)
	if errors.Is(err, syscall.ENXIO) {
		return everything
	} else if err != nil {
		return off
	}
	return next
}

var zeros [pageBytes]byte

// isZero takes at most a page.
func isZero(b []byte) bool { return bytes.Equal(b, zeros[:len(b)]) }
