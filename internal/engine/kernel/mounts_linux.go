//go:build seaworthy_exact && (amd64 || arm64)

package kernel

import (
	"strings"
	"syscall"

	"github.com/seaworthy-raft/seaworthy/internal/engine/powerloss"
)

// Two directories behave like mounted file systems. Options.ReadOnly holds real files, which a kill could leave
// half-written. A Disk that can lose data is closed to renames and links from elsewhere: it would know nothing about the
// unsynced data of a file that arrives, and a power loss would have to change files outside it.

// within reports whether a path from resolve is root, or lies below it.
func within(root, path string) bool {
	rest, ok := strings.CutPrefix(path, root)
	return ok && root != "" && (rest == "" || rest[0] == '/')
}

// opensReadOnly reports whether a call of openat could change a file of Options.ReadOnly.
func (c *call) opensReadOnly() bool {
	if options.ReadOnly == "" || c.Args[2]&(syscall.O_WRONLY|syscall.O_RDWR|syscall.O_CREAT|syscall.O_TRUNC) == 0 {
		return false
	}
	path := resolve(c.base(0), c.text(1))
	if path == "" {
		path = c.place(0)
	}
	return within(options.ReadOnly, path)
}

// changesReadOnlyAttributes reports whether a call would change the mode, owner, times or extended attributes of a file of
// Options.ReadOnly.
func (c *call) changesReadOnlyAttributes() bool {
	if options.ReadOnly == "" {
		return false
	}

	var path string
	switch c.Number {
	case syscall.SYS_FCHMOD, syscall.SYS_FCHOWN, syscall.SYS_FSETXATTR, syscall.SYS_FREMOVEXATTR:
		path = pathOf(int(c.Args[0]))
	case syscall.SYS_FCHMODAT:
		path = c.target(0)
	case sysFchmodat2, syscall.SYS_UTIMENSAT:
		path = c.target(c.Args[3])
	case syscall.SYS_FCHOWNAT:
		path = c.target(c.Args[4])
	case syscall.SYS_SETXATTR, syscall.SYS_REMOVEXATTR:
		path = resolve(c.workingDirectory(), c.text(0))
	case syscall.SYS_LSETXATTR, syscall.SYS_LREMOVEXATTR:
		path = resolveParent(c.workingDirectory(), c.text(0))
	}
	return within(options.ReadOnly, path)
}

// target returns the file that the first two arguments name. Without a path, that is the descriptor's own.
func (c *call) target(flags uintptr) string {
	switch {
	case c.text(1) == "":
		return pathOf(int(c.base(0)))
	case flags&atNoFollow != 0:
		return c.place(0)
	}
	return resolve(c.base(0), c.text(1))
}

// checkMounts returns the error of a change of names that the mounts do not allow, or zero.
func (c *call) checkMounts(change powerloss.NameChange) syscall.Errno {
	const follow = 0x400 // AT_SYMLINK_FOLLOW
	from := change.From
	if c.Number == syscall.SYS_LINKAT && c.Args[4]&follow != 0 {
		from = resolve(c.base(0), c.text(1))
	}

	disk := c.process.Disk
	switch {
	case change.Path == "" || (change.Op == powerloss.Create && !c.canChange(change)): // the call has its own error
		return 0
	case within(options.ReadOnly, change.Path):
		return syscall.EROFS
	case from == "":
		return 0
	case within(options.ReadOnly, from):
		return syscall.EXDEV
	case disk != nil && disk.model != nil && disk.contains(from) != disk.contains(change.Path):
		return syscall.EXDEV
	}
	return 0
}
