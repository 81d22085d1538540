package transport

import (
	"errors"
	"math"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/server/internal/backpressure"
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

	// A leader before protocolAdmission relies on its followers to limit even small commands. Each counts as at least
	// olderCallBytes, so that the window does.
	olderCallBytes = 4 << 10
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
	waiting  map[uint64]*Call
	inFlight atomic.Uint64 // bytes of waiting; written under mu

	window backpressure.Window
	began  time.Time     // the first call, from which the window's time counts
	took   time.Duration // the latest command
}

// Call is a request that waits for its answer.
type Call struct {
	id     uint64
	bytes  uint64
	term   core.Term
	Answer chan Answer // buffered

	// These are set for a command. An abandoned one counts until the leader has answered it, because it still takes bandwidth.
	sent      time.Time
	ahead     uint64
	abandoned bool
}

// Errors of [Conn.Forward].
var (
	// ErrFull means that the request would exceed the bytes that may be in flight.
	ErrFull = errors.New("transport: too many forwarded bytes are in flight")
	// ErrCongested means that a command would only queue on its way, and may be tried again shortly.
	ErrCongested = errors.New("transport: the way to the leader is congested")
)

// Forward queues a request, unless that would exceed bytesMax in flight or the window of commands; one request always fits.
// The caller must pass the call to Forget. Forward clears r.Timeout if the leader's protocol has none.
func (c *Conn) Forward(r *Request, bytesMax uint64) (*Call, error) {
	f := &c.calls
	call := &Call{bytes: (&core.Entry{Data: r.Data}).Bytes(), term: r.Term, Answer: make(chan Answer, 1)}
	f.mu.Lock()
	defer f.mu.Unlock()
	if r.Kind == Propose && !f.admit(call, r.Timeout) {
		return nil, ErrCongested
	}
	if c.Protocol < protocolAdmission {
		r.Timeout = 0
		call.bytes = max(call.bytes, olderCallBytes)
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
		return nil, ErrFull
	}
	call.id = f.last
	f.waiting[call.id] = call
	f.inFlight.Add(call.bytes)
	return call, nil
}

// admit reports whether the window has room for a command, and notes when it is sent. The caller holds the lock.
func (f *forwardCalls) admit(call *Call, timeout time.Duration) bool {
	call.sent = time.Now()
	call.ahead = f.inFlight.Load()
	if f.began.IsZero() {
		f.began = call.sent
	}

	room := f.window.Room(call.sent.Sub(f.began), call.ahead, f.took)
	return room.Open() && (timeout == 0 || room.InTime(timeout))
}

// noteApplied tells the window how long a command has taken.
func (f *forwardCalls) noteApplied(call *Call) {
	f.mu.Lock()
	defer f.mu.Unlock()
	now := time.Now()
	f.took = now.Sub(call.sent)
	f.window.NoteCommit(now.Sub(f.began), backpressure.Flight{Ahead: call.ahead, Bytes: call.bytes}, f.took)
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
	call.abandoned = !call.sent.IsZero()
	if c.Protocol < protocolAdmission {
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

	call := c.calls.take(a.ID)
	if call == nil {
		return nil
	}
	if a.Outcome == replica.AnswerApplied && !call.sent.IsZero() {
		c.calls.noteApplied(call)
	}
	call.Answer <- a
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
