package transport

import (
	"maps"
	"slices"

	"github.com/seaworthy-raft/seaworthy/internal/host/audit"
)

// Audit checks the bookkeeping for a simulation, and returns the work that no goroutine is going to do, or "". It may be
// called only while all goroutines are blocked. closing says that one of them may be blocked in closing a connection.
func (t *Transport) Audit(a *audit.Trail) (work string, closing bool) {
	t.mu.Lock()
	conns, links := slices.Collect(maps.Keys(t.conns)), slices.Collect(maps.Values(t.links))
	t.mu.Unlock()
	if slices.ContainsFunc(conns, func(c *Conn) bool { return isClosed(c.closed) }) {
		return "", true
	}
	for _, c := range conns {
		c.checkForwarding(a)
		c.out.mu.Lock()
		if len(c.sending) == 0 && (len(c.out.batches) > 0 || len(c.unsent) > 0) {
			work = "frames wait for an idle connection"
		}
		c.out.mu.Unlock()
	}
	for _, k := range links {
		k.mu.Lock()
		if k.up && !k.draining && len(k.queue) > 0 {
			work = "messages wait in the queue of an idle link"
		}
		k.mu.Unlock()
	}
	return work, false
}

func (c *Conn) checkForwarding(a *audit.Trail) {
	c.calls.mu.Lock()
	defer c.calls.mu.Unlock()
	c.out.mu.Lock()
	defer c.out.mu.Unlock()
	inFlight := uint64(0)
	for _, call := range c.calls.waiting {
		inFlight += call.bytes
	}
	a.Require(audit.Accounting, inFlight == c.calls.inFlight.Load(), "the size of the forwarded requests is right")
	a.Require(audit.Accounting, c.out.bytes == 0 || (c.out.bytes > 0 && c.out.writing+len(c.out.batches) > 0),
		"the size of a connection's outbox is right")
}

// Forwarding reports whether any forwarded request waits for its answer.
func (t *Transport) Forwarding() (held bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for c := range t.conns {
		held = held || c.calls.inFlight.Load() != 0
	}
	return held
}
