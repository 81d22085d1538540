//go:build seaworthy_exact && !(linux && (amd64 || arm64))

package kernel

import "syscall"

// Here, only the hooks of package os see files.

type fileState struct{}

func (p *Process) releaseFiles() {}

// InheritDirectory has no effect, because all processes share one working directory.
func (p *Process) InheritDirectory(*Process) {}

func forgetDescriptor(uintptr) {}

func beginSync(int) (end func() error) { return func() error { return nil } }

func (p *Process) systemCall(c syscall.SimCall) (r1, r2 uintptr, err syscall.Errno) {
	real, ok := any(&c).(interface {
		Perform() (r1, r2 uintptr, err syscall.Errno)
	})
	if !ok { // only Linux has traps
		return 0, 0, syscall.ENOSYS
	}
	return real.Perform()
}
