//go:build unix

package runner

import (
	"os/exec"
	"syscall"
)

// isolate keeps Ctrl-C from a worker, whose death would look like a crash.
func isolate(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
}
