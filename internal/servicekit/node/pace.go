package node

import (
	"errors"
	"io"
	"sync"
	"sync/atomic"
	"time"
)

// A large request or reply holds a part of a shared budget for as long as its client takes to send or read it. That harms
// no other client until the budget is exhausted. From then on, a client that does not keep a minimum pace is disconnected.

const (
	// paceBytes is how much a client must transfer in each paceInterval.
	paceBytes    = 64 << 10
	paceInterval = time.Second
	// pacePoll is how often the budget is checked while a client is behind.
	pacePoll = 100 * time.Millisecond
)

// ErrTooSlow means that a Pacer has interrupted a transfer.
var ErrTooSlow = errors.New("the client is too slow while other requests wait for its memory")

// demand records that requests need more of a budget than is left.
type demand struct {
	waiting atomic.Int32
	refused atomic.Pointer[time.Time] // the latest refusal, which its client will probably retry
}

func (d *demand) noteRefusal() { d.refused.Store(new(time.Now())) }

// Contended reports whether a request waits for the budget, or has just been refused.
func (d *demand) Contended() bool {
	refused := d.refused.Load()
	return d.waiting.Load() > 0 || (refused != nil && time.Since(*refused) <= paceInterval)
}

// Pacer supervises one direction of a connection. One goroutine uses it at a time.
type Pacer struct {
	// Contended reports whether the client holds memory that other requests need. Interrupt makes the transfer in progress
	// fail. Another goroutine calls both, but only during a transfer.
	Contended func() bool
	Interrupt func() error

	mu                  sync.Mutex
	timer               *time.Timer
	behind              time.Duration // the time spent waiting, less what the transferred bytes may take
	active, interrupted bool
}

// Transfer runs a call that waits for the client, and that returns the number of bytes that it has moved.
func (p *Pacer) Transfer(call func() (int, error)) (int, error) {
	began := time.Now()
	p.mu.Lock()
	p.active = true
	if p.timer == nil {
		p.timer = time.AfterFunc(paceInterval-p.behind, p.check)
	} else {
		p.timer.Reset(paceInterval - p.behind)
	}
	p.mu.Unlock()

	n, err := call()

	p.mu.Lock()
	defer p.mu.Unlock()
	p.active = false
	p.timer.Stop()
	allowed := time.Duration(n) * paceInterval / paceBytes
	p.behind = max(min(p.behind+time.Since(began), paceInterval)-allowed, 0)
	if p.interrupted {
		return n, ErrTooSlow
	}
	return n, err
}

func (p *Pacer) check() {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case !p.active: // the transfer has just ended
	case p.Contended():
		p.interrupted = p.Interrupt() == nil
	default:
		p.timer.Reset(pacePoll)
	}
}

// Write writes b to the client, in pieces that show its progress.
func (p *Pacer) Write(client io.Writer, b []byte) (written int, err error) {
	for written < len(b) && err == nil {
		var n int
		n, err = p.Transfer(func() (int, error) { return client.Write(b[written:min(written+paceBytes, len(b))]) })
		written += n
	}
	return written, err
}

// Reset forgets how slow the client has been. Call it when a new request begins.
func (p *Pacer) Reset() { p.behind = 0 }
