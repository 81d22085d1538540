package multiraft

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/server"
)

// A call that has failed is repeated after retryInterval at first, and after retryIntervalMax at most.
const (
	retryInterval    = 100 * time.Millisecond
	retryIntervalMax = time.Second
	// backoffMax is the longest pause before the host repeats expensive work that has failed.
	backoffMax = 30 * time.Second
)

// retry repeats attempt until it succeeds or fails permanently, ctx is done, or the host is closed.
func (h *Host) retry(ctx context.Context, attempt func(context.Context) error) error {
	active, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(h.context, cancel)()
	var last error
	for pause := retryInterval; ctx.Err() == nil && h.context.Err() == nil; pause = min(pause+pause/8, retryIntervalMax) {
		err := attempt(active)
		if err == nil || codeOf(err) != "" {
			return err
		} else if active.Err() == nil { // otherwise the error says only that
			last = err
		}
		sleep(active, pause)
	}
	return errors.Join(cmp.Or(ctx.Err(), server.ErrClosed), last)
}

// spawn runs f on a goroutine that Close waits for. It returns false if the host is closed.
func (h *Host) spawn(f func()) bool {
	h.mu.RLock()
	defer h.mu.RUnlock()
	if h.context.Err() != nil {
		return false
	}
	h.running.Go(f)
	return true
}

// exclusively calls f with the state of a group, which nothing else changes meanwhile. If ctx is done first, f may continue.
func (h *Host) exclusively(ctx context.Context, name string, f func(group) error) error {
	if err := checkName(name); err != nil {
		return err
	}
	release, err := h.acquire(ctx, name)
	if err != nil {
		return err
	}
	done := make(chan error, 1)
	if !h.spawn(func() {
		err := f(h.group(name))
		release()
		done <- err
	}) {
		release()
		return server.ErrClosed
	}
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// await runs f on a goroutine that Close waits for. If ctx is done first, f continues.
func (h *Host) await(ctx context.Context, f func() error) error {
	done := make(chan error, 1)
	if !h.spawn(func() { done <- f() }) {
		return server.ErrClosed
	}
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// acquire locks a group. Waiting for a Mutex would ignore ctx, and stop the clock of testing/synctest.
func (h *Host) acquire(ctx context.Context, name string) (release func(), err error) {
	for {
		h.mu.Lock()
		other := h.busy[name]
		if other == nil {
			done := make(chan struct{})
			h.busy[name] = done
			h.mu.Unlock()
			return func() {
				h.mu.Lock()
				defer h.mu.Unlock()
				delete(h.busy, name)
				close(done)
			}, nil
		}
		h.mu.Unlock()
		select {
		case <-other:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// each calls f for all items, at most limit at a time, and waits for the calls.
func each[T any](items []T, limit int, f func(T)) {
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

// sleep waits for d, and reports whether ctx is still active.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}

// try runs an operation on a group in the background, unless another one is in progress.
func (h *Host) try(name string, f func(group) error) {
	h.mu.RLock()
	busy := h.busy[name] != nil
	h.mu.RUnlock()
	if !busy {
		h.spawn(func() { _ = h.exclusively(h.context, name, f) }) // the status shows what has failed
	}
}
