//go:build unix

package runner

import (
	"os"
	"os/exec"
	"slices"
	"syscall"
)

// isolate keeps Ctrl-C from a worker, whose death would look like a crash.
func isolate(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
}

// wasKilled reports whether a process has ended by a signal with which an operator or the system ends programs. A Go
// program that crashes exits with a code instead.
func wasKilled(s *os.ProcessState) bool {
	if s == nil {
		return false
	}
	status, ok := s.Sys().(syscall.WaitStatus)
	signals := []syscall.Signal{syscall.SIGKILL, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGINT}
	return ok && status.Signaled() && slices.Contains(signals, status.Signal())
}
