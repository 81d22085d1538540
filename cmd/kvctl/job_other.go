//go:build !unix

package main

import (
	"os"
	"os/exec"
)

var forwardedSignals = []os.Signal{os.Interrupt}

// job is a running command. This system cannot ask a process to exit, so terminate kills it.
type job struct{ cmd *exec.Cmd }

func startJob(cmd *exec.Cmd) (job, error) { return job{cmd}, cmd.Start() }

func (job) forward(os.Signal) {} // the console has sent it to the command too
func (j job) terminate()      { j.kill() }
func (j job) kill()           { _ = j.cmd.Process.Kill() }

// result returns nil, or the command's exit code as a *lockError.
func (j job) result() error {
	if code := j.cmd.ProcessState.ExitCode(); code != 0 {
		return &lockError{code: code}
	}
	return nil
}
