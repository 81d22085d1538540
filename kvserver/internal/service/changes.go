package service

import (
	"context"
	"errors"
	"sync"

	"github.com/seaworthy-raft/seaworthy/kv"
)

// Changes are the latest changes of the store, as the state machine of this replica has made them, for those who watch it.
//
// The state machine waits for nobody: it adds what an entry has changed, all at once, and rings a bell. One of the watches hears it, and
// wakes the others.
type Changes struct {
	bell chan struct{} // has room for one
	done chan struct{} // closed by Close
	end  sync.Once

	mu   sync.Mutex
	kept *kv.Changes
	wake chan struct{} // closed when there is more
}

// ChangesBytesMax is how much memory they take.
const ChangesBytesMax = 32 << 20

// NewChanges returns those of a machine that has not been started yet, to be given to New in Options.
func NewChanges(m *kv.Machine) *Changes {
	c := &Changes{bell: make(chan struct{}, 1), done: make(chan struct{}), wake: make(chan struct{}), kept: kv.NewChanges(ChangesBytesMax)}
	m.Observe(c)
	return c
}

// Close ends all watches, and those that come later at once: before the server that they are at waits for its requests to end.
func (c *Changes) Close() { c.end.Do(func() { close(c.done) }) }

// Ended reports whether Close was called, or that channel is closed.
func (c *Changes) Ended(too <-chan struct{}) bool {
	select {
	case <-c.done:
		return true
	case <-too:
		return true
	default:
		return false
	}
}

// Changed implements kv.Observer.
func (c *Changes) Changed(told kv.Change) { c.kept.Changed(told) }

// Applied implements kv.Observer.
func (c *Changes) Applied(index uint64) {
	c.mu.Lock()
	c.kept.Applied(index)
	c.mu.Unlock()
	c.ring()
}

// Restored implements kv.Observer.
func (c *Changes) Restored(index uint64) {
	c.mu.Lock()
	c.kept.Restored(index)
	c.mu.Unlock()
	c.ring()
}

func (c *Changes) ring() {
	select {
	case c.bell <- struct{}{}:
	default: // somebody is about to hear it
	}
}

// Reader is how far a watch has come.
type Reader struct {
	kv.ChangeReader
	changes *Changes
}

// Read returns a reader of what the entries from an index on have changed, and will change.
func (c *Changes) Read(within kv.KeyRange, from uint64) (*Reader, error) {
	r := &Reader{kv.ChangeReader{Within: within, From: from}, c}
	_, _, err := r.look(0)
	return r, err
}

// Next returns the index from which on nothing has changed yet.
func (c *Changes) Next() uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.kept.Last() + 1
}

// lookMax is how many changes a reader looks at while the state machine may have to wait for it.
const lookMax = 256

// Next returns the next change in the reader's range; or false: there is none yet. It fails if the reader was too slow.
func (r *Reader) Next() (found kv.EntryChange, ok bool, err error) {
	for more := true; more && found.Index == 0 && err == nil; {
		found, more, err = r.look(lookMax)
	}
	return found, found.Index != 0, err
}

func (r *Reader) look(most int) (found kv.EntryChange, more bool, err error) {
	r.changes.mu.Lock()
	defer r.changes.mu.Unlock()
	found, more, err = r.changes.kept.Next(&r.ChangeReader, most)
	if gone := (*kv.CompactedError)(nil); errors.As(err, &gone) {
		e := NewError("compacted", "what changed at that time is gone here; read the keys, and go on after the Index of that answer")
		e.Oldest, err = gone.Oldest, e
	}
	return found, more, err
}

// Wait returns when there may be more; or false: ctx or the replica has ended, or Close was called.
func (r *Reader) Wait(ctx context.Context, ended <-chan struct{}) bool {
	c := r.changes
	c.mu.Lock()
	wake, there := c.wake, c.kept.More(&r.ChangeReader)
	c.mu.Unlock()
	if there {
		return true
	}
	select {
	case <-wake:
	case <-c.bell:
		c.mu.Lock()
		wake, c.wake = c.wake, make(chan struct{})
		c.mu.Unlock()
		close(wake)
	case <-ctx.Done():
		return false
	case <-c.done:
		return false
	case <-ended:
		return false
	}
	return true
}
