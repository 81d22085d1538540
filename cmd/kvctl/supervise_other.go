//go:build !unix

package main

import (
	"fmt"
	"os"
	"os/exec"
	"time"

	"github.com/seaworthy-raft/seaworthy/client"
)

var forwardedSignals = []os.Signal{os.Interrupt}

// supervise runs child until it exits. This system cannot ask a process to exit, so a loss of the lock kills it. Nor
// are signals forwarded: the console sends them to the command too.
func (r *lockRun) supervise(l *client.Lock, child *exec.Cmd, _ <-chan os.Signal) error {
	child.WaitDelay = r.ttl / 10 // for pipes that the command's own children keep open
	if err := child.Start(); err != nil {
		return startError(err)
	}
	kill, running := contain(child.Process)
	exited := make(chan error, 1)
	go func() { exited <- child.Wait() }()
	var err error
	select {
	case <-l.Context().Done():
		kill()
		err = <-exited
	case err = <-exited:
		for end := time.Now().Add(lingerTime); running() && l.Context().Err() == nil && time.Now().Before(end); {
			time.Sleep(min(lingerPoll, r.ttl/20))
		}
		left := running()
		kill()
		if left {
			fmt.Fprintln(child.Stderr, leftoverWarning)
		}
	}
	if child.ProcessState == nil {
		return err
	}
	if code := child.ProcessState.ExitCode(); code != 0 {
		return &lockError{code: code}
	}
	return nil
}

func diedOf(os.Signal) *lockError { return &lockError{code: exitInterrupted} }
