// Package tasks runs the goroutines of a multiraft host. Everything in it waits on channels, so that the clock of
// testing/synctest keeps advancing.
package tasks

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/host/system/ctxtime"
	"github.com/seaworthy-raft/seaworthy/server"
)

// A call that has failed is repeated after RetryInterval at first, and after retryIntervalMax at most.
const (
	RetryInterval    = 100 * time.Millisecond
	retryIntervalMax = time.Second
	// BackoffMax is the longest pause before the host repeats expensive work that has failed.
	BackoffMax = 30 * time.Second
)

// Runner owns the goroutines that a host waits for when it closes. Its methods are safe for concurrent use.
type Runner struct {
	// Context is done once Cancel is called.
	Context context.Context

	isPermanent func(error) bool
	mu          sync.RWMutex // orders Spawn and Cancel
	cancel      context.CancelFunc
	running     sync.WaitGroup
}

// NewRunner returns a Runner. isPermanent tells which errors end a Retry.
func NewRunner(isPermanent func(error) bool) *Runner {
	r := &Runner{isPermanent: isPermanent}
	r.Context, r.cancel = context.WithCancel(context.Background())
	return r
}

// Cancel ends the Context. No goroutine starts afterwards.
func (r *Runner) Cancel() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.cancel()
}

// Wait waits for all goroutines. The caller has called Cancel.
func (r *Runner) Wait() { r.running.Wait() }

// Spawn runs f on a goroutine. It returns false after Cancel.
func (r *Runner) Spawn(f func()) bool {
	r.mu.RLock()
	defer r.mu.RUnlock()
	if r.Context.Err() != nil {
		return false
	}
	r.running.Go(f)
	return true
}

// Await runs f on a goroutine, and returns its result. If ctx is done first, f continues.
func (r *Runner) Await(ctx context.Context, f func() error) error {
	done := make(chan error, 1)
	if !r.Spawn(func() { done <- f() }) {
		return server.ErrClosed
	}
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Retry repeats attempt until it succeeds or fails permanently, ctx is done, or Cancel is called.
func (r *Runner) Retry(ctx context.Context, attempt func(context.Context) error) error {
	active, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(r.Context, cancel)()

	var last error
	pause := RetryInterval
	for ctx.Err() == nil && r.Context.Err() == nil {
		err := attempt(active)
		if err == nil || r.isPermanent(err) {
			return err
		}
		if active.Err() == nil { // otherwise the error says only that
			last = err
		}
		ctxtime.Sleep(active, pause)
		pause = min(pause+pause/8, retryIntervalMax)
	}
	return errors.Join(cmp.Or(ctx.Err(), server.ErrClosed), last)
}

// Each calls f for all items, at most limit at a time, and waits for the calls.
func Each[T any](items []T, limit int, f func(T)) {
	var running sync.WaitGroup
	slots := make(chan struct{}, limit)
	for _, item := range items {
		slots <- struct{}{}
		running.Go(func() {
			f(item)
			<-slots
		})
	}
	running.Wait()
}

// Signal wakes one goroutine. Signals that it has not seen yet count as one.
type Signal chan struct{}

// NewSignal returns a Signal that is not raised.
func NewSignal() Signal { return make(Signal, 1) }

// Raise wakes the goroutine. It does not block.
func (s Signal) Raise() {
	select {
	case s <- struct{}{}:
	default:
	}
}

// Wait waits for the signal for at most limit, and reports whether ctx is still active.
func (s Signal) Wait(ctx context.Context, limit time.Duration) bool {
	select {
	case <-s:
	case <-time.After(limit):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}
