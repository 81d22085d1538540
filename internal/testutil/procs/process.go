// Package procs runs servers as child processes on loopback addresses, for tests, benchmarks and nemesis.
package procs

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
)

// Process is a program that can be started again after it has ended. It is not safe for concurrent use.
type Process struct {
	Args []string // the program and its arguments
	Env  []string // in addition to the parent's environment
	Dir  string   // the working directory, if not the parent's
	Log  string   // the file to which the output is appended
	// State describes how the latest run has ended.
	State *os.ProcessState

	cmd *exec.Cmd // nil unless it runs
}

// Start starts the process unless it runs. Its standard input closes when the parent exits, so a child that watches it
// cannot outlive a test.
func (p *Process) Start() error {
	if p.cmd != nil {
		return nil
	}
	log, err := os.OpenFile(p.Log, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	cmd := exec.Command(p.Args[0], p.Args[1:]...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = p.Dir, log, log
	cmd.Env = append(cmd.Environ(), p.Env...)
	if _, err := cmd.StdinPipe(); err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	p.cmd = cmd
	return nil
}

// PID returns the process ID, or zero unless the process runs.
func (p *Process) PID() int {
	if p.cmd == nil {
		return 0
	}
	return p.cmd.Process.Pid
}

// Signal sends a signal to the process, if it runs.
func (p *Process) Signal(s os.Signal) error {
	if p.cmd == nil {
		return nil
	}
	if err := p.cmd.Process.Signal(s); err != nil {
		return fmt.Errorf("%s has exited unexpectedly: %w; see %s", p.Args[0], err, p.Log)
	}
	return nil
}

// Stop is like Signal, and then waits for the process to exit.
func (p *Process) Stop(s os.Signal) error {
	defer p.Wait(context.Background())
	return p.Signal(s)
}

// Kill is Stop with SIGKILL.
func (p *Process) Kill() error { return p.Stop(os.Kill) }

// Wait waits for the process to exit, and sets State. It kills the process when ctx is done.
func (p *Process) Wait(ctx context.Context) {
	if cmd := p.cmd; cmd != nil {
		defer context.AfterFunc(ctx, func() { _ = cmd.Process.Kill() })()
		_ = cmd.Wait() // State says why
		p.cmd, p.State = nil, cmd.ProcessState
	}
}

// Output returns what the process has written in all its runs.
func (p *Process) Output() string {
	text, _ := os.ReadFile(p.Log) // there is none before the first run
	return string(text)
}

// Run runs a command to its end. The error contains its output.
func Run(cmd *exec.Cmd) error {
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", strings.Join(cmd.Args[:min(2, len(cmd.Args))], " "), err, out)
	}
	return nil
}
