package client

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/seaworthy-raft/seaworthy/kv"
)

// Bounds of LockOptions.TTL.
const (
	lockTTLDefault = 10 * time.Second
	lockTTLMin     = 100 * time.Millisecond
)

var (
	// ErrLocked means that another client holds the lock.
	ErrLocked = errors.New("client: the lock is held by another client")
	// ErrLockLost means that a lock could not be renewed in time, or that its key was deleted or overwritten.
	ErrLockLost = errors.New("client: the lock was lost")
)

// LockOptions configures a lock. The zero value is ready to use.
type LockOptions struct {
	// TTL is how long the lock outlives its last renewal, and so how long a crashed holder blocks the others. A holder
	// keeps the lock through an outage of up to two fifths of TTL. The default is 10 s, and the minimum 100 ms.
	TTL time.Duration
	// Value describes the holder, for example by its address. [Client.Holder] and [Client.Observe] return it.
	Value []byte
}

// Lock acquires the lock with the given name, and waits while another client holds it. ctx bounds only the wait: the
// lock is renewed in the background until [Lock.Unlock] is called or a renewal fails.
//
// A lock is the key of that name, with a time to live. It is not reentrant, and waiters are not served in order. After
// an error the caller does not hold the lock; if the error matches [ErrUnknown], the client tries to delete the key
// in the background, which may otherwise block the others for one TTL.
func (c *Client) Lock(ctx context.Context, name string, opts LockOptions) (*Lock, error) {
	for {
		l, err := c.TryLock(ctx, name, opts)
		if !errors.Is(err, ErrLocked) {
			return l, err
		}
		if err := c.awaitRelease(ctx, name); err != nil {
			return nil, fmt.Errorf("%w: %w", ErrLocked, err)
		}
	}
}

// TryLock is like [Client.Lock], but returns [ErrLocked] instead of waiting for another holder.
func (c *Client) TryLock(ctx context.Context, name string, opts LockOptions) (*Lock, error) {
	l := &Lock{client: c, key: []byte(name), ttl: cmp.Or(opts.TTL, lockTTLDefault),
		value: append(fmt.Appendf(nil, "%016x%016x ", rand.Uint64(), rand.Uint64()), opts.Value...)}
	switch {
	case name == "":
		return nil, errNoLockName
	case l.ttl < lockTTLMin:
		return nil, fmt.Errorf("%w: the TTL of a lock must be at least %v, not %v", kv.ErrBadCommand, lockTTLMin, l.ttl)
	}
	for written := false; ; written = true {
		sent, err := l.write(ctx, true)
		if err != nil {
			err = unknownIf(written && !errors.Is(err, ErrLocked) && !errors.Is(err, ErrUnknown), err)
			if errors.Is(err, ErrUnknown) {
				go l.abandon(context.WithoutCancel(ctx))
			}
			return nil, err
		}
		if time.Since(sent) < l.ttl/2 { // otherwise the answer was too slow to be useful, and the next write renews
			l.hold(ctx, sent)
			return l, nil
		}
	}
}

// abandon deletes the key in case an acquisition has written it, so that the others need not wait for it to expire.
func (l *Lock) abandon(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, min(l.ttl, lockTTLDefault))
	defer cancel()
	_, _ = l.release(ctx)
}

var errNoLockName = fmt.Errorf("%w: a lock needs a name", kv.ErrBadCommand)

// write renews the lock's key or, if acquire is set and there is none, creates it. The key then lives until at least
// one TTL after sent. The error is ErrLocked if the key is not this lock's.
func (l *Lock) write(ctx context.Context, acquire bool) (sent time.Time, err error) {
	uncertain := false
	for {
		sent = time.Now()
		r, err := ok(l.client.DoFor(ctx,
			&kv.Command{Op: kv.OpCompareAndSet, Key: l.key, Value: l.value, Version: l.version}, l.ttl))
		switch {
		case err == nil:
			l.version = r.Version
			return sent, nil
		case r.Status == kv.StatusSessionUnknown && ctx.Err() == nil:
			uncertain = true // the next attempt finds out
		case r.Status != kv.StatusConflict:
			return sent, unknownIf(uncertain && !errors.Is(err, ErrUnknown), err)
		case bytes.Equal(r.Value, l.value), r.Version == 0 && acquire:
			l.version = r.Version // an attempt with an unknown outcome was applied, or the key has expired
		default:
			return sent, ErrLocked
		}
	}
}

// releaseSlack is how long after a lock's deadline a waiter stops trusting its watch.
const releaseSlack = 100 * time.Millisecond

// awaitRelease returns nil when the key of a lock has ceased to exist.
func (c *Client) awaitRelease(ctx context.Context, name string) error {
	for {
		// The index of a conflict is no safe start for the watch, because a retry reports a later one.
		r, err := c.readLock(ctx, name)
		if err != nil || r.Version == 0 {
			return err
		}
		if released, err := c.watchRelease(ctx, name, &r); released || err != nil {
			return err
		}
	}
}

// watchRelease watches a key from the state in r, and reports whether it was removed. It gives up at the key's
// deadline, because a partitioned replica would report nothing.
func (c *Client) watchRelease(ctx context.Context, name string, r *Reply) (bool, error) {
	watching := ctx
	if r.Deadline != 0 {
		var cancel context.CancelFunc
		watching, cancel = context.WithTimeout(ctx, r.Lives+releaseSlack)
		defer cancel()
	}
	for change, err := range c.Watch(watching, WatchOptions{Key: name, From: r.Index + 1}) {
		switch {
		case err == nil && change.Gone != "":
			return true, nil
		case errors.Is(err, ErrCompacted):
			pause(ctx, backoffMin)
		case err != nil && watching.Err() == nil:
			return false, err
		}
	}
	return false, ctx.Err()
}

// readLock reads the key of a lock. Version is zero if the lock is free.
func (c *Client) readLock(ctx context.Context, name string) (Reply, error) {
	if name == "" {
		return Reply{}, errNoLockName
	}
	r, err := c.Do(ctx, &kv.Command{Op: kv.OpGet, Key: []byte(name)})
	if err == nil && r.Status != kv.StatusNotFound {
		err = r.Err()
	}
	return r, err
}
