//go:build seaworthy_exact && (amd64 || arm64)

package kernel

import (
	"slices"
	"syscall"

	"github.com/seaworthy-raft/seaworthy/internal/engine/powerloss"
)

// A mapping is a shared mapping of a file on the disk of a process.
type mapping struct {
	start, end uintptr
	offset     int64 // of start in the file
	writable   bool
	source     *descriptor // which may have been closed
	path       string
	file       *powerloss.File // nil if the disk loses nothing

	watch
}

func (m *mapping) overlaps(start, size uintptr) bool { return m.start < start+size && start < m.end }

func (c *call) mapFile() (uintptr, syscall.Errno) {
	p, protection, flags, fd := c.process, c.Args[2], c.Args[3], c.Args[4]
	if flags&syscall.MAP_FIXED != 0 {
		unprotect(c.Args[0], c.Args[1])
	}
	start, err := c.perform()
	if err != 0 {
		return 0, err
	}
	if flags&syscall.MAP_FIXED != 0 {
		p.unmap(start, c.Args[1])
	}
	d := descriptorOf(fd)
	if d == nil || d.disk == nil || flags&syscall.MAP_SHARED == 0 || flags&syscall.MAP_ANONYMOUS != 0 {
		return start, 0
	}

	m := &mapping{start: start, end: start + c.Args[1], offset: int64(c.Args[5]), source: d, path: pathOf(int(fd)), file: d.file}
	if m.file != nil {
		m.file.Hold()
	}
	p.mappings = append(p.mappings, m)
	m.watchable = protection == readWrite
	if protection&syscall.PROT_WRITE != 0 {
		p.allowWrites(m)
	}
	return start, 0
}

func (p *Process) allowWrites(m *mapping) {
	if !m.writable {
		m.writable = true
		by := callers()
		p.Disk.use(func(*powerloss.Disk) {
			m.file.Map(m, by)
			m.protect()
		})
	}
}

// changeMapping makes the call munmap, mremap or mprotect.
func (c *call) changeMapping() (uintptr, syscall.Errno) {
	p, start, size := c.process, c.Args[0], c.Args[1]
	unprotect(start, size)
	result, err := c.perform()
	if err != 0 {
		return 0, err
	}
	if c.Number == syscall.SYS_MUNMAP {
		p.unmap(start, size)
		return 0, 0
	}

	for _, m := range p.mappings {
		switch {
		case !m.overlaps(start, size):
		case c.Number == syscall.SYS_MREMAP:
			m.start = result
			m.end = result + c.Args[2]
			return result, 0
		default:
			m.watchable = false // the program has its own use for the protection
			if c.Args[2]&syscall.PROT_WRITE != 0 {
				p.allowWrites(m)
			}
		}
	}
	return result, 0
}

// unmap forgets a range of addresses, which may be a part of a mapping.
func (p *Process) unmap(start, size uintptr) {
	end := (start + size + pageSize - 1) / pageSize * pageSize
	for _, m := range slices.Clone(p.mappings) {
		if !m.overlaps(start, size) {
			continue
		}
		watchable := m.watchable
		m.unwatch()
		for _, rest := range [][2]uintptr{{m.start, start}, {end, m.end}} {
			if rest[0] >= rest[1] {
				continue
			}
			part := &mapping{start: rest[0], end: rest[1], offset: m.offset + int64(rest[0]-m.start), source: m.source, path: m.path, file: m.file}
			part.watchable = watchable
			p.Disk.use(func(*powerloss.Disk) { part.file.Hold() })
			p.mappings = append(p.mappings, part)
			if m.writable {
				p.allowWrites(part)
			}
		}

		p.mappings = slices.DeleteFunc(p.mappings, func(other *mapping) bool { return other == m })
		p.Disk.use(func(*powerloss.Disk) {
			if m.writable {
				m.file.Unmap(m)
			}
			m.file.Release()
		})
	}
}

// syncMapping replaces the call msync. It syncs the whole file.
func (p *Process) syncMapping(start, size, flags uintptr) syscall.Errno {
	if p.killed {
		return syscall.EPERM
	}
	if start%pageSize != 0 {
		return syscall.EINVAL
	}
	i := slices.IndexFunc(p.mappings, func(m *mapping) bool { return m.overlaps(start, size) })
	if i < 0 || flags&syscall.MS_SYNC == 0 {
		return 0
	}
	m := p.mappings[i]
	m.source.node.touch()
	sync := p.beginSync(p.Disk, m.file, m.path)
	err, _ := takeSyncTime("", func() error { return m.source.reportFailures(sync()) }).(syscall.Errno)
	return err
}

// releaseMappings replaces the mappings of a killed process with zeros, which releases the files and their locks.
func (p *Process) releaseMappings() {
	const flags = syscall.MAP_FIXED | syscall.MAP_PRIVATE | syscall.MAP_ANONYMOUS | syscall.MAP_NORESERVE
	for len(p.mappings) > 0 {
		m := p.mappings[0]
		p.unmap(m.start, m.end-m.start)
		_, _, _ = syscall.RawSyscall6(syscall.SYS_MMAP, m.start, m.end-m.start, syscall.PROT_READ|syscall.PROT_WRITE, flags, ^uintptr(0), 0)
	}
}
