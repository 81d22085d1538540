package powerloss

import (
	"maps"
	"slices"
)

// A page is stale if a failed sync has marked it clean without writing it. The real file has what the cache holds, and
// File.stale has what the disk holds. A change of the page makes it an ordinary one again: the next sync writes all of it.

// stalePagesMax bounds the memory for the stale pages of all files.
const stalePagesMax = undoBytesMax / pageBytes

// FailSync loses the unsynced writes of a file whose sync has failed.
func (f *File) FailSync() {
	d := f.disk
	f.observeMappings()
	var cached map[int64][]byte
	if d.options.CacheFailedWrites {
		cached = f.writtenPages()
	}

	first := f.dropWrites()
	for off, data := range cached {
		if f.stale == nil {
			f.stale = map[int64][]byte{}
			f.staleBy = f.changes[first].by
			d.stale = append(d.stale, f.Hold())
		}
		if f.stale[off] == nil {
			f.stale[off] = f.readPage(off)
		}
		f.writeAt(data, off)
	}
	f.observe(0, everything, false)

	pages := 0
	for _, other := range d.stale {
		pages += len(other.stale)
	}
	if pages > stalePagesMax || len(d.stale) > dirtyFilesMax {
		d.Evict()
	}
}

// writtenPages returns the present content of the pages that dropWrites would restore, by offset.
func (f *File) writtenPages() map[int64][]byte {
	pages, size := map[int64][]byte{}, f.size()
	for _, c := range slices.Backward(f.changes) {
		if c.cuts {
			break
		}
		for off := c.off - c.off%pageBytes; off < min(c.end, size); off += pageBytes {
			if pages[off] == nil {
				pages[off] = f.readPage(off)
			}
		}
	}
	return pages
}

// readPage takes an offset within the file.
func (f *File) readPage(off int64) []byte {
	data := make([]byte, min(pageBytes, f.size()-off))
	_, err := f.real.ReadAt(data, off)
	f.disk.check(err)
	return data
}

// redirty announces a change of the bytes from off to end.
func (f *File) redirty(off, end int64) {
	maps.DeleteFunc(f.stale, func(page int64, _ []byte) bool { return off < page+pageBytes && page < end })
}

// Evict drops the stale pages of all files from the cache.
func (d *Disk) Evict() (lost []Loss) {
	for len(d.stale) > 0 {
		f := d.stale[0]
		if f.Evict() {
			lost = append(lost, Loss{Text: d.relative(f.path) + " loses the cached writes whose sync has failed", By: f.staleBy})
		}
	}
	return lost
}

// Evict drops the file's stale pages from the cache, and reports whether there were any.
func (f *File) Evict() bool {
	if f.stale == nil {
		return false
	}

	f.observeMappings()
	evicted := len(f.stale) > 0
	for off, data := range f.stale {
		f.writeAt(data, off)
		f.observe(off, off+int64(len(data)), false)
	}

	f.stale = nil
	f.disk.stale = slices.DeleteFunc(f.disk.stale, func(other *File) bool { return other == f })
	f.Release()
	return evicted
}

// HasData reports whether the page at an offset has a byte that is not zero.
func (f *File) HasData(off int64) bool { return off < f.size() && !isZero(f.readPage(off)) }
