//go:build unix

package main

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"syscall"
	"time"

	"github.com/seaworthy-raft/seaworthy/client"
)

var errUnresponsive = errors.New("the command was ended because kvctl was stopped or stalled until the lock's deadline")

// supervise runs child under a guard, and returns when it and its descendants have exited.
func (r *lockRun) supervise(l *client.Lock, child *exec.Cmd, signals <-chan os.Signal) error {
	// The guard is a job too. If it is killed, kvctl inherits the command's processes, and ends them itself.
	j := &job{cmd: child, shared: true, adopts: ownsProcess && adoptOrphans(), strangers: ownChildren()}
	socket, err := startGuard(child, r.ttl)
	if err != nil {
		return &lockError{code: exitCannotRun, err: fmt.Errorf("cannot start the command's guard: %w", err)}
	}
	defer socket.Close()
	tell := func(word string, number int64) { _, _ = fmt.Fprintln(socket, word, number) } // the guard may have exited
	gaveUp := make(chan bool)
	go func() {
		in := bufio.NewReader(socket)
		message, err := in.ReadByte()
		for ; err == nil && message == guardAsks; message, err = in.ReadByte() {
			if l.Context().Err() != nil {
				tell(lockIsLost, 0)
			} else {
				tell(safeFor, int64(time.Until(l.Deadline())))
			}
		}
		gaveUp <- err == nil
	}()
	exited := make(chan error, 1)
	go func() { exited <- child.Wait() }()
	for lost := l.Context().Done(); ; {
		select {
		case s := <-signals:
			if (s != syscall.SIGINT && s != syscall.SIGQUIT) || !inForeground() { // the terminal sends those to the whole group
				tell(sendSignal, int64(s.(syscall.Signal)))
			}
		case <-lost:
			tell(lockIsLost, 0)
			_ = child.Process.Signal(syscall.SIGCONT) // in case somebody has stopped the guard
			lost = nil
		case err := <-exited:
			if child.ProcessState == nil {
				return err
			}
			if j.adopts && !child.ProcessState.Exited() {
				j.endOrphans(r.ttl/10, lost == nil)
			}
			_ = socket.SetReadDeadline(time.Now().Add(time.Second))
			if <-gaveUp {
				return &lockError{code: exitLockLost, err: errUnresponsive} // unless the lock knows the cause
			}
			return j.result()
		}
	}
}

// startGuard starts a guard in place of cmd, and returns a socket to it.
func startGuard(cmd *exec.Cmd, ttl time.Duration) (*os.File, error) {
	self, err := ownExecutable()
	if err != nil {
		return nil, err
	}
	// The guard inherits its end under whatever number that has: ExtraFiles would replace the command's descriptor 3.
	syscall.ForkLock.RLock()
	ends, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err == nil {
		syscall.CloseOnExec(ends[0])
	}
	syscall.ForkLock.RUnlock()
	if err != nil {
		return nil, err
	}
	defer syscall.Close(ends[1])
	cmd.Path, cmd.Args = self, append([]string{guardName, strconv.Itoa(ends[1]), ttl.String()}, cmd.Args...)
	cmd.WaitDelay = ttl / 10 // for pipes that an undetected descendant keeps open
	if err = syscall.SetNonblock(ends[0], true); err == nil {
		err = cmd.Start()
	}
	if err != nil {
		_ = syscall.Close(ends[0])
		return nil, err
	}
	return os.NewFile(uintptr(ends[0]), guardName), nil
}

// endOrphans ends the processes that a killed guard has left behind. After a loss, their grace period has already begun.
func (j *job) endOrphans(grace time.Duration, lost bool) {
	j.terminate()
	if lost {
		grace = 0
	}
	for began := time.Now(); len(j.doomed) > 0 && time.Since(began) < grace+killTime; time.Sleep(10 * time.Millisecond) {
		for _, p := range j.doomed {
			_, _ = syscall.Wait4(p.Pid, nil, syscall.WNOHANG, nil) // it may still run, or be another's child
		}
		if time.Since(began) < grace {
			j.findProcesses()
		} else {
			j.kill()
		}
	}
}
