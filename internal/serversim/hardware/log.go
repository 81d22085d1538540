package hardware

import (
	"slices"
	"strings"
	"syscall"

	"github.com/seaworthy-raft/seaworthy/vfs"
)

// logDir subjects a vfs.Mem to the faults of a process.
type logDir struct {
	p      *Process
	path   string // within the data directory
	files  *vfs.Mem
	handle *handle
}

// A handle is an open file or directory.
type handle struct{ name string }

// newHandle records that the process has opened a path. The caller holds the disk's lock.
func (p *Process) newHandle(path string) *handle {
	h := &handle{path}
	p.open = append(p.open, h)
	return h
}

// release records a call of Close. As in an operating system, even one that fails releases the descriptor.
func (p *Process) release(h *handle) {
	p.disk.mu.Lock()
	defer p.disk.mu.Unlock()
	p.open = slices.DeleteFunc(p.open, func(other *handle) bool { return other == h })
}

func (d *logDir) Create(name string) (vfs.File, error) {
	return d.openWith(d.files.Create, name, opens|allocates|renames)
}

func (d *logDir) Open(name string) (vfs.File, error) { return d.openWith(d.files.Open, name, opens) }

func (d *logDir) openWith(open func(string) (vfs.File, error), name string, e effect) (opened vfs.File, err error) {
	err = d.p.do(d.path+"/"+name, e, func() error {
		f, err := open(name)
		if err == nil {
			opened = &file{p: d.p, path: d.path + "/" + name, dir: d.files, file: f, handle: d.p.newHandle(d.path + "/" + name)}
		}
		return err
	})
	return opened, err
}

func (d *logDir) Rename(from, to string) error {
	return d.p.do(d.path+"/"+from, renames, func() error { return d.files.Rename(from, to) })
}

func (d *logDir) Remove(name string) error {
	return d.p.do(d.path+"/"+name, renames, func() error { return d.files.Remove(name) })
}

func (d *logDir) Names() (names []string, err error) {
	err = d.p.do(d.path, opens, func() (err error) {
		names, err = d.files.Names()
		return err
	})
	return names, err
}

func (d *logDir) Sync() error { return d.p.do(d.path, syncs|renames, d.files.Sync) }

func (d *logDir) Close() error {
	defer d.p.release(d.handle)
	return d.p.do(d.path, closes, func() error {
		delete(d.p.disk.locks, d.files)
		return nil
	})
}

type file struct {
	p      *Process
	path   string
	dir    *vfs.Mem
	file   vfs.File
	handle *handle
	// written is what the writes since the last sync record. The disk's lock guards it.
	written []unsynced
}

func (f *file) ReadAt(b []byte, offset int64) (n int, err error) {
	err = f.p.do(f.path, readsLog, func() (err error) {
		n, err = f.file.ReadAt(b, offset)
		if broken := f.p.breakRead(f.path, b[:n]); broken != nil {
			n, err = 0, broken
		}
		return err
	})
	return n, err
}

// BreakSegments makes this process's reads of the log's segments fail or return a wrong bit, until end is called. The
// process must have opened its log, and later ones find the files intact.
func (p *Process) BreakSegments(corrupt bool) (end func()) {
	set := func(fail, corrupt bool) {
		p.disk.mu.Lock()
		defer p.disk.mu.Unlock()
		p.segmentsFail = fail
		p.segmentsCorrupt = corrupt
	}
	set(!corrupt, corrupt)
	return func() { set(false, false) }
}

// breakRead applies BreakSegments to the bytes that were read from a file. The caller holds the disk's lock.
func (p *Process) breakRead(path string, read []byte) error {
	if (!p.segmentsFail && !p.segmentsCorrupt) || !strings.Contains(path, "/log/log-") || len(read) == 0 {
		return nil
	}

	p.noteError(0, syscall.EIO) // the files are intact, so the log must not count as unreadable
	if p.segmentsFail {
		return syscall.EIO
	}
	if p.disk.random.IntN(3) > 0 { // otherwise no read would get past the header of a frame
		return nil
	}
	read[p.disk.random.IntN(len(read))] ^= 1
	return nil
}

func (f *file) WriteAt(b []byte, offset int64) (n int, err error) {
	e := overwrites
	f.p.disk.mu.Lock()
	if size, _ := f.file.Size(); offset+int64(len(b)) > size {
		e = allocates
	}
	f.p.disk.mu.Unlock()

	err = f.p.do(f.path, e, func() (err error) {
		err = f.claim(offset + int64(len(b)))
		if err != nil {
			return err
		}
		if n, err = f.file.WriteAt(b, offset); err == nil {
			f.written = append(f.written, f.promisesIn(b)...)
		}
		return err
	})
	f.p.observe(Written, err)
	return n, err
}

func (f *file) Size() (size int64, err error) {
	err = f.p.do(f.path, 0, func() (err error) {
		size, err = f.file.Size()
		return err
	})
	return size, err
}

func (f *file) Truncate(size int64) error {
	return f.p.do(f.path, 0, func() error { return f.file.Truncate(size) })
}

func (f *file) Fill(size int64) error {
	return f.p.do(f.path, allocates, func() error {
		err := f.claim(size)
		if err != nil {
			return err
		}
		return f.file.Fill(size)
	})
}

func (f *file) Sync() error {
	err := f.p.do(f.path, syncsLog, func() error {
		err := f.file.Sync()
		if err == nil {
			for _, w := range f.written {
				w.log.merge(w.Promise)
			}
			f.written = nil
		}
		return err
	})
	f.p.observe(Synced, err)
	return err
}

func (f *file) Close() error {
	defer f.p.release(f.handle)
	return f.p.do(f.path, closes, f.file.Close)
}
