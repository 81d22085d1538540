package store

import (
	"context"
	"errors"
	"sync"

	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node/watch"
	"github.com/seaworthy-raft/seaworthy/kv"
)

// Changes is the feed of this replica's latest changes, from which watches read.
//
// The state machine never waits for a watch. It publishes the changes of one entry atomically.
type Changes struct {
	signal *watch.Signal
	done   chan struct{} // closed by Close
	end    sync.Once

	mu   sync.Mutex
	kept *kv.Changes
}

// ChangesBytesMax bounds the memory of the feed.
const ChangesBytesMax = 32 << 20

// NewChanges observes a machine that has not been started yet. Pass the result in Options.
func NewChanges(m *kv.Machine) *Changes {
	c := &Changes{signal: watch.NewSignal(), done: make(chan struct{}), kept: kv.NewChanges(ChangesBytesMax)}
	m.Observe(c)
	return c
}

// Close ends all watches and refuses new ones. Call it before waiting for an HTTP server to drain.
func (c *Changes) Close() { c.end.Do(func() { close(c.done) }) }

// Ended reports whether Close was called or stopped is closed.
func (c *Changes) Ended(stopped <-chan struct{}) bool {
	select {
	case <-c.done:
		return true
	case <-stopped:
		return true
	default:
		return false
	}
}

// Changed implements kv.Observer.
func (c *Changes) Changed(change kv.Change) { c.kept.Changed(change) }

// SkipRange implements kv.RangeObserver.
func (c *Changes) SkipRange(r kv.KeyRange, keys int, bytes uint64) bool {
	return c.kept.SkipRange(r, keys, bytes)
}

// Applied implements kv.Observer.
func (c *Changes) Applied(index uint64) {
	c.mu.Lock()
	c.kept.Applied(index)
	c.mu.Unlock()
	c.signal.Notify()
}

// Restored implements kv.Observer.
func (c *Changes) Restored(index uint64) {
	c.mu.Lock()
	c.kept.Restored(index)
	c.mu.Unlock()
	c.signal.Notify()
}

// Reader is the position of one watch in the feed.
type Reader struct {
	kv.ChangeReader
	changes *Changes
}

// Read returns a reader of the past and future changes in a range, starting at index from.
func (c *Changes) Read(within kv.KeyRange, from uint64) (*Reader, error) {
	r := &Reader{kv.ChangeReader{Within: within, From: from}, c}
	_, _, err := r.scan(0)
	return r, err
}

// Next returns the index after the last applied entry.
func (c *Changes) Next() uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.kept.Last() + 1
}

// scanMax is the number of changes that a reader scans while it holds the lock, which the state machine needs.
const scanMax = 256

// Next returns the next change in the reader's range, or false if there is none yet. It fails if the reader has fallen
// out of the feed.
func (r *Reader) Next() (found kv.EntryChange, ok bool, err error) {
	for more := true; more && found.Index == 0 && err == nil; {
		found, more, err = r.scan(scanMax)
	}
	return found, found.Index != 0, err
}

func (r *Reader) scan(limit int) (found kv.EntryChange, more bool, err error) {
	r.changes.mu.Lock()
	defer r.changes.mu.Unlock()
	found, more, err = r.changes.kept.Next(&r.ChangeReader, limit)
	if compacted := (*kv.CompactedError)(nil); errors.As(err, &compacted) {
		e := node.NewError("compacted",
			"this replica no longer has the changes at that index; read the keys, and watch from the Index of that answer")
		e.Oldest, err = compacted.Oldest, e
	}
	return found, more, err
}

// Wait blocks until there may be new changes. It returns false if ctx is done, ended is closed, or Close was called.
func (r *Reader) Wait(ctx context.Context, ended <-chan struct{}) bool {
	c := r.changes
	waiter := c.signal.Register()
	c.mu.Lock()
	exists := c.kept.More(&r.ChangeReader)
	c.mu.Unlock()
	return exists || waiter.Wait(ctx, c.done, ended)
}
