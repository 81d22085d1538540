package jobqueue

import (
	"errors"
	"time"
)

// A delivery is a request for a peer, and the place for its reply.
type delivery struct {
	req     message
	replies chan<- message
}

// isPrimary reports whether the broker was elected and has seen no later epoch. The caller holds mu.
func (b *broker) isPrimary() bool {
	return b.leading != 0 && b.leading == b.store.Promised
}

// tick sends a heartbeat or, if the primary is silent, calls an election.
func (b *broker) tick() {
	b.commitMu.Lock()
	defer b.commitMu.Unlock()

	b.mu.Lock()
	primary := b.isPrimary()
	pos := b.store.State.Pos
	silent := time.Since(b.heard) > electionTimeout
	b.mu.Unlock()

	if primary {
		b.replicate(&change{Pos: pos})
	} else if silent {
		b.campaign()
	}
}

// campaign obtains a promise from a peer, and continues from the newer of the two states.
func (b *broker) campaign() {
	b.mu.Lock()
	b.heard = time.Now()
	epoch := b.store.Promised + 1
	ok := b.promise(epoch)
	b.mu.Unlock()
	if !ok {
		return
	}

	reply, ok := b.ask(message{Op: "promise", Epoch: epoch})
	if !ok || reply.State == nil {
		return
	}
	if first, ok := b.becomePrimary(epoch, reply.State); ok {
		b.replicate(first)
	}
}

func (b *broker) becomePrimary(epoch int, theirs *state) (*change, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.store.Promised != epoch {
		return nil, false
	}
	if b.store.State.Pos.before(theirs.Pos) && !b.write(func() error { return b.store.install(theirs) }) {
		return nil, false
	}

	b.leading = epoch
	b.renewLeases()
	return b.logChange(nil)
}

// promise records that the broker refuses all earlier epochs. The caller holds mu.
func (b *broker) promise(epoch int) bool {
	if b.Bug == VolatilePromise {
		b.store.Promised = epoch
		return true
	}
	return b.write(func() error { return b.store.append(epoch, nil) })
}

// logChange logs and applies the primary's next change. The caller holds mu.
func (b *broker) logChange(job *Job) (*change, bool) {
	prev := b.store.State.Pos
	c := &change{Prev: prev, Pos: position{b.leading, prev.Seq + 1}, Job: job}
	return c, b.write(func() error { return b.store.append(b.leading, c) })
}

// replicate reports whether a backup has reached c.Pos, and steps down if none has. A change without Prev only asks.
func (b *broker) replicate(c *change) bool {
	_, ok := b.ask(message{Op: "replicate", Epoch: c.Pos.Epoch, Change: c})

	b.mu.Lock()
	defer b.mu.Unlock()
	b.heard = time.Now()
	if !ok {
		b.leading = 0
	}
	return ok
}

// ask sends req to both peers and returns the first consent.
func (b *broker) ask(req message) (message, bool) {
	replies := make(chan message, len(b.peers))
	for _, queue := range b.peers {
		select {
		case queue <- delivery{req, replies}:
		default:
			replies <- message{Err: errUnavailable}
		}
	}

	timeout := time.After(2 * peerTimeout)
	for range b.peers {
		select {
		case reply := <-replies:
			if reply.Err == "" {
				return reply, true
			}
		case <-timeout:
			return message{}, false
		}
	}
	return message{}, false
}

// send delivers the requests for one peer, and a snapshot when the peer is behind.
func (b *broker) send(addr string, queue <-chan delivery) {
	l := &link{addr: addr, timeout: peerTimeout, bug: b.Bug}
	defer l.close()
	for {
		var d delivery
		select {
		case d = <-queue:
		case <-b.ctx.Done():
			return
		}

		reply, err := l.call(d.req)
		if err == nil && reply.Err == errBehind {
			b.mu.Lock()
			current := b.store.State.clone()
			b.mu.Unlock()
			if current.Pos.Epoch == d.req.Epoch {
				reply, err = l.call(message{Op: "replicate", Epoch: d.req.Epoch, State: current})
			}
		}

		if b.Bug == TimeoutIsAck && d.req.Op == "replicate" && errors.Is(err, errNoReply) {
			err = nil
		}
		if err != nil {
			reply = message{Err: errUnavailable}
		}
		d.replies <- reply
	}
}

func (b *broker) handlePeer(req message) message {
	b.mu.Lock()
	defer b.mu.Unlock()

	switch req.Op {
	case "promise":
		if req.Epoch <= b.store.Promised || !b.promise(req.Epoch) {
			return message{Err: errOldEpoch}
		}
		b.heard = time.Now()
		return message{State: b.store.State.clone()}
	case "replicate":
		return message{Err: b.follow(req)}
	}
	return message{}
}

// follow takes a change or a snapshot from a primary, and returns the reason if it cannot.
func (b *broker) follow(req message) string {
	if req.Epoch < b.store.Promised && b.Bug != NoEpochCheck {
		return errOldEpoch
	}
	if req.Epoch > b.store.Promised && !b.promise(req.Epoch) {
		return errUnavailable
	}
	b.heard = time.Now()

	pos := b.store.State.Pos
	ok := true
	switch {
	case req.State != nil:
		if pos.before(req.State.Pos) {
			ok = b.write(func() error { return b.store.install(req.State) })
		}
	case req.Change == nil:
		ok = false
	case !pos.before(req.Change.Pos):
		// The broker has the change already.
	case pos == req.Change.Prev && pos.Seq+1 == req.Change.Pos.Seq:
		ok = b.write(func() error { return b.store.append(b.store.Promised, req.Change) })
	default:
		return errBehind
	}

	if !ok {
		return errUnavailable
	}
	return ""
}
