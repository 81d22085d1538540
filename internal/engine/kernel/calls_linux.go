//go:build seaworthy_exact && (amd64 || arm64)

package kernel

import (
	"cmp"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"
	"unsafe"

	"github.com/seaworthy-raft/seaworthy/internal/engine/powerloss"
)

// Constants of Linux that package syscall lacks.
const (
	atCurrent   = ^uintptr(99) // AT_FDCWD
	atNoFollow  = 0x100
	atRemoveDir = 0x200
	openPath    = 0x200000
	cloneFile   = 0x40049409 // the ioctl FICLONE

	sysPidfdOpen = 434
	sysFchmodat2 = 452
)

// fileState is what the system calls know about a process.
type fileState struct {
	// directory is a descriptor of its working directory, or zero if that is the initial one.
	directory int
	// device is the device number of its files, or zero until it has seen one.
	device   uint64
	mappings []*mapping
	syncing  []*powerloss.File
	locks    []recordLocks
}

// A call is a system call of an isolated process.
type call struct {
	syscall.SimCall
	process *Process
	// second is the second result of the real call. It is a register that keeps an argument, and some libraries check it.
	second uintptr
}

// systemCall makes a system call of an isolated process.
func (p *Process) systemCall(raw syscall.SimCall) (r1, r2 uintptr, err syscall.Errno) {
	c := &call{SimCall: raw, process: p}
	modernize(&c.SimCall)
	r1, err = c.dispatch()
	return r1, c.second, err
}

func (c *call) dispatch() (uintptr, syscall.Errno) {
	if c.changesReadOnlyAttributes() {
		return 0, syscall.EROFS
	}

	p, a := c.process, c.Args
	switch c.Number {
	case syscall.SYS_OPENAT:
		return c.open()
	case syscall.SYS_DUP, sysDup2, syscall.SYS_DUP3:
		return c.duplicate()
	case syscall.SYS_FCNTL:
		switch a[1] {
		case syscall.F_DUPFD, syscall.F_DUPFD_CLOEXEC:
			return c.duplicate()
		case syscall.F_GETLK, syscall.F_SETLK, syscall.F_SETLKW:
			return 0, c.lockRecord()
		case awaitDescriptionLock:
			c.Args[1] = setDescriptionLock
			return 0, c.awaitLock(a[0], c.attempt)
		}
	case syscall.SYS_FLOCK:
		return 0, c.flock()

	case syscall.SYS_READ, syscall.SYS_PREAD64: // into a protected page, they would end early
		unprotect(a[1], a[2])
	case syscall.SYS_READV, syscall.SYS_PREADV, sysPreadv2:
		unprotect(0, ^uintptr(0))

	case syscall.SYS_WRITE, syscall.SYS_PWRITE64, syscall.SYS_WRITEV, syscall.SYS_PWRITEV, sysPwritev2:
		return c.write()
	case syscall.SYS_FTRUNCATE, syscall.SYS_FALLOCATE:
		return c.resize()
	case syscall.SYS_TRUNCATE:
		return c.truncate()
	case sysCopyFileRange, syscall.SYS_SPLICE: // programs then copy with read and write
		if descriptorOf(a[2]) != nil {
			return 0, syscall.EINVAL
		}
	case syscall.SYS_SENDFILE:
		if descriptorOf(a[0]) != nil {
			return 0, syscall.EINVAL
		}
	case syscall.SYS_IOCTL:
		if a[1] == cloneFile {
			return 0, syscall.EOPNOTSUPP
		}

	case syscall.SYS_MKDIRAT, syscall.SYS_MKNODAT:
		return c.changeName(powerloss.Create, 0, -1)
	case syscall.SYS_SYMLINKAT:
		return c.changeName(powerloss.Create, 1, -1)
	case syscall.SYS_LINKAT:
		return c.changeName(powerloss.Create, 2, 0)
	case syscall.SYS_UNLINKAT:
		return c.changeName(powerloss.Remove, 0, -1)
	case sysRenameat2:
		const exchange = 2
		if a[4]&exchange != 0 {
			return c.changeName(powerloss.Exchange, 2, 0)
		}
		return c.changeName(powerloss.Rename, 2, 0)

	case syscall.SYS_MMAP:
		return c.mapFile()
	case syscall.SYS_MUNMAP, syscall.SYS_MREMAP, syscall.SYS_MPROTECT:
		return c.changeMapping()
	case syscall.SYS_MSYNC:
		return 0, p.syncMapping(a[0], a[1], a[2])
	case syscall.SYS_SYNC, sysSyncfs:
		p.syncAll()
		return 0, 0
	case syscall.SYS_SYNC_FILE_RANGE: // it makes nothing durable
		return 0, 0
	case syscall.SYS_FADVISE64:
		const dontNeed = 4 // POSIX_FADV_DONTNEED
		if d := descriptorOf(a[0]); d != nil && a[3] == dontNeed {
			d.evict()
		}

	case syscall.SYS_FSTAT:
		return c.stat(1)
	case sysFstatat:
		return c.stat(2)
	case syscall.SYS_STATFS, syscall.SYS_FSTATFS:
		return c.statDisk()
	case syscall.SYS_UTIMENSAT:
		return c.setTimes()
	case syscall.SYS_CHDIR, syscall.SYS_FCHDIR:
		return c.changeDirectory()
	case syscall.SYS_GETCWD:
		return c.getDirectory()

	case syscall.SYS_CLOCK_GETTIME:
		return c.readClock()
	case syscall.SYS_KILL:
		if pid := int(a[0]); pid == os.Getpid() || pid == syscall.Getpid() {
			p.signalSelf(syscall.Signal(a[1]))
			return 0, 0
		}
	case sysPidfdOpen: // package os then uses kill
		return 0, syscall.ENOSYS
	case syscall.SYS_INOTIFY_INIT1: // a wait for its events would stop the simulated time
		return 0, syscall.ENOSYS
	}
	return c.perform()
}

// home is a descriptor of the initial working directory, or zero until a process has left it.
var home int

// perform makes the real call, in the process's working directory.
func (c *call) perform() (uintptr, syscall.Errno) {
	if directory := c.process.directory; directory != 0 {
		direct(syscall.SYS_FCHDIR, uintptr(directory), 0, 0)
		defer direct(syscall.SYS_FCHDIR, uintptr(home), 0, 0)
	}
	r1, r2, err := c.Perform()
	if err == syscall.EFAULT && len(protected) > 0 {
		unprotect(0, ^uintptr(0))
		r1, r2, err = c.Perform()
	}
	c.second = r2
	return r1, err
}

func (c *call) changeDirectory() (uintptr, syscall.Errno) {
	p := c.process
	if home == 0 {
		home = openName(atCurrent, ".")
	}
	if p.directory != 0 {
		direct(syscall.SYS_FCHDIR, uintptr(p.directory), 0, 0)
	}
	defer direct(syscall.SYS_FCHDIR, uintptr(home), 0, 0)

	if _, _, err := c.Perform(); err != 0 {
		return 0, err
	}
	if p.directory != 0 {
		direct(syscall.SYS_CLOSE, uintptr(p.directory), 0, 0)
	}
	p.directory = openName(atCurrent, ".")
	return 0, 0
}

// InheritDirectory gives a process that has not begun the working directory of another.
func (p *Process) InheritDirectory(parent *Process) {
	if parent.directory != 0 {
		p.directory = openName(uintptr(parent.directory), ".")
	}
}

// getDirectory hides the name of the initial working directory, which differs between runs.
func (c *call) getDirectory() (uintptr, syscall.Errno) {
	n, err := c.perform()
	if err != 0 || options.Home == "" {
		return n, err
	}
	rest, inside := strings.CutPrefix(c.text(0), resolve(atCurrent, "."))
	name := options.Home + rest + "\x00"
	if !inside || uintptr(len(name)) > c.Args[1] {
		return n, 0
	}
	return uintptr(copy(unsafe.Slice((*byte)(c.Pointer(0)), len(name)), name)), 0
}

// readClock makes the call clock_gettime. All clocks but the wall clock count the simulated time since oldFileTime.
func (c *call) readClock() (uintptr, syscall.Errno) {
	const realTime, coarseRealTime = 0, 5
	if _, err := c.perform(); err != 0 {
		return 0, err
	}

	now := time.Now().UnixNano()
	if id := c.Args[0]; id != realTime && id != coarseRealTime {
		now -= int64(c.process.wallAhead) + oldFileTime.UnixNano()
	}
	*(*syscall.Timespec)(c.Pointer(1)) = syscall.NsecToTimespec(now)
	return 0, 0
}

// text returns an argument that is a C string.
func (c *call) text(i int) string {
	start, n := (*byte)(c.Pointer(i)), 0
	for start != nil && *(*byte)(unsafe.Add(unsafe.Pointer(start), n)) != 0 {
		n++
	}
	return string(unsafe.Slice(start, n))
}

// base returns an argument that is the directory of a relative path.
func (c *call) base(i int) uintptr {
	if int32(c.Args[i]) == -100 {
		return c.workingDirectory()
	}
	return c.Args[i]
}

func (c *call) workingDirectory() uintptr { return cmp.Or(uintptr(c.process.directory), atCurrent) }

// place calls resolveParent with the directory and the path in two arguments.
func (c *call) place(i int) string { return resolveParent(c.base(i), c.text(i+1)) }

// The following functions make the kernel's own calls, which no trap intercepts.

func direct(number, a1, a2, a3 uintptr) (uintptr, syscall.Errno) {
	r1, _, err := syscall.RawSyscall6(number, a1, a2, a3, 0, 0, 0)
	return r1, err
}

// openName returns a descriptor that only names a file, or -1.
func openName(base uintptr, path string) int {
	name := append([]byte(path), 0)
	fd, _, _ := syscall.RawSyscall6(syscall.SYS_OPENAT, base, uintptr(unsafe.Pointer(&name[0])), openPath|syscall.O_CLOEXEC, 0, 0, 0)
	return int(fd)
}

// resolve returns the absolute path of a file without symbolic links, or "" if there is no such file.
func resolve(base uintptr, path string) string {
	fd := openName(base, path)
	if fd < 0 {
		return ""
	}
	defer direct(syscall.SYS_CLOSE, uintptr(fd), 0, 0)
	return pathOf(fd)
}

// resolveParent resolves a path, but not its last element. It returns "" on failure.
func resolveParent(base uintptr, path string) string {
	dir, name := filepath.Split(strings.TrimRight(path, "/"))
	parent := resolve(base, dir+".")
	if parent == "" || name == "" {
		return ""
	}
	return filepath.Join(parent, name)
}

func linkTo(fd int) string { return "/proc/self/fd/" + strconv.Itoa(fd) }

func pathOf(fd int) string {
	var path [syscall.PathMax]byte
	link := append([]byte(linkTo(fd)), 0)
	n, _, err := syscall.RawSyscall6(syscall.SYS_READLINKAT, atCurrent, uintptr(unsafe.Pointer(&link[0])),
		uintptr(unsafe.Pointer(&path[0])), uintptr(len(path)), 0, 0)
	if err != 0 {
		return ""
	}
	return string(path[:n])
}

func statPath(path string) (s syscall.Stat_t, ok bool) {
	name := append([]byte(path), 0)
	_, _, err := syscall.RawSyscall6(sysFstatat, atCurrent, uintptr(unsafe.Pointer(&name[0])), uintptr(unsafe.Pointer(&s)), atNoFollow, 0, 0)
	return s, err == 0
}

func statDescriptor(fd uintptr) (s syscall.Stat_t) {
	_, _, _ = syscall.RawSyscall6(syscall.SYS_FSTAT, fd, uintptr(unsafe.Pointer(&s)), 0, 0, 0, 0) // the caller has just used it
	return s
}

func isRegular(s *syscall.Stat_t) bool   { return s.Mode&syscall.S_IFMT == syscall.S_IFREG }
func isDirectory(s *syscall.Stat_t) bool { return s.Mode&syscall.S_IFMT == syscall.S_IFDIR }
