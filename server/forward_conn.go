package server

import (
	"errors"
	"runtime"
	"sync"
	"sync/atomic"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// A forwarded request and its answer travel over the same connection, apart from the link's queue, which may drop
// messages. So an answer is lost only if the connection breaks, which the follower notices.

const (
	// outboxBatchBytes is the size from which an outbox starts another write, so that Raft messages can pass in
	// between.
	outboxBatchBytes = 256 << 10
	// answerBytesMax bounds the answers queued for one follower. Beyond it replies are dropped, and their outcome is
	// reported as unknown; beyond twice as much the connection is closed.
	answerBytesMax = 64 << 20
)

// outbox batches the frames of forwarded requests and answers for one connection.
type outbox struct {
	mu      sync.Mutex
	batches [][]byte
	bytes   int    // of batches, including those being written
	spare   []byte // a written batch, for reuse
	wake    chan struct{}
}

// post queues the frame that encode appends. encode receives the number of bytes already queued.
func (o *outbox) post(encode func(dst []byte, queued int) []byte) {
	o.mu.Lock()
	n := len(o.batches)
	if n == 0 || len(o.batches[n-1]) >= outboxBatchBytes {
		o.batches, o.spare = append(o.batches, o.spare), nil
		n++
	}
	last := &o.batches[n-1]
	before := len(*last)
	*last = encode(*last, o.bytes)
	o.bytes += len(*last) - before
	o.mu.Unlock()
	select {
	case o.wake <- struct{}{}:
	default:
	}
}

// run writes what is posted until the connection is closed.
func (o *outbox) run(c *conn) {
	var batches [][]byte
	for {
		select {
		case <-o.wake:
		case <-c.closed:
			return
		}
		runtime.Gosched() // runnable callers join this write instead of costing one each
		o.mu.Lock()
		batches, o.batches = o.batches, batches[:0]
		o.mu.Unlock()
		for i, b := range batches {
			if c.send(b) != nil {
				_ = c.Close()
				return
			}
			o.mu.Lock()
			o.bytes, o.spare, batches[i] = o.bytes-len(b), keepSmall(b), nil
			o.mu.Unlock()
		}
	}
}

// forwardCalls are the requests that a follower has sent over one connection.
type forwardCalls struct {
	out      *outbox
	mu       sync.Mutex
	last     uint64
	waiting  map[uint64]*forwardCall
	inFlight atomic.Uint64 // bytes of waiting; written under mu
}

type forwardCall struct {
	id     uint64
	bytes  uint64
	answer chan forwardAnswer // buffered
}

// send queues a request, unless that would exceed bytesMax in flight; one request always fits.
func (f *forwardCalls) send(r *request, bytesMax uint64) (*forwardCall, error) {
	call := &forwardCall{bytes: r.bytes(), answer: make(chan forwardAnswer, 1)}
	f.mu.Lock()
	defer f.mu.Unlock()
	fits := false
	f.out.post(func(dst []byte, queued int) []byte {
		used := max(f.inFlight.Load(), uint64(queued)) // abandoned requests stay queued
		if fits = used == 0 || used+call.bytes <= bytesMax; !fits {
			return dst
		}
		f.last++
		return appendForwardRequest(dst, f.last, r)
	})
	if !fits {
		return nil, &RefusedError{Reason: core.RefusedUnappliedFull}
	}
	call.id = f.last
	f.waiting[call.id] = call
	f.inFlight.Add(call.bytes)
	return call, nil
}

// take removes a call, and returns it unless it was removed before.
func (f *forwardCalls) take(id uint64) *forwardCall {
	f.mu.Lock()
	defer f.mu.Unlock()
	call := f.waiting[id]
	if call != nil {
		delete(f.waiting, id)
		f.inFlight.Add(-call.bytes)
	}
	return call
}

func (f *forwardCalls) idle() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.waiting) == 0
}

func (f *forwardCalls) forget(call *forwardCall) { f.take(call.id) }

// handleAnswer passes the leader's answer to its caller, if that still waits.
func (c *conn) handleAnswer(frame []byte) error {
	a, err := decodeForwardAnswer(frame)
	if err != nil {
		return err
	}
	if call := c.calls.take(a.id); call != nil {
		call.answer <- a
	}
	return nil
}

// handleRequest gives a follower's request to the loop.
func (c *conn) handleRequest(frame []byte) error {
	id, r, err := decodeForwardRequest(frame)
	if err != nil {
		return err
	}
	r.done = func(result Result, err error) { c.answer(id, &result, err) }
	if err := c.link.s.inbox.addFromPeer(r); err != nil {
		r.done(Result{}, err)
	}
	return nil
}

// answer queues the outcome of a follower's request. It does not block.
func (c *conn) answer(id uint64, result *Result, err error) {
	a := forwardAnswer{id: id, outcome: replica.AnswerApplied, leader: result.Leader, index: result.Index, time: result.Time,
		reply: result.Reply}
	if refused, ok := errors.AsType[*RefusedError](err); ok {
		a.outcome, a.reason, a.leader = replica.AnswerRefused, refused.Reason, refused.Leader
	} else if errors.Is(err, ErrAddress) {
		a.outcome, a.reason = replica.AnswerRefused, refusedAddress
	} else if errors.Is(err, ErrClosed) {
		a.outcome, a.reason = replica.AnswerRefused, core.RefusedHalted
	} else if err != nil {
		a.outcome = replica.AnswerUnknown
	}
	c.out.post(func(dst []byte, queued int) []byte {
		switch {
		case queued > 2*answerBytesMax || isClosed(c.closed):
			c.overflowed.Store(true) // closing may block, so conn.look does it
			return dst
		case len(a.reply) > 0 && queued > answerBytesMax, len(a.reply) > core.LimitBytesMax:
			a = forwardAnswer{id: id, outcome: replica.AnswerUnknown}
		}
		return appendForwardAnswer(dst, &a)
	})
}
