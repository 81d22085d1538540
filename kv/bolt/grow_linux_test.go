package bolt

import (
	"errors"
	"fmt"
	"path/filepath"
	"runtime"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"
)

// refuseCall makes a system call fail with errno on the calling goroutine, whose thread ends with it. It reports whether the
// system can do that.
func refuseCall(call uint32, errno unix.Errno) bool {
	runtime.LockOSThread()
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}, // the number of the system call
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: call, Jf: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ERRNO | uint32(errno)},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW},
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return false
	}
	_, _, err := unix.Syscall(unix.SYS_PRCTL, unix.PR_SET_SECCOMP, unix.SECCOMP_MODE_FILTER, uintptr(unsafe.Pointer(&program)))
	return err == 0
}

// refuseGrowth makes ftruncate fail with errno on the calling goroutine.
func refuseGrowth(t *testing.T, errno unix.Errno) {
	if !refuseCall(unix.SYS_FTRUNCATE, errno) {
		t.Skip("this system cannot filter system calls")
	}
	if unix.Ftruncate(-1, 0) != errno {
		t.Skip("this architecture truncates with another system call")
	}
}

// A copy-on-write file system may even refuse to lengthen a sparse file.
func TestSaveWaitsIfTheFileCannotGrow(t *testing.T) {
	for errno, wantWait := range map[unix.Errno]bool{unix.ENOSPC: true, unix.EDQUOT: true, unix.EIO: false} {
		t.Run(errno.Error(), func(t *testing.T) {
			e, err := OpenDurable(filepath.Join(t.TempDir(), "keys.db"))
			check(t, err)
			defer e.Close()
			waits := 0
			e.OnFull(func() bool {
				waits++
				return waits < 3
			})
			for i := range 4 {
				e.Put(fmt.Append(nil, i), make([]byte, 500<<10))
			}

			refuseGrowth(t, errno)
			err = e.Save([]byte("header"))
			if err == nil || wantWait != (waits == 3) || (wantWait && !errors.Is(err, errno)) {
				t.Errorf("after %d waits, Save returns %v", waits, err)
			}
		})
	}
}
