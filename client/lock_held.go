package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/host/system/ctxtime"
	"github.com/seaworthy-raft/seaworthy/kv"
)

// Lock is an acquired lock; see [Client.Lock]. It is safe for concurrent use.
//
// No two clients hold a lock while their contexts are live, as long as clock rates differ by less than a tenth and
// nobody else writes the key. A process can still be paused between checking its context and acting, so protect the
// resource with [Lock.Token] or [Lock.Condition]. A restore or a forced recovery can lose a lock like any other write.
type Lock struct {
	client *Client
	key    []byte
	value  []byte // a random ID, a space, and LockOptions.Value
	ttl    time.Duration
	token  uint64
	queued bool // it was acquired with a ticket

	version uint64 // of the key; once the lock is held, only renew uses it

	ctx     context.Context
	cancel  context.CancelCauseFunc
	stopped chan struct{} // closed when renew has returned

	mu      sync.Mutex
	renewed time.Time // when the latest successful write was sent
	failure error     // why the renewal since then has failed
}

// Token returns the fencing token, which is greater than that of every earlier holder, also after a restore or a
// recovery. Send it with each request to the protected resource, which must refuse a token lower than one it has seen.
func (l *Lock) Token() uint64 { return l.token }

// Condition returns a condition that holds only while the store has this lock's key. Add it to a transaction to fence
// writes to the store itself.
func (l *Lock) Condition() kv.Condition {
	return kv.Condition{Kind: kv.ConditionValue, Key: append([]byte(nil), l.key...), Value: append([]byte(nil), l.value...)}
}

// Context returns a context that is canceled by [Lock.Unlock], when the lock turns out to be lost, and at the latest a
// fifth of the TTL before the lock can expire. In the last two cases, context.Cause matches [ErrLockLost], and wraps
// the error of a renewal that has failed. The context has the values of the one that was passed to [Client.Lock].
func (l *Lock) Context() context.Context { return checkedContext{l.ctx, l.checkDeadline} }

// Deadline returns when the lock's context ends unless a renewal succeeds before, which is a fifth of the TTL before the
// lock can expire. It is for a watchdog that has to work while this process is stopped.
func (l *Lock) Deadline() time.Time { return time.Now().Add(l.remaining()) }

// checkedContext calls check, which may cancel it, before each use. After the process was paused, a timer may not have
// fired yet.
type checkedContext struct {
	context.Context
	check func()
}

func (c checkedContext) Err() error {
	c.check()
	return c.Context.Err()
}

func (c checkedContext) Done() <-chan struct{} {
	c.check()
	return c.Context.Done()
}

// Unlock cancels the lock's context, stops the renewal, and releases the lock. Call it also after the lock was lost: the
// key may still exist. It never releases another client's lock, and may be called again.
//
// The error matches [ErrLockLost] if the lock was lost before the call, so that the work under it may have overlapped
// with the next holder's. After any other error, the lock expires within its TTL.
func (l *Lock) Unlock(ctx context.Context) error {
	l.checkDeadline()
	first := l.ctx.Err() == nil
	l.cancel(nil)
	<-l.stopped
	r, err := l.release(ctx)
	switch lost := context.Cause(l.ctx); {
	case errors.Is(lost, ErrLockLost):
		return lost
	case r.Status != kv.StatusConflict:
		return err
	case l.queued && r.Repeatedly: // an earlier attempt may have deleted the key
	case first && l.remaining() > 0: // the key cannot have expired
		return errLockTaken
	}
	return nil
}

// release deletes the key if it is still this lock's.
func (l *Lock) release(ctx context.Context) (Reply, error) {
	return l.do(ctx, &kv.Command{Op: kv.OpTxn, Conditions: []kv.Condition{l.Condition()},
		Writes: []kv.TxnWrite{{Op: kv.OpDelete, Key: l.key}}}, 0)
}

var errLockTaken = fmt.Errorf("%w: its key was deleted or overwritten", ErrLockLost)

// maybeHold starts the renewal of a lock whose key was written by a request sent at the given time. It reports false if
// the answer was too slow to be useful; the key must then be written again.
func (l *Lock) maybeHold(ctx context.Context, sent time.Time) bool {
	if time.Since(sent) >= l.ttl/2 {
		return false
	}
	l.token, l.renewed, l.stopped = l.version, sent, make(chan struct{})
	l.ctx, l.cancel = context.WithCancelCause(context.WithoutCancel(ctx))
	go l.renew(sent)
	return true
}

// renew rewrites the key every third of the TTL, until the lock's context is done.
func (l *Lock) renew(last time.Time) {
	defer close(l.stopped)
	deadline := time.AfterFunc(l.remaining(), l.expire)
	defer deadline.Stop()
	for next := l.ttl/3 - time.Since(last); ; {
		ctxtime.Sleep(l.ctx, next)
		if l.Context().Err() != nil {
			return
		}
		sent, err := l.renewOnce()
		l.checkDeadline()
		switch {
		case errors.Is(err, ErrLocked):
			l.cancel(errLockTaken)
		case err != nil:
			next = max(backoffMin, min(l.remaining()/8, time.Second))
		default:
			l.mu.Lock()
			l.renewed = sent
			l.mu.Unlock()
			deadline.Reset(l.remaining())
			next = l.ttl/3 - time.Since(sent)
		}
	}
}

// renewOnce rewrites the key, and notes why that has failed. The deadline makes the client try other replicas in time.
// It is a little before the lock's, so that the cause is known when the lock's context ends.
func (l *Lock) renewOnce() (time.Time, error) {
	left, margin := l.remaining(), l.ttl/50
	last := left < 2*margin // too short an attempt to explain anything
	if !last {
		left -= margin
	}
	ctx, cancel := context.WithTimeout(l.ctx, left)
	defer cancel()
	sent, err := l.write(ctx, false)
	l.mu.Lock()
	defer l.mu.Unlock()
	if err == nil || !last || l.failure == nil {
		l.failure = err
	}
	return sent, err
}

// remaining returns the time until the lock's context must end. The monotonic clock stops while a machine is
// suspended, so the wall clock counts too.
func (l *Lock) remaining() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	return l.ttl - l.ttl/5 - max(now.Sub(l.renewed), now.Round(0).Sub(l.renewed))
}

func (l *Lock) checkDeadline() {
	if l.remaining() <= 0 {
		l.expire()
	}
}

func (l *Lock) expire() {
	l.mu.Lock()
	cause := cmp.Or(l.failure, errPaused) // a process that runs has ended an attempt by now
	l.mu.Unlock()
	l.cancel(fmt.Errorf("%w: it could not be renewed in time: %w", ErrLockLost, cause))
}

var errPaused = errors.New("this process was stopped, suspended or short of CPU")
