//go:build unix

package runner

import (
	"os/exec"
	"syscall"
	"time"
)

// isolate keeps Ctrl-C from a worker, whose death would look like a crash, and makes a hung one print its stacks.
func isolate(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel, cmd.WaitDelay = func() error { return cmd.Process.Signal(syscall.SIGQUIT) }, 10*time.Second
}
