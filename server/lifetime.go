package server

import (
	"context"
	"sync"
	"sync/atomic"
)

// lifetime holds the signals by which a replica stops, and the goroutines that [Server.Close] waits for. The signals
// come in the order of their fields. A replica that fails closes done first, and the others wait for Close.
type lifetime struct {
	closing atomic.Bool
	closed  chan struct{} // closed by Close: no more requests
	done    chan struct{} // closed when the loop has exited
	err     error         // why it exited; valid once done is closed

	context context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup // all goroutines but the loop's and the transport's
}

func (t *lifetime) init() {
	t.closed = make(chan struct{})
	t.done = make(chan struct{})
	t.context, t.cancel = context.WithCancel(context.Background())
}

// close announces that Close has begun.
func (t *lifetime) close() {
	t.closing.Store(true)
	close(t.closed)
}

// isClosing reports whether Close has begun. It is cheaper than polling the channel.
func (t *lifetime) isClosing() bool { return t.closing.Load() }

// end announces that the loop has exited. err is nil after a normal Close.
func (t *lifetime) end(err error) {
	t.err = err
	close(t.done)
}

// isClosed reports whether c is closed. c must be a channel that is never sent on.
func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
