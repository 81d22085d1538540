package transport

import (
	"math"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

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

	// A leader before protocolAdmission executes every command, however late. So while it has olderCallsMin unanswered ones, it
	// gets no command whose timeout is less than olderMargin times the wait of the oldest.
	olderCallsMin = 128
	olderMargin   = 4
)

// outbox batches the frames of forwarded requests and answers for one connection.
type outbox struct {
	mu      sync.Mutex
	batches [][]byte
	bytes   int    // of batches, including those being written
	spare   []byte // a written batch, for reuse
	wake    chan struct{}
	// The first post calls start, because most connections never need the goroutine.
	start   func()
	running sync.WaitGroup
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
	if o.start != nil {
		o.running.Go(o.start)
		o.start = nil
	}
	o.mu.Unlock()
	select {
	case o.wake <- struct{}{}:
	default:
	}
}

// wait returns when the goroutine has exited. The connection must be closed.
func (o *outbox) wait() {
	o.mu.Lock()
	o.start = nil
	o.mu.Unlock()
	o.running.Wait()
}

// run writes what is posted until the connection is closed.
func (o *outbox) run(c *Conn) {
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
			o.bytes, batches[i] = o.bytes-len(b), nil
			if cap(b) <= 4*outboxBatchBytes {
				o.spare = b[:0]
			}
			o.mu.Unlock()
		}
	}
}

// forwardCalls are the requests that a follower has sent over one connection.
type forwardCalls struct {
	mu       sync.Mutex
	last     uint64
	passed   uint64 // no call up to this ID waits; see overloadsOlder
	waiting  map[uint64]*Call
	inFlight atomic.Uint64 // bytes of waiting; written under mu
}

// Call is a request that waits for its answer.
type Call struct {
	id     uint64
	bytes  uint64
	term   core.Term
	Answer chan Answer // buffered

	// These are set only for a leader before protocolAdmission. An abandoned call counts until that leader has answered it.
	sent      time.Time
	abandoned bool
}

// Forward queues a request. It returns nil if that would exceed bytesMax in flight, or overload a leader of an earlier
// release; one request always fits. The caller must pass the call to Forget. Forward clears r.Timeout if the leader's protocol
// has none.
func (c *Conn) Forward(r *Request, bytesMax uint64) *Call {
	f := &c.calls
	call := &Call{bytes: (&core.Entry{Data: r.Data}).Bytes(), term: r.Term, Answer: make(chan Answer, 1)}
	f.mu.Lock()
	defer f.mu.Unlock()
	if c.Protocol < protocolAdmission {
		call.sent = time.Now()
		if f.overloadsOlder(r, call.sent) {
			return nil
		}
		r.Timeout = 0
	}

	fits := false
	bytesMax = uint64(c.seat.Queue(int(min(bytesMax, math.MaxInt))))
	c.out.post(func(dst []byte, queued int) []byte {
		used := max(f.inFlight.Load(), uint64(queued)) // abandoned requests stay queued
		if fits = used == 0 || used+call.bytes <= bytesMax; !fits {
			return dst
		}
		f.last++
		return appendForwardRequest(dst, f.last, r)
	})
	if !fits {
		return nil
	}
	call.id = f.last
	f.waiting[call.id] = call
	f.inFlight.Add(call.bytes)
	return call
}

// overloadsOlder reports whether a leader before protocolAdmission would probably answer a command too late. The caller holds
// the lock.
func (f *forwardCalls) overloadsOlder(r *Request, now time.Time) bool {
	for f.passed < f.last && f.waiting[f.passed+1] == nil {
		f.passed++
	}
	if r.Kind != Propose || r.Timeout == 0 || len(f.waiting) < olderCallsMin {
		return false
	}
	return olderMargin*now.Sub(f.waiting[f.passed+1].sent) > r.Timeout
}

// take removes a call, and returns it unless it was removed before.
func (f *forwardCalls) take(id uint64) *Call {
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

// Cancel asks the leader to drop a call's command if that is still queued, unless the leader's protocol cannot. Call it at
// most once, so that the bound of Forward also limits these frames.
func (c *Conn) Cancel(call *Call) {
	if c.Protocol < protocolAdmission {
		call.abandoned = true
		return
	}
	c.out.post(func(dst []byte, _ int) []byte {
		return appendForwardRequest(dst, call.id, &Request{Term: call.term, Kind: Cancel})
	})
}

// Forget ends a call, whether or not it was answered.
func (c *Conn) Forget(call *Call) {
	if !call.abandoned {
		c.calls.take(call.id)
	}
}

// handleAnswer passes the leader's answer to its caller, if that still waits.
func (c *Conn) handleAnswer(frame []byte) error {
	a, err := decodeForwardAnswer(frame)
	if err != nil {
		return err
	}
	if call := c.calls.take(a.ID); call != nil {
		call.Answer <- a
	}
	return nil
}

// Answer queues the outcome of a follower's request. It does not block.
func (c *Conn) Answer(a Answer) {
	c.out.post(func(dst []byte, queued int) []byte {
		switch bytesMax := c.seat.Queue(answerBytesMax); {
		case queued > 2*bytesMax || isClosed(c.closed):
			c.overflowed.Store(true) // closing may block, so checkHealth does it
			return dst
		case len(a.Reply) > 0 && queued > bytesMax, len(a.Reply) > core.LimitBytesMax:
			a = Answer{ID: a.ID, Outcome: replica.AnswerUnknown}
		}
		return appendForwardAnswer(dst, &a)
	})
}
