package server

import (
	"sync"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// inboxBytes is how many bytes of messages may wait for the loop; more are not read from the connections.
const inboxBytes = 32 << 20

// inbox holds what the loop has not seen yet.
type inbox struct {
	mu     sync.Mutex
	now    batch
	asleep bool          // the loop waits for wake
	wake   chan struct{} // has room for one
	room   sync.Cond     // for messages
	closed bool

	proposalBytes    uint64
	proposalBytesMax uint64
}

// batch is what the loop takes at once.
type batch struct {
	proposals    []*request
	requests     []*request // all others
	messages     []*arrival
	messageBytes int
	// Writes up to completed are durable, or failed says why not.
	completed uint64
	failed    error
	applied   []*replica.Task
	snapshot  bool // the log has grown long
	nudged    bool
}

// arrival is a message that has arrived.
type arrival struct {
	message core.Message
	bytes   int
}

func (in *inbox) init(proposalBytesMax uint64) {
	in.wake = make(chan struct{}, 1)
	in.room.L = &in.mu
	in.proposalBytesMax = proposalBytesMax
}

// rouse wakes the loop. The caller holds the lock, and gives it back here.
func (in *inbox) rouse() {
	asleep := in.asleep
	in.asleep = false
	in.mu.Unlock()
	if asleep {
		select {
		case in.wake <- struct{}{}:
		default: // it has not yet noticed that it was woken before
		}
	}
}

// add hands over a request, or returns why it has no effect.
func (in *inbox) add(r *request) error {
	in.mu.Lock()
	if in.closed {
		in.mu.Unlock()
		return ErrClosed
	}
	if r.kind != requestPropose {
		in.now.requests = append(in.now.requests, r)
	} else {
		size := r.bytes()
		if in.proposalBytes > 0 && in.proposalBytes+size > in.proposalBytesMax {
			in.mu.Unlock()
			return &RefusedError{Reason: core.RefusedUnappliedFull}
		}
		in.proposalBytes += size
		in.now.proposals = append(in.now.proposals, r)
	}
	in.rouse()
	return nil
}

// receive hands over a message, as soon as there is room.
func (in *inbox) receive(a *arrival) {
	in.mu.Lock()
	for in.now.messageBytes > inboxBytes && !in.closed {
		in.room.Wait()
	}
	if in.closed {
		in.mu.Unlock()
		return
	}
	in.now.messages = append(in.now.messages, a)
	in.now.messageBytes += a.bytes
	in.rouse()
}

func (in *inbox) complete(seq uint64, err error) {
	in.mu.Lock()
	if in.now.failed == nil {
		in.now.completed, in.now.failed = seq, err
	}
	in.rouse()
}

// takeSnapshot has the log cut short soon.
func (in *inbox) takeSnapshot() {
	in.mu.Lock()
	in.now.snapshot = true
	in.rouse()
}

// nudge has the loop take a turn.
func (in *inbox) nudge() {
	in.mu.Lock()
	in.now.nudged = true
	in.rouse()
}

func (in *inbox) apply(t *replica.Task) {
	in.mu.Lock()
	in.now.applied = append(in.now.applied, t)
	in.rouse()
}

// take returns all that has gathered, in exchange for a batch that is not needed any more. If there is nothing, the
// next one who brings something will wake the loop.
func (in *inbox) take(spare batch) (b batch, empty bool) {
	spare.clear()
	in.mu.Lock()
	defer in.mu.Unlock()
	b, in.now = in.now, spare
	in.proposalBytes = 0
	if b.messageBytes > inboxBytes {
		in.room.Broadcast()
	}
	empty = b.empty()
	in.asleep = empty
	return b, empty
}

// close makes the inbox refuse all that comes, and returns the requests in it.
func (in *inbox) close() []*request {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.closed = true
	in.room.Broadcast()
	left := append(in.now.proposals, in.now.requests...)
	in.now = batch{}
	return left
}

func (b *batch) empty() bool {
	return len(b.proposals)+len(b.requests)+len(b.messages)+len(b.applied) == 0 && b.completed == 0 && b.failed == nil && !b.snapshot &&
		!b.nudged
}

func (b *batch) clear() {
	clear(b.proposals)
	clear(b.requests)
	clear(b.messages)
	clear(b.applied)
	*b = batch{proposals: b.proposals[:0], requests: b.requests[:0], messages: b.messages[:0], applied: b.applied[:0]}
}
