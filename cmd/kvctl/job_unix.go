//go:build unix

package main

import (
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

var forwardedSignals = []os.Signal{syscall.SIGINT, syscall.SIGQUIT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGUSR1,
	syscall.SIGUSR2}

// job is a running command, with the processes that it starts.
type job struct {
	cmd *exec.Cmd
	// shared is set if the command is in kvctl's process group, as it must be under a terminal: otherwise it could not
	// prompt, and Ctrl-Z would stop only the renewal.
	shared bool
	// doomed are the descendants of a shared command that were told to exit. They may have lost their parent since.
	doomed []*os.Process
}

func startJob(cmd *exec.Cmd) (*job, error) {
	_, shared := foregroundGroup()
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: !shared}
	dieWithParent(cmd.SysProcAttr)
	return &job{cmd: cmd, shared: shared}, cmd.Start()
}

// foregroundGroup returns the foreground process group of the controlling terminal, if there is one.
func foregroundGroup() (group int, ok bool) {
	terminal, err := os.Open("/dev/tty")
	if err != nil {
		return 0, false
	}
	defer terminal.Close()
	group, err = unix.IoctlGetInt(int(terminal.Fd()), unix.TIOCGPGRP)
	return group, err == nil
}

func inForeground() bool {
	group, ok := foregroundGroup()
	own, err := unix.Getpgid(0)
	return ok && err == nil && group == own
}

func (j *job) forward(s os.Signal) {
	switch {
	case !j.shared:
		j.signal(s.(syscall.Signal))
	case (s == syscall.SIGINT || s == syscall.SIGQUIT) && inForeground(): // the terminal has sent it to the whole group
	default:
		_ = j.cmd.Process.Signal(s) // it may have exited
	}
}

func (j *job) terminate() { j.signal(syscall.SIGTERM) }
func (j *job) kill()      { j.signal(syscall.SIGKILL) }

// signal signals the command and its descendants. It ignores errors, which mean that processes have exited.
func (j *job) signal(s syscall.Signal) {
	if !j.shared {
		_ = syscall.Kill(-j.cmd.Process.Pid, s)
		return
	}
	j.doomed = withDescendants(append(j.doomed, j.cmd.Process))
	for _, p := range j.doomed {
		_ = p.Signal(s)
	}
}

// result returns nil, or a *lockError with the exit code that a shell would report.
func (j *job) result() error {
	status, _ := j.cmd.ProcessState.Sys().(syscall.WaitStatus)
	switch {
	case status.Signaled() && status.Signal() == syscall.SIGINT && j.shared:
		return &lockError{code: exitInterrupted, die: func() { // a shell ends a loop only if kvctl dies of the signal
			signal.Reset(syscall.SIGINT)
			_ = syscall.Kill(os.Getpid(), syscall.SIGINT)
			time.Sleep(time.Second)
		}}
	case status.Signaled():
		return &lockError{code: 128 + int(status.Signal())}
	case status.ExitStatus() != 0:
		return &lockError{code: status.ExitStatus()}
	}
	return nil
}
