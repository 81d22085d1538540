// Package watch has what all requests that wait for a change share, whatever the state machine: the signal that wakes
// them, their limits and parameters, and the framing of server-sent events. failover.Client.Follow is the client.
package watch

import (
	"context"
	"sync"
)

// Signal wakes any number of waiters at a constant cost to the state machine, which sends one notification. The waiter
// that receives it wakes all others.
type Signal struct {
	pending chan struct{} // capacity 1

	mu   sync.Mutex
	wake chan struct{}
}

// NewSignal returns a signal without a pending notification.
func NewSignal() *Signal {
	return &Signal{pending: make(chan struct{}, 1), wake: make(chan struct{})}
}

// Notify wakes all waiters. It never blocks.
func (s *Signal) Notify() {
	select {
	case s.pending <- struct{}{}:
	default:
	}
}

// Waiter is a registration for the next notification.
type Waiter struct {
	signal *Signal
	wake   <-chan struct{}
}

// Register returns a waiter that every later Notify wakes. To miss no change, register before looking for one.
func (s *Signal) Register() Waiter {
	s.mu.Lock()
	defer s.mu.Unlock()
	return Waiter{s, s.wake}
}

// Wait blocks until there may have been a notification. It returns false if ctx is done, or if the replica is draining
// or has stopped.
func (w Waiter) Wait(ctx context.Context, draining, stopped <-chan struct{}) bool {
	select {
	case <-w.wake:
	case <-w.signal.pending:
		w.signal.mu.Lock()
		close(w.signal.wake)
		w.signal.wake = make(chan struct{})
		w.signal.mu.Unlock()
	case <-ctx.Done():
		return false
	case <-draining:
		return false
	case <-stopped:
		return false
	}
	return true
}
