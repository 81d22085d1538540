//go:build seaworthy_exact

package kernel

import (
	"io"
	"os"
	"syscall"
	"time"
)

// A pipeEnd is an end of a real pipe that waits in simulated time. A goroutine that waited for the real poller would
// stop the bubble's clock.
type pipeEnd struct {
	socket
	fd                          int
	readDeadline, writeDeadline time.Time
}

// pipesChanged is closed when any pipe is used. It is nil if nobody waits for that.
var pipesChanged chan struct{}

// pipePoll is the longest wait for a pipe, whose other end may belong to a child process.
const pipePoll = 100 * time.Millisecond

func openPipe(fd int) os.SimPipe {
	if isolated() == nil {
		return nil
	}
	return &pipeEnd{fd: fd}
}

func wakePipes() {
	outside(func() {
		if pipesChanged != nil {
			close(pipesChanged)
			pipesChanged = nil
		}
	})
}

// retry makes a call until it does not have to wait.
func (e *pipeEnd) retry(deadline *time.Time, call func() (int, error)) (int, error) {
	for {
		wait := pipePoll
		if !deadline.IsZero() {
			wait = min(wait, time.Until(*deadline))
		}
		if e.closed.Load() {
			return 0, os.ErrClosed
		} else if wait <= 0 {
			return 0, os.ErrDeadlineExceeded
		}

		n, err := call()
		if err != syscall.EAGAIN && err != syscall.EINTR {
			wakePipes()
			return max(n, 0), err
		}
		outside(func() {
			if pipesChanged == nil {
				pipesChanged = make(chan struct{})
			}
			select {
			case <-pipesChanged:
			case <-time.After(wait):
			}
		})
	}
}

func (e *pipeEnd) Read(b []byte) (int, error) {
	n, err := e.retry(&e.readDeadline, func() (int, error) { return syscall.Read(e.fd, b) })
	if n == 0 && err == nil && len(b) > 0 {
		return 0, io.EOF
	}
	return n, err
}

func (e *pipeEnd) Write(b []byte) (written int, err error) {
	for written < len(b) && err == nil {
		var n int
		n, err = e.retry(&e.writeDeadline, func() (int, error) { return syscall.Write(e.fd, b[written:]) })
		written += n
	}
	return written, err
}

func (e *pipeEnd) Close() error {
	if e.closed.Swap(true) {
		return os.ErrClosed
	}
	defer wakePipes()
	return syscall.Close(e.fd)
}

func (e *pipeEnd) SetDeadline(t time.Time, read, write bool) error {
	if read {
		e.readDeadline = t
	}
	if write {
		e.writeDeadline = t
	}
	wakePipes()
	return nil
}

func (e *pipeEnd) RawControl(f func(uintptr)) error {
	if e.closed.Load() {
		return os.ErrClosed
	}
	f(uintptr(e.fd))
	return nil
}
