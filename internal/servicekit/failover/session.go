package failover

import (
	"context"
	"errors"
	"fmt"
	"sync"
)

// Sessions is a pool of idle sessions. The zero value is empty.
type Sessions struct {
	mu   sync.Mutex
	idle []session
}

// session is an open session, and the last serial used in it.
type session struct{ id, serial uint64 }

// Outcome is what became of a command in a session.
type Outcome struct {
	Uncertain bool // an attempt may have taken effect without an answer
	Expired   bool // the state machine has answered that it does not know the session
}

// Once makes a write take effect at most once. It calls send with an idle session, or one from register, and its next
// serial. send must retry by itself. If the error does not match ErrUnknown, the write had no effect.
func (c *Sessions) Once(ctx context.Context, register func(context.Context) (uint64, error),
	send func(session, serial uint64) (Outcome, error)) error {
	for {
		s, err := c.acquireSession(ctx, register)
		if err != nil {
			return err
		}
		s.serial++
		o, err := send(s.id, s.serial)
		switch {
		case usedElsewhere(err):
			return UnknownIf(o.Uncertain, err) // without the session, in which later commands would fail too
		case err != nil:
			c.releaseSession(s) // safe: a delayed copy of this command will have an old serial
			return UnknownIf(o.Uncertain, err)
		case o.Expired && o.Uncertain:
			return fmt.Errorf("%w: the session has expired", ErrUnknown)
		case o.Expired:
			continue // the session expired while it was idle
		}
		c.releaseSession(s)
		return nil
	}
}

// usedElsewhere reports whether an error shows that another client has sent commands in the session.
func usedElsewhere(err error) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && (e.Code == "serial_old" || e.Code == "serial_reused")
}

// acquireSession returns an idle session, or opens a new one.
func (c *Sessions) acquireSession(ctx context.Context, register func(context.Context) (uint64, error)) (session, error) {
	c.mu.Lock()
	if n := len(c.idle); n > 0 {
		s := c.idle[n-1]
		c.idle = c.idle[:n-1]
		c.mu.Unlock()
		return s, nil
	}
	c.mu.Unlock()
	id, err := register(ctx)
	return session{id: id}, err
}

func (c *Sessions) releaseSession(s session) {
	c.mu.Lock()
	c.idle = append(c.idle, s)
	c.mu.Unlock()
}
