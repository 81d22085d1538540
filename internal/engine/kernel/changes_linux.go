//go:build seaworthy_exact && (amd64 || arm64)

package kernel

import (
	"io"
	"math"
	"syscall"
	"unsafe"

	"github.com/seaworthy-raft/seaworthy/internal/engine/powerloss"
)

// write makes any of the calls that write to a descriptor.
func (c *call) write() (n uintptr, err syscall.Errno) {
	p, fd := c.process, c.Args[0]
	d := descriptorOf(fd)
	if d == nil {
		return c.perform()
	}
	size, vector := c.writeSize()
	if d.disk == nil || size == 0 {
		d.node.touch()
		return c.perform()
	}

	report(Moment{Kind: Changing})
	if descriptorOf(fd) != d {
		return 0, syscall.EBADF
	}
	off := c.writeOffset()
	request := FileCall{Kind: Change, File: d.disk.nameOfOpen(fd), Offset: off, Size: size}
	request.Allocated = int(d.allocated(off, int64(size)))
	if request.Allocated < size {
		request.Kind = Allocate
	}
	allowed, err := p.admit(request)
	if err != 0 {
		return 0, err
	} else if !vector {
		size = allowed
		c.Args[2] = uintptr(size)
	}

	perform := func() { n, err = c.perform() }
	if d.file == nil || off < 0 {
		perform()
	} else {
		by := callers()
		d.disk.use(func(*powerloss.Disk) { d.file.Write(off, int64(size), by, perform) })
	}
	d.node.touch()
	if err == 0 {
		d.node.blocks.Allocate(off, off+int64(n))
	}

	const syncFlags = 0x2 | 0x4 // RWF_DSYNC and RWF_SYNC
	if err == 0 && (d.synchronous || (c.Number == sysPwritev2 && c.Args[5]&syncFlags != 0)) {
		err, _ = syncFile(int(fd)).(syscall.Errno)
		if err != 0 && c.movesPosition() && descriptorOf(fd) == d { // Linux only moves it if the whole call succeeds
			direct(syscall.SYS_LSEEK, fd, -n, io.SeekCurrent)
		}
	}
	return n, err
}

// allocated returns how many of the n bytes from off precede the first block that is not allocated.
func (d *descriptor) allocated(off, n int64) int64 {
	if d.file == nil || off < 0 || n < 0 {
		return n // the disk is never full, or the call has its own error
	}

	// A block can also get data from a mapping, or when a power loss undoes a truncation.
	blocks := &d.node.blocks
	d.disk.use(func(*powerloss.Disk) {
		for hole := blocks.NextHole(off); hole-off < n; hole = blocks.NextHole(hole) {
			if !d.file.HasData(hole - hole%powerloss.BlockBytes) {
				return
			}
			blocks.Allocate(hole, hole+1)
		}
	})
	return min(blocks.NextHole(off)-off, n)
}

// movesPosition reports whether a write uses the descriptor's position, and not an offset of its own.
func (c *call) movesPosition() bool {
	return c.Number == syscall.SYS_WRITE || c.Number == syscall.SYS_WRITEV || (c.Number == sysPwritev2 && int64(c.Args[3]) == -1)
}

func (c *call) writeSize() (size int, vector bool) {
	if c.Number == syscall.SYS_WRITE || c.Number == syscall.SYS_PWRITE64 {
		return int(c.Args[2]), false
	}
	for _, v := range unsafe.Slice((*syscall.Iovec)(c.Pointer(1)), c.Args[2]) {
		size += int(v.Len)
	}
	return size, true
}

// writeOffset returns the offset at which a write begins.
func (c *call) writeOffset() int64 {
	const appendFlag = 0x10 // RWF_APPEND
	fd := c.Args[0]
	flags, _ := direct(syscall.SYS_FCNTL, fd, syscall.F_GETFL, 0)
	switch {
	case flags&syscall.O_APPEND != 0 || (c.Number == sysPwritev2 && c.Args[5]&appendFlag != 0):
		return statDescriptor(fd).Size
	case c.movesPosition():
		position, _ := direct(syscall.SYS_LSEEK, fd, 0, io.SeekCurrent)
		return int64(position)
	}
	return int64(c.Args[3])
}

// The modes of fallocate.
const (
	keepSize  = 0x1
	punchHole = 0x2
	zeroRange = 0x10
)

// resize makes the call ftruncate or fallocate.
func (c *call) resize() (_ uintptr, err syscall.Errno) {
	fd := c.Args[0]
	d := descriptorOf(fd)
	if d == nil {
		return c.perform()
	}
	defer d.node.touch()
	if d.disk == nil {
		return c.perform()
	}

	allocates, mode := c.Number == syscall.SYS_FALLOCATE, c.Args[1]
	if allocates && mode&^(keepSize|punchHole|zeroRange) != 0 {
		return 0, syscall.EOPNOTSUPP
	}
	report(Moment{Kind: Changing})
	if descriptorOf(fd) != d {
		return 0, syscall.EBADF
	}

	size, off, n := int64(c.Args[1]), int64(c.Args[2]), int64(c.Args[3])
	request := FileCall{Kind: Change, File: d.disk.nameOfOpen(fd)}
	if allocates && mode&punchHole == 0 && d.allocated(off, n) < n {
		request.Kind = Allocate
	}
	if _, err := c.process.admit(request); err != 0 {
		return 0, err
	}

	before := statDescriptor(fd).Size
	if allocates {
		size = before
		if mode&keepSize == 0 {
			size = max(size, off+n)
		}
	}
	if d.file == nil || size < 0 || (allocates && min(off, n) < 0) {
		return c.perform()
	}

	by := callers()
	perform := func() { _, err = c.perform() }
	d.disk.use(func(*powerloss.Disk) {
		if allocates && mode&(punchHole|zeroRange) != 0 {
			d.file.Discard(off, n, by, perform)
		} else {
			d.file.Resize(size, by, perform)
		}
	})

	switch {
	case err != 0:
	case allocates && mode&punchHole != 0:
		d.node.blocks.Free(off, off+n)
	case allocates:
		d.node.blocks.Allocate(off, off+n)
	case size <= before: // that also releases the space that was reserved beyond the end
		d.node.blocks.Free(size, math.MaxInt64)
	}
	return 0, err
}

// truncate makes the call of that name, through a descriptor.
func (c *call) truncate() (uintptr, syscall.Errno) {
	size := int64(c.Args[1])
	fd, err := syscall.Open(c.text(0), syscall.O_WRONLY|syscall.O_CLOEXEC, 0)
	if err == nil {
		defer syscall.Close(fd)
		err = syscall.Ftruncate(fd, size)
	}
	errno, _ := err.(syscall.Errno)
	return 0, errno
}

// changeName makes a call that changes a directory. target and source are the indexes of the arguments that hold the
// directories of its paths; source is -1 if there is only one.
func (c *call) changeName(op powerloss.NameOp, target, source int) (_ uintptr, err syscall.Errno) {
	p := c.process
	change := powerloss.NameChange{Op: op}
	locate := func() (onDisk bool) {
		change.Path = c.place(target)
		if source >= 0 {
			change.From = c.place(source)
		}
		return p.Disk.contains(change.Path) || (op != powerloss.Create && p.Disk.contains(change.From))
	}
	if p.killed {
		return 0, syscall.EPERM
	}

	onDisk := locate()
	if err := c.checkMounts(change); err != 0 {
		return 0, err
	}
	if onDisk && c.canChange(change) {
		kind := Change
		if op == powerloss.Create {
			kind = Allocate
		}
		if err := p.changing(kind, change.Path); err != 0 {
			return 0, err
		}
		onDisk = locate()
	}

	change.Inode = fileNumber(change.From)
	change.Victim = fileNumber(change.Path)
	perform := func() bool {
		_, err = c.perform()
		return err == 0
	}
	if onDisk && p.Disk.model != nil {
		change.By = callers()
		change.Recreated = keepInode(change.Path)
		p.Disk.use(func(m *powerloss.Disk) { m.ChangeName(change, perform) })
	} else {
		perform()
	}
	if err != 0 {
		return 0, err
	}

	if op == powerloss.Create && source < 0 {
		created(change.Path)
	}
	touchParent(change.Path)
	if op != powerloss.Create {
		touchParent(change.From)
	}
	return 0, 0
}

// canChange reports whether a call may succeed. The others return their own errors, even on a failing disk.
func (c *call) canChange(change powerloss.NameChange) bool {
	s, exists := statPath(change.Path)
	switch change.Op {
	case powerloss.Create:
		return !exists
	case powerloss.Remove:
		return exists && isDirectory(&s) == (c.Args[2]&atRemoveDir != 0)
	}
	_, exists = statPath(change.From)
	return exists
}

// fileNumber returns the real inode number of anything but a directory, and otherwise zero.
func fileNumber(path string) uint64 {
	if s, ok := statIf(path != "", path); ok && !isDirectory(&s) {
		return s.Ino
	}
	return 0
}
