//go:build seaworthy_exact && (amd64 || arm64)

package kernel

import (
	"runtime"
	"slices"
	"syscall"
)

// A sync must know what has been written through a mapping. Comparing the whole file would make its cost grow with the
// file, so the kernel write-protects the mapping, as a real one does. The first write to each page then raises SIGSEGV,
// whose handler notes the page and makes it writable.

// A watch finds the writes through a mapping.
type watch struct {
	// watchable means that the program expects all of the mapping to be readable and writable.
	watchable bool
	// If exact is set, only pages[:count] have been written, and all others are protected. Otherwise none is protected.
	exact bool
	pages [watchedPagesMax]uintptr
	count int
}

// watchedPagesMax bounds the pieces into which Linux must split a mapping.
const watchedPagesMax = 512

const readWrite = syscall.PROT_READ | syscall.PROT_WRITE

var pageSize = uintptr(syscall.Getpagesize())

// protected holds the mappings of all processes that have been protected and are still mapped.
var protected []*mapping

// protect begins a period without writes.
func (m *mapping) protect() {
	if !m.watchable {
		return
	}
	if !slices.Contains(protected, m) {
		protected = append(protected, m)
		runtime.Sim.Fault = fault
	}

	ok := true
	if m.exact {
		for _, page := range m.pages[:m.count] {
			ok = ok && setProtection(page, pageSize, syscall.PROT_READ)
		}
	} else {
		ok = setProtection(m.start, m.end-m.start, syscall.PROT_READ)
	}
	m.exact = true
	m.count = 0
	if !ok {
		m.unprotect()
	}
}

// Written implements powerloss.Mapping.
func (m *mapping) Written(visit func(off, end int64)) {
	if !m.exact {
		visit(m.offset, m.offset+int64(m.end-m.start))
	} else {
		slices.Sort(m.pages[:m.count])
		for _, page := range m.pages[:m.count] {
			off := m.offset + int64(page-m.start)
			visit(off, off+int64(pageSize))
		}
	}
	m.protect()
}

// fault implements runtime.Sim.Fault.
//
//go:norace
func fault(address uintptr) bool {
	page := address &^ (pageSize - 1)
	for _, m := range protected {
		if !m.exact || page < m.start || page >= m.end {
			continue
		}
		if m.count == len(m.pages) || !setProtection(page, pageSize, readWrite) {
			m.unprotect()
			return true
		}
		m.pages[m.count] = page
		m.count++
		return true
	}
	return false
}

// unprotect gives the program the mapping that it has asked for, until the next sync. That sync compares all of it.
//
//go:norace
func (m *mapping) unprotect() {
	if m.exact {
		m.exact = false
		setProtection(m.start, m.end-m.start, readWrite) // this merges the pieces, so it cannot exceed a limit
	}
}

// unprotect precedes a system call that writes to a range of addresses, or changes its mappings.
func unprotect(start, size uintptr) {
	for _, m := range protected {
		if m.overlaps(start, size) {
			m.unprotect()
		}
	}
}

// unwatch follows the end of a mapping, whose addresses may already have another use.
func (m *mapping) unwatch() {
	m.watchable = false
	protected = slices.DeleteFunc(protected, func(other *mapping) bool { return other == m })
}

//go:norace
func setProtection(start, size, protection uintptr) bool {
	_, _, err := syscall.RawSyscall6(syscall.SYS_MPROTECT, start, size, protection, 0, 0, 0)
	return err == 0
}
