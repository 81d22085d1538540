package failover

import (
	"context"
	"io"
	"sync/atomic"
	"time"
)

// An attempt times out on silence, not on duration. Large replies may take long on a shared link. To abandon them would
// only send them again, and a replica keeps too few bytes of replies to answer all those retries.

// activity is when the body of a response last delivered bytes, or nil.
type activity = atomic.Pointer[time.Time]

// readBytesMax bounds one read, because that of a chunked body returns only when its buffer is full. It is therefore the least
// that must arrive within an attempt's timeout.
const readBytesMax = 16 << 10

// notingReader records the activity of a response.
type notingReader struct {
	io.Reader
	activity *activity
}

func (r notingReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p[:min(len(p), readBytesMax)])
	if n > 0 {
		r.activity.Store(new(time.Now()))
	}
	return n, err
}

// silence is the timeout of an attempt.
type silence struct {
	start   time.Time
	timeout time.Duration
}

// end returns when the attempt times out, unless there is further activity. response may be nil.
func (s silence) end(response *activity) time.Time {
	if response != nil && response.Load() != nil {
		return response.Load().Add(s.timeout)
	}
	return s.start.Add(s.timeout)
}

// earlierDeadline returns the deadline of ctx, or own if that is earlier.
func earlierDeadline(ctx context.Context, own time.Time) time.Time {
	if parent, ok := ctx.Deadline(); ok && parent.Before(own) {
		return parent
	}
	return own
}

// silenceContext is like that of context.WithTimeout, but each activity of its response postpones the deadline.
type silenceContext struct {
	context.Context
	silence  silence
	response atomic.Pointer[activity]
	timer    atomic.Pointer[time.Timer]
}

// silenceKey finds the nearest silenceContext among the values of a context.
type silenceKey struct{}

// withSilenceTimeout returns a context that ends after a silence of timeout; see follow.
func withSilenceTimeout(parent context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(parent)
	c := &silenceContext{Context: ctx, silence: silence{time.Now(), timeout}}

	var expire func()
	expire = func() {
		if left := time.Until(c.silenceEnd()); left > 0 && ctx.Err() == nil {
			c.timer.Store(time.AfterFunc(left, expire))
		} else {
			cancel(context.DeadlineExceeded)
		}
	}
	c.timer.Store(time.AfterFunc(timeout, expire))

	return c, func() {
		cancel(nil)
		c.timer.Load().Stop() // a timer that this misses has no effect
	}
}

// follow makes the activity of a response postpone the timeout of ctx, if that comes from withSilenceTimeout.
func follow(ctx context.Context, response *activity) {
	if c, ok := ctx.Value(silenceKey{}).(*silenceContext); ok {
		c.response.Store(response)
	}
}

// silenceEnd returns when the context times out, unless there is further activity.
func (c *silenceContext) silenceEnd() time.Time { return c.silence.end(c.response.Load()) }

// Deadline implements context.Context.
func (c *silenceContext) Deadline() (time.Time, bool) {
	return earlierDeadline(c.Context, c.silenceEnd()), true
}

// Err implements context.Context.
func (c *silenceContext) Err() error {
	err := c.Context.Err()
	if err != nil && context.Cause(c.Context) == context.DeadlineExceeded {
		return context.DeadlineExceeded
	}
	return err
}

// Value implements context.Context.
func (c *silenceContext) Value(key any) any {
	if key == (silenceKey{}) {
		return c
	}
	return c.Context.Value(key)
}
