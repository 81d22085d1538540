//go:build seaworthy_exact && (amd64 || arm64)

package kernel

import (
	"path/filepath"
	"syscall"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/engine/powerloss"
)

// An inode holds what a process sees of a file in place of the real values, which differ between runs.
type inode struct {
	number   uint64
	modified time.Time
	// failedSyncs counts the syncs that have lost writes.
	failedSyncs int
	blocks      powerloss.Blocks
}

type realInode struct{ device, number uint64 }

var (
	inodes map[realInode]*inode
	// inodesSeen and devicesSeen count the numbers that have been given out.
	inodesSeen, devicesSeen uint64
)

// oldFileTime is the time of the files that no process has written. It is shortly before simulations begin.
var oldFileTime = time.Date(2029, 12, 31, 23, 59, 0, 0, time.UTC)

func inodeOf(s *syscall.Stat_t) *inode {
	if inodes == nil {
		inodes = map[realInode]*inode{}
	}
	key := realInode{s.Dev, s.Ino}
	if inodes[key] == nil {
		inodesSeen++
		inodes[key] = &inode{number: inodesSeen, modified: oldFileTime}
	}
	return inodes[key]
}

// touch sets the time of modification by the caller's wall clock.
func (n *inode) touch() { n.modified = time.Now() }

// created announces a new file, which may have the real number of a removed one.
func created(path string) {
	if s, ok := statPath(path); ok {
		delete(inodes, realInode{s.Dev, s.Ino})
		inodeOf(&s).touch()
	}
}

// keepInode returns a function that gives a new directory at a path the number and time of the present one. It returns nil
// if there is no directory.
func keepInode(path string) (restore func()) {
	s, ok := statPath(path)
	if !ok || !isDirectory(&s) {
		return nil
	}
	node := inodeOf(&s)
	return func() {
		if s, ok := statPath(path); ok {
			inodes[realInode{s.Dev, s.Ino}] = node
		}
	}
}

func touchParent(path string) {
	if s, ok := statIf(path != "", filepath.Dir(path)); ok {
		inodeOf(&s).touch()
	}
}

// stat makes a call whose argument i receives a Stat_t.
//
// Each process sees a device number of its own, as after a reboot. SQLite keeps its locks in a package variable under
// the numbers of device and inode, where those of a killed process would otherwise block the next boot.
func (c *call) stat(i int) (uintptr, syscall.Errno) {
	p := c.process
	if _, err := c.perform(); err != 0 {
		return 0, err
	}
	s := *(*syscall.Stat_t)(c.Pointer(i))
	n := inodeOf(&s)
	if p.Disk != nil && p.Disk.model != nil {
		for range p.Disk.model.HiddenLinks(s.Ino) {
			s.Nlink--
		}
	}
	if p.device == 0 {
		devicesSeen++
		p.device = devicesSeen
	}

	s.Dev = p.device
	s.Ino = n.number
	s.Mtim = syscall.NsecToTimespec(n.modified.UnixNano())
	s.Atim = s.Mtim
	s.Ctim = s.Mtim
	*(*syscall.Stat_t)(c.Pointer(i)) = s
	return 0, 0
}

// statDisk reports a disk of 256 GiB that is half full.
func (c *call) statDisk() (uintptr, syscall.Errno) {
	if _, err := c.perform(); err != 0 {
		return 0, err
	}
	s := (*syscall.Statfs_t)(c.Pointer(1))
	s.Blocks = 256 << 30 / uint64(max(s.Bsize, 1))
	s.Bfree = s.Blocks / 2
	s.Bavail = s.Bfree
	s.Files = 1 << 24
	s.Ffree = s.Files / 2
	return 0, 0
}

// setTimes makes the call utimensat.
func (c *call) setTimes() (uintptr, syscall.Errno) {
	const now, omit = 1<<30 - 1, 1<<30 - 2
	if _, err := c.perform(); err != 0 {
		return 0, err
	}
	s := statDescriptor(c.Args[0])
	if c.Args[3]&atNoFollow != 0 && c.Args[1] != 0 {
		s, _ = statPath(c.place(0))
	} else if c.Args[1] != 0 {
		s, _ = statPath(resolve(c.base(0), c.text(1)))
	}

	modified := syscall.Timespec{Nsec: now}
	if c.Args[2] != 0 {
		modified = (*[2]syscall.Timespec)(c.Pointer(2))[1]
	}
	if modified.Nsec == now {
		inodeOf(&s).touch()
	} else if modified.Nsec != omit {
		inodeOf(&s).modified = time.Unix(modified.Unix())
	}
	return 0, 0
}
