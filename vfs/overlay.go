package vfs

import (
	"io"
	"io/fs"
	"maps"
	"slices"
)

// Overlay is a copy-on-write Dir: it reads from another Dir and keeps all changes in memory. It allows a dry run of
// recovery without modifying the disk. Its memory use depends only on how much is written.
type Overlay struct {
	below Dir
	names map[string]*layer
}

// pageBytes is the granularity of copy-on-write.
const pageBytes = 4 << 10

// layer is a file: the underlying file plus the pages written over it.
type layer struct {
	below string // its name there; "": there is none
	sized bool   // size and seen are known
	size  int64
	seen  int64            // how much of the underlying file has not been truncated away
	pages map[int64][]byte // by their numbers; nil: all zero
}

// NewOverlay returns an overlay on below, which must not change while the overlay is in use.
func NewOverlay(below Dir) (*Overlay, error) {
	names, err := below.Names()
	if err != nil {
		return nil, err
	}
	o := &Overlay{below: below, names: map[string]*layer{}}
	for _, name := range names {
		o.names[name] = &layer{below: name}
	}
	return o, nil
}

// Create implements Dir.
func (o *Overlay) Create(name string) (File, error) {
	if o.names[name] != nil {
		return nil, pathError("create", name, fs.ErrExist)
	}
	n := &layer{sized: true}
	o.names[name] = n
	return &layerFile{layer: n, name: name}, nil
}

// Open implements Dir.
func (o *Overlay) Open(name string) (File, error) {
	n := o.names[name]
	if n == nil {
		return nil, pathError("open", name, fs.ErrNotExist)
	}
	f := &layerFile{layer: n, name: name}
	if n.below == "" {
		return f, nil
	}
	var err error
	f.below, err = o.below.Open(n.below)
	if err != nil {
		return nil, err
	}
	if !n.sized {
		n.size, err = f.below.Size()
		if err != nil {
			_ = f.below.Close()
			return nil, err
		}
		n.seen, n.sized = n.size, true
	}
	return f, nil
}

// Rename implements Dir.
func (o *Overlay) Rename(from, to string) error {
	n := o.names[from]
	if n == nil {
		return pathError("rename", from, fs.ErrNotExist)
	}
	delete(o.names, from)
	o.names[to] = n
	return nil
}

// Remove implements Dir.
func (o *Overlay) Remove(name string) error {
	if o.names[name] == nil {
		return pathError("remove", name, fs.ErrNotExist)
	}
	delete(o.names, name)
	return nil
}

// Names implements Dir.
func (o *Overlay) Names() ([]string, error) { return slices.Sorted(maps.Keys(o.names)), nil }

// Sync implements Dir. There is nothing to do.
func (o *Overlay) Sync() error { return nil }

// layerFile is an open file of an Overlay.
type layerFile struct {
	*layer
	name   string
	below  File // nil: there is none
	closed bool
}

// check returns an error if the file is closed or off is negative.
func (f *layerFile) check(op string, off int64) error {
	switch {
	case f.closed:
		return pathError(op, f.name, fs.ErrClosed)
	case off < 0:
		return pathError(op, f.name, fs.ErrInvalid)
	}
	return nil
}

// ReadAt implements File.
func (f *layerFile) ReadAt(p []byte, off int64) (int, error) {
	if err := f.check("read", off); err != nil {
		return 0, err
	}
	there := p[:min(int64(len(p)), max(f.size-off, 0))]
	if n, err := f.read(there, off); err != nil {
		return n, err
	}
	if len(there) < len(p) {
		return len(there), io.EOF
	}
	return len(p), nil
}

// read fills p. Bytes past the end of the file are zero.
func (f *layerFile) read(p []byte, off int64) (n int, err error) {
	for n < len(p) {
		at, rest := off+int64(n), p[n:]
		k := int(pageBytes - at%pageBytes) // up to the end of the page
		if page, ok := f.pages[at/pageBytes]; ok {
			rest = rest[:min(k, len(rest))]
			clear(rest)
			if page != nil {
				copy(rest, page[at%pageBytes:])
			}
			n += len(rest)
			continue
		}
		for k < len(rest) { // extend over the following unwritten pages
			if _, ok := f.pages[(at+int64(k))/pageBytes]; ok {
				break
			}
			k += pageBytes
		}
		rest = rest[:min(k, len(rest))]
		old := rest[:min(int64(len(rest)), max(f.seen-at, 0))]
		clear(rest[len(old):])
		if len(old) > 0 {
			if k, err := f.below.ReadAt(old, at); k < len(old) {
				return n + k, err
			}
		}
		n += len(rest)
	}
	return n, nil
}

// WriteAt implements File.
func (f *layerFile) WriteAt(p []byte, off int64) (n int, err error) {
	if err := f.check("write", off); err != nil {
		return 0, err
	}
	if f.pages == nil {
		f.pages = map[int64][]byte{}
	}
	for n < len(p) {
		at := off + int64(n)
		i, in := at/pageBytes, int(at%pageBytes)
		b := p[n:min(n+pageBytes-in, len(p))]
		page := f.pages[i]
		if page == nil {
			if len(b) == pageBytes && !slices.ContainsFunc(b, func(c byte) bool { return c != 0 }) {
				f.pages[i] = nil
				n += len(b)
				f.size = max(f.size, at+int64(len(b)))
				continue
			}
			page = make([]byte, pageBytes)
			if len(b) < pageBytes {
				if _, err := f.read(page, i*pageBytes); err != nil {
					return n, err
				}
			}
			f.pages[i] = page
		}
		n += copy(page[in:], b)
		f.size = max(f.size, at+int64(len(b)))
	}
	return n, nil
}

// Size implements File.
func (f *layerFile) Size() (int64, error) { return f.size, f.check("size", 0) }

// Truncate implements File.
func (f *layerFile) Truncate(size int64) error {
	if err := f.check("truncate", size); err != nil {
		return err
	}
	f.size, f.seen = size, min(f.seen, size)
	maps.DeleteFunc(f.pages, func(i int64, _ []byte) bool { return i*pageBytes >= size })
	if page := f.pages[size/pageBytes]; page != nil {
		clear(page[size%pageBytes:])
	}
	return nil
}

// Fill implements File. Zeros take no memory.
func (f *layerFile) Fill(size int64) error {
	if err := f.check("fill", size); err != nil {
		return err
	}
	if f.size > 0 {
		return pathError("fill", f.name, fs.ErrInvalid)
	}
	f.size = size
	return nil
}

// Sync implements File. There is nothing to do.
func (f *layerFile) Sync() error { return f.check("sync", 0) }

// Close implements File.
func (f *layerFile) Close() error {
	if err := f.check("close", 0); err != nil {
		return err
	}
	f.closed = true
	if f.below != nil {
		return f.below.Close()
	}
	return nil
}
