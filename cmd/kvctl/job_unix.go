//go:build unix

package main

import (
	"os"
	"os/exec"
	"syscall"
)

var forwardedSignals = []os.Signal{syscall.SIGINT, syscall.SIGQUIT, syscall.SIGTERM, syscall.SIGHUP}

// job is a running command, with the processes that it starts.
type job struct {
	cmd *exec.Cmd
	// interactive is set if the command shares kvctl's process group. In a group of its own, it could not read the
	// terminal.
	interactive bool
}

func startJob(cmd *exec.Cmd, interactive bool) (job, error) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: !interactive}
	dieWithParent(cmd.SysProcAttr)
	return job{cmd, interactive}, cmd.Start()
}

func (j job) forward(s os.Signal) {
	if j.interactive && (s == syscall.SIGINT || s == syscall.SIGQUIT) {
		return // the terminal has sent it to the whole group
	}
	j.signal(s.(syscall.Signal))
}

func (j job) terminate() { j.signal(syscall.SIGTERM) }
func (j job) kill()      { j.signal(syscall.SIGKILL) }

// signal ignores errors, which mean that the processes have exited.
func (j job) signal(s syscall.Signal) {
	if j.interactive {
		_ = j.cmd.Process.Signal(s)
	} else {
		_ = syscall.Kill(-j.cmd.Process.Pid, s)
	}
}

// exitCode returns the code that a shell would report.
func (j job) exitCode() int {
	if status, ok := j.cmd.ProcessState.Sys().(syscall.WaitStatus); ok && status.Signaled() {
		return 128 + int(status.Signal())
	}
	return j.cmd.ProcessState.ExitCode()
}
