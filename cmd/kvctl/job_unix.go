//go:build unix

package main

import (
	"os"
	"os/exec"
	"os/signal"
	"slices"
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
	// adopts is set if this process inherits the command's orphans. All its children then belong to the job, except
	// strangers.
	adopts    bool
	strangers []int
	// doomed are the processes that were told to exit. They may have lost their parent since.
	doomed []*os.Process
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

// forward sends a signal to the command or, if it has its own, to its process group.
func (j *job) forward(s syscall.Signal) {
	if j.shared {
		_ = j.cmd.Process.Signal(s) // it may have exited
	} else {
		_ = syscall.Kill(-j.cmd.Process.Pid, s)
	}
}

// terminate asks all processes to exit, and lets those that are stopped do so.
func (j *job) terminate() { j.signal(syscall.SIGTERM, syscall.SIGCONT) }
func (j *job) kill()      { j.signal(syscall.SIGKILL) }

// signal sends signals to each process of the job, once. It ignores errors, which mean that a process has exited or is
// another user's.
func (j *job) signal(signals ...syscall.Signal) {
	j.findProcesses()
	for _, s := range signals {
		for _, p := range j.doomed {
			if group, _ := unix.Getpgid(p.Pid); j.shared || group != j.cmd.Process.Pid {
				_ = p.Signal(s)
			}
		}
		if !j.shared {
			j.forward(s)
		}
	}
}

// findProcesses updates doomed: it drops the processes that have exited, and adds all descendants.
func (j *job) findProcesses() {
	children, seen := childrenByParent(), map[int]bool{}
	queue := append(j.doomed, j.cmd.Process)
	for _, p := range queue {
		seen[p.Pid] = true
	}
	addChildren := func(parent int) {
		for _, pid := range children[parent] {
			if seen[pid] || slices.Contains(j.strangers, pid) {
				continue
			}
			if child, err := os.FindProcess(pid); err == nil {
				seen[pid], queue = true, append(queue, child)
			}
		}
	}
	if j.adopts {
		addChildren(os.Getpid())
	}
	for j.doomed = nil; len(queue) > 0; queue = queue[1:] {
		if p := queue[0]; running(p) && !slices.Contains(j.doomed, p) {
			j.doomed = append(j.doomed, p)
			addChildren(p.Pid)
		}
	}
}

func running(p *os.Process) bool {
	err := p.Signal(syscall.Signal(0))
	return err == nil || os.IsPermission(err)
}

// result returns nil, or a *lockError with the exit code that a shell would report.
func (j *job) result() error {
	status, _ := j.cmd.ProcessState.Sys().(syscall.WaitStatus)
	return j.resultOf(status)
}

func (j *job) resultOf(status syscall.WaitStatus) error {
	switch {
	case status.Signaled() && status.Signal() == syscall.SIGINT && j.shared: // a shell ends a loop only if kvctl dies of it
		return diedOf(syscall.SIGINT)
	case status.Signaled():
		return &lockError{code: 128 + int(status.Signal())}
	case status.ExitStatus() != 0:
		return &lockError{code: status.ExitStatus()}
	}
	return nil
}

// diedOf returns the error that ends this process with a signal.
func diedOf(s os.Signal) *lockError {
	number := s.(syscall.Signal)
	return &lockError{code: 128 + int(number), die: func() {
		signal.Reset(s)
		_ = syscall.Kill(os.Getpid(), number)
		time.Sleep(time.Second)
	}}
}
