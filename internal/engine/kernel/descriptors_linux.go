//go:build seaworthy_exact && (amd64 || arm64)

package kernel

import (
	"os"
	"path/filepath"
	"syscall"

	"github.com/seaworthy-raft/seaworthy/internal/engine/powerloss"
)

// A descriptor is an open file or directory of an isolated process.
type descriptor struct {
	owner *Process
	node  *inode
	// synchronous means that each write is also a sync.
	synchronous bool
	// direct means that it bypasses the cache.
	direct bool
	// disk is nil unless the file is on that of its owner. file is set if it is regular, and the disk can lose data.
	disk *Disk
	file *powerloss.File
	// failuresSeen is the value of node.failedSyncs that has been reported. Duplicates share it.
	failuresSeen *int
}

// descriptors is indexed by number. The numbers can differ between runs, so its order must have no effect.
var descriptors []*descriptor

//go:norace
func descriptorOf(fd uintptr) *descriptor {
	if fd < uintptr(len(descriptors)) {
		return descriptors[fd]
	}
	return nil
}

func setDescriptor(fd uintptr, d *descriptor) {
	forgetDescriptor(fd)
	for fd >= uintptr(len(descriptors)) {
		descriptors = append(descriptors, nil)
	}
	descriptors[fd] = d
}

// forgetDescriptor precedes the closing of a descriptor.
func forgetDescriptor(fd uintptr) {
	d := descriptorOf(fd)
	if d == nil {
		return
	}
	descriptors[fd] = nil
	d.owner.releaseLocks(d.node)
	if d.file != nil {
		outside(d.file.Release)
	}
}

func (c *call) open() (uintptr, syscall.Errno) {
	p, flags := c.process, c.Args[2]
	if p.killed {
		return 0, syscall.EPERM
	}
	if c.opensReadOnly() {
		return 0, syscall.EROFS
	}

	// locate returns the path that the call creates or truncates, or "".
	locate := func() (path string, creates bool) {
		if flags&(syscall.O_CREAT|syscall.O_TRUNC) == 0 {
			return "", false
		}
		path = resolve(c.base(0), c.text(1))
		if path == "" && flags&syscall.O_CREAT != 0 {
			return c.place(0), true
		} else if flags&syscall.O_TRUNC == 0 || flags&syscall.O_EXCL != 0 {
			return "", false
		}
		return path, false
	}
	path, creates := locate()
	if p.Disk.contains(path) {
		kind := Change
		if creates {
			kind = Allocate
		}
		if err := p.changing(kind, path); err != 0 {
			return 0, err
		}
		path, creates = locate()
	}

	var fd uintptr
	var err syscall.Errno
	perform := func() { fd, err = c.perform() }
	if s, _ := statIf(!creates && p.Disk.contains(path), path); isRegular(&s) && p.Disk.model != nil {
		by := callers()
		p.Disk.use(func(m *powerloss.Disk) {
			f := m.Hold(s.Ino, path, path)
			defer f.Release()
			f.Resize(0, by, perform)
		})
	} else {
		perform()
	}
	if err != 0 {
		return fd, err
	}

	p.track(fd, flags, creates, path != "")
	d := descriptorOf(fd)
	if d != nil && d.disk == nil && p.Disk != nil && flags&(syscall.O_WRONLY|syscall.O_RDWR) != 0 {
		report(Moment{Kind: Bypassing, Path: c.text(1)})
	}
	return fd, 0
}

// evict drops from the cache the file's writes whose sync has failed. A careful program does so before it trusts a read.
func (d *descriptor) evict() {
	if d.file != nil {
		d.disk.use(func(*powerloss.Disk) { d.file.Evict() })
	}
}

func statIf(needed bool, path string) (syscall.Stat_t, bool) {
	if !needed {
		return syscall.Stat_t{}, false
	}
	return statPath(path)
}

// track records a descriptor that has just been opened.
func (p *Process) track(fd, flags uintptr, isNew, changed bool) {
	s := statDescriptor(fd)
	if (!isRegular(&s) && !isDirectory(&s)) || flags&openPath != 0 {
		forgetDescriptor(fd)
		return
	}
	path := pathOf(int(fd))
	if isRegular(&s) && s.Nlink == 0 { // Linux names a file of O_TMPFILE after its real number
		path = filepath.Join(filepath.Dir(path), "a file without a name")
	}
	if isNew {
		created(path)
		touchParent(path)
	}

	d := &descriptor{owner: p, node: inodeOf(&s), synchronous: flags&syscall.O_DSYNC != 0}
	d.direct = flags&syscall.O_DIRECT != 0
	d.failuresSeen = new(d.node.failedSyncs)
	if changed {
		d.node.touch()
		d.node.blocks = powerloss.Blocks{}
	}
	if p.Disk.contains(path) {
		d.disk = p.Disk
	}
	var by powerloss.Origin
	if isNew {
		by = callers()
	}
	d.disk.use(func(m *powerloss.Disk) {
		if isNew {
			m.ChangeName(powerloss.NameChange{Op: powerloss.Create, Path: path, Inode: s.Ino, By: by}, func() bool { return true })
		}
		if isRegular(&s) {
			d.file = m.Hold(s.Ino, path, linkTo(int(fd)))
		}
	})
	if d.direct {
		d.evict()
	}
	setDescriptor(fd, d)
}

func (c *call) duplicate() (uintptr, syscall.Errno) {
	if replaces := c.Number == sysDup2 || c.Number == syscall.SYS_DUP3; replaces && isStandard(c.Args[1]) {
		return c.Args[1], 0
	}

	fd, err := c.perform()
	if err != 0 || fd == c.Args[0] {
		return fd, err
	}
	d := descriptorOf(c.Args[0])
	if d == nil {
		forgetDescriptor(fd)
		return fd, 0
	}

	twin := *d
	twin.owner = c.process
	if twin.file != nil {
		twin.file.Hold()
	}
	setDescriptor(fd, &twin)
	return fd, 0
}

// releaseFiles releases what a killed process still has after its values of os.File have been closed. Its goroutines
// may yet run briefly, so its descriptors and addresses must stay valid, and are not reused.
func (p *Process) releaseFiles() {
	p.releaseMappings()
	for len(p.syncing) > 0 {
		p.endSync(p.syncing[0])
	}

	null := -1
	for fd, d := range descriptors {
		if d == nil || d.owner != p {
			continue
		}
		forgetDescriptor(uintptr(fd))
		if null < 0 {
			null = openName(atCurrent, os.DevNull)
			defer direct(syscall.SYS_CLOSE, uintptr(null), 0, 0)
		}
		unlock(fd)
		direct(syscall.SYS_DUP3, uintptr(null), uintptr(fd), syscall.O_CLOEXEC)
	}
}
