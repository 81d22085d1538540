package server

import (
	"sync"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// inboxBytes bounds the messages that wait for the loop. Beyond it, connections are not read. It also bounds the
// requests other than proposals.
const inboxBytes = 32 << 20

// inbox holds the inputs that the loop has not taken yet.
type inbox struct {
	mu      sync.Mutex
	now     batch
	asleep  bool          // the loop waits for wake
	wake    chan struct{} // capacity 1
	drained sync.Cond     // signaled when the loop takes a full inbox
	closed  bool

	requestBytes     uint64
	proposalBytes    uint64
	proposalBytesMax uint64
}

// batch holds the inputs of one iteration of the loop.
type batch struct {
	proposals    []*request
	requests     []*request // all others
	messages     []*arrival
	messageBytes int
	// Writes up to sequence number completed are durable, unless failed is set.
	completed uint64
	failed    error
	applied   []*replica.Task
	snapshot  bool // the log has grown enough for a snapshot
	nudged    bool
}

// arrival is an inbound message.
type arrival struct {
	message core.Message
	bytes   int
}

func (in *inbox) init(proposalBytesMax uint64) {
	in.wake = make(chan struct{}, 1)
	in.drained.L = &in.mu
	in.proposalBytesMax = proposalBytesMax
}

// wakeAndUnlock wakes the loop, and releases the lock that the caller holds.
func (in *inbox) wakeAndUnlock() {
	asleep := in.asleep
	in.asleep = false
	in.mu.Unlock()
	if asleep {
		select {
		case in.wake <- struct{}{}:
		default: // a wakeup is already pending
		}
	}
}

// add queues a request. After an error the request has no effect.
func (in *inbox) add(r *request) error {
	in.mu.Lock()
	if in.closed {
		in.mu.Unlock()
		return ErrClosed
	}
	if r.kind != requestPropose {
		if in.requestBytes > 0 && in.requestBytes+r.queuedBytes() > inboxBytes {
			in.mu.Unlock()
			return &RefusedError{Reason: core.RefusedReadsFull}
		}
		in.requestBytes += r.queuedBytes()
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
	in.wakeAndUnlock()
	return nil
}

// receive queues a message. It blocks while the inbox is full.
func (in *inbox) receive(a *arrival) {
	in.mu.Lock()
	for in.now.messageBytes > inboxBytes && !in.closed {
		in.drained.Wait()
	}
	if in.closed {
		in.mu.Unlock()
		return
	}
	in.now.messages = append(in.now.messages, a)
	in.now.messageBytes += a.bytes
	in.wakeAndUnlock()
}

func (in *inbox) complete(seq uint64, err error) {
	in.mu.Lock()
	if in.now.failed == nil {
		in.now.completed, in.now.failed = seq, err
	}
	in.wakeAndUnlock()
}

// takeSnapshot asks the loop to take a snapshot.
func (in *inbox) takeSnapshot() {
	in.mu.Lock()
	in.now.snapshot = true
	in.wakeAndUnlock()
}

// nudge makes the loop run an iteration.
func (in *inbox) nudge() {
	in.mu.Lock()
	in.now.nudged = true
	in.wakeAndUnlock()
}

func (in *inbox) apply(t *replica.Task) {
	in.mu.Lock()
	in.now.applied = append(in.now.applied, t)
	in.wakeAndUnlock()
}

// take returns the queued inputs, and reuses spare for the next ones. If there are none, the next input wakes the loop.
func (in *inbox) take(spare batch) (b batch, empty bool) {
	spare.clear()
	in.mu.Lock()
	defer in.mu.Unlock()
	b, in.now = in.now, spare
	in.proposalBytes, in.requestBytes = 0, 0
	if b.messageBytes > inboxBytes {
		in.drained.Broadcast()
	}
	empty = b.empty()
	in.asleep = empty
	return b, empty
}

// close makes the inbox refuse further inputs, and returns the requests that are still queued.
func (in *inbox) close() []*request {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.closed = true
	in.drained.Broadcast()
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
