package client

import (
	"bytes"
	"context"
	"errors"
	"iter"

	"github.com/seaworthy-raft/seaworthy/internal/host/system/ctxtime"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/kvapi"
)

// Campaign takes part in the leader election with the given name, which is a lock. Each time that this client wins, it
// calls lead with the lock, and with a context that ends when ctx is done or before the lock can expire. lead must
// return when that context ends. Set opts.Value to what the others should see in [Client.Observe].
//
// If leadership was lost, Campaign ignores the result of lead and campaigns again. Otherwise it resigns and returns
// that result, which can take up to one TTL if the cluster is unavailable. If ctx is done while this client does not
// lead, the error matches ctx.Err().
func (c *Client) Campaign(ctx context.Context, name string, opts LockOptions, lead func(context.Context, *Lock) error) error {
	for {
		l, err := c.Lock(ctx, name, opts)
		if err != nil {
			return err
		}
		if lost, err := l.lead(ctx, lead); !lost {
			return err
		}
	}
}

// lead runs one term of a campaign, and releases the lock even if f panics.
func (l *Lock) lead(ctx context.Context, f func(context.Context, *Lock) error) (lost bool, err error) {
	defer func() {
		release, cancel := context.WithTimeout(context.WithoutCancel(ctx), l.ttl)
		defer cancel()
		lost = errors.Is(l.Unlock(release), ErrLockLost) // after any other error, the lock expires
	}()
	term, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	check := func() {
		if held := l.Context(); held.Err() != nil {
			cancel(context.Cause(held))
		}
	}
	defer context.AfterFunc(l.ctx, check)()
	return false, f(checkedContext{term, check}, l)
}

// Holder describes who holds a lock, or leads an election. The zero value means that nobody does.
type Holder struct {
	// ID differs for each acquisition. It is "foreign" if the key was not written by [Client.Lock].
	ID string
	// Value is the holder's LockOptions.Value, or the whole value of a foreign key.
	Value []byte
}

func holderOf(value []byte, exists bool) Holder {
	if !exists {
		return Holder{}
	}
	id, rest, ok := kvapi.SplitLock(value)
	if !ok {
		return Holder{ID: "foreign", Value: value}
	}
	return Holder{ID: string(id), Value: rest}
}

// Holder returns the current holder of a lock, or the leader of an election, with a linearizable read.
func (c *Client) Holder(ctx context.Context, name string) (Holder, error) {
	r, err := c.readLock(ctx, name)
	return holderOf(r.Value, err == nil && r.Version != 0), err
}

// Observe yields the current holder of a lock, or the leader of an election, and then each change, including the zero
// Holder when there is none. It may skip holders while replicas restart. The sequence ends when the caller stops
// iterating, or after it yields an error: that of ctx, or one that a retry cannot fix.
func (c *Client) Observe(ctx context.Context, name string) iter.Seq2[Holder, error] {
	return func(yield func(Holder, error) bool) {
		var last *Holder
		report := func(h Holder) bool {
			if last != nil && last.ID == h.ID && bytes.Equal(last.Value, h.Value) {
				return true // a renewal
			}
			last = &Holder{ID: h.ID, Value: bytes.Clone(h.Value)}
			return yield(h, nil)
		}
		for ; ; ctxtime.Sleep(ctx, backoffMin) {
			r, err := c.readLock(ctx, name)
			if err != nil {
				yield(Holder{}, err)
				return
			}
			if !report(holderOf(r.Value, r.Version != 0)) {
				return
			}
			for change, err := range c.Watch(ctx, WatchOptions{Key: name, From: r.Index + 1}) {
				switch {
				case errors.Is(err, ErrCompacted): // read again
				case err != nil:
					yield(Holder{}, err)
					return
				case !report(holderOf(change.Value, change.Gone == "")):
					return
				}
			}
		}
	}
}
