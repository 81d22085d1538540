package failover

import (
	"context"
	"net/http/httptrace"
	"slices"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/servicekit/kvapi"
)

// An HTTP exchange costs far more than the command in it, so concurrent commands for one replica travel as a batch. That
// replaces only the transport of one attempt: retries, failover and sessions remain the business of each call.
//
// A call waits in its lane's queue until that holds one in batchShare of the lane's open calls. A few callers therefore
// never wait, and many keep several batches in flight. Slow calls stay open, so a timer bounds the wait as well.

const (
	batchShare = 4
	lingerMax  = time.Millisecond
	// sharedBytesMax is the size of the largest call that joins a batch. A larger one would delay the others.
	sharedBytesMax = 16 << 10
	// writeBufferBytes lets a usual batch of writes leave in one system call, without a temporary buffer.
	writeBufferBytes = 32 << 10
	// refusedTime is how long calls go alone after a batch has met something that does not serve the route.
	refusedTime = 10 * time.Second
)

// Kind is what a command waits for at a replica. Only commands of one kind share a batch, so that even a proxy that
// buffers whole responses does not make a read wait for the disk, or a stale read for a quorum.
type Kind uint8

const (
	// Alone is the kind of a request that never joins a batch.
	Alone Kind = iota
	Write
	Read
	LeaseRead
	StaleRead
	kinds
)

// lane forms the batches of one kind for one address.
type lane struct {
	client *Client
	at     string

	mu sync.Mutex
	// offered is set if the latest response to a lone call has offered batches, and none has failed since.
	offered bool
	refused time.Time // when a batch was last refused; see refusedTime
	// unanswered counts the offers in a row after which a batch got no answer at all.
	unanswered int
	open       int    // calls between join and leave, including those that go alone
	next       *batch // the queue, or nil if it is empty
}

// laneOf returns the lane of a request, or nil if it has none.
func (c *Client) laneOf(ctx context.Context, at string, r *request) *lane {
	if r.kind == Alone || len(r.path)+len(r.body) > sharedBytesMax {
		return nil
	}
	if httptrace.ContextClientTrace(ctx) != nil { // the caller wants to observe an exchange of its own
		return nil
	}
	return &c.lanes[slices.Index(c.addresses, at)][r.kind]
}

// send makes one attempt, in a batch if there are calls to share one with.
func (l *lane) send(ctx context.Context, timeout time.Duration, r *request) (Answer, error) {
	call := l.join(ctx, timeout, r)
	defer l.leave()

	if call != nil {
		select {
		case <-call.done:
		case <-ctx.Done():
			l.withdraw(call, ctx.Err())
			if call.alone {
				return Answer{}, ctx.Err()
			}
		}
		if call.expired {
			l.client.noteTimeout(ctx, call.answer)
		}
		if !call.alone {
			return call.answer, call.err
		}
	}

	a, err := l.client.attemptAlone(ctx, timeout, l.at, r)
	l.mu.Lock()
	defer l.mu.Unlock()
	if err == nil {
		l.offered = a.Header.Get(kvapi.BatchHeader) == kvapi.BatchFormat && time.Since(l.refused) > refusedTime
	}
	return a, err
}

// join opens a call and queues it. It returns nil if the call is to go alone.
func (l *lane) join(ctx context.Context, timeout time.Duration, r *request) *sharedCall {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.open++
	if !l.offered || ctx.Err() != nil || (l.next == nil && l.isDue(1)) {
		return nil
	}

	if l.next == nil {
		l.next = newBatch(ctx, l)
	}
	call := newSharedCall(ctx, timeout, r)
	l.next.add(call)
	l.maybeFlush()
	return call
}

func (l *lane) leave() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.open--
	l.maybeFlush()
}

// isDue reports whether a queue of n calls is long enough to be sent.
func (l *lane) isDue(n int) bool { return n >= min(l.open/batchShare, kvapi.BatchCallsMax) }

// maybeFlush sends the queue if it is due, or might have no capacity for another call.
func (l *lane) maybeFlush() {
	b := l.next
	if b != nil && (l.isDue(len(b.calls)) || b.bytes+sharedBytesMax+kvapi.CallOverheadMax > kvapi.BatchBytesMax) {
		l.flush(b)
	}
}

// flush sends b, unless that has happened already. The caller holds mu.
func (l *lane) flush(b *batch) {
	if l.next != b {
		return
	}
	l.next = nil
	b.linger.Stop()
	if b.waiting > 1 {
		b.start()
	} else {
		b.sendAlone()
	}
}

// withdraw ends a call whose context is done, unless it has just ended otherwise.
func (l *lane) withdraw(call *sharedCall, cause error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	call.batch.withdraw(call, cause)
}

// noteUnanswered stops batches until the next offer. One silent batch is usually a replica that has failed. If that
// repeats although a lone call has succeeded in between, a proxy drops batches or holds them back. The caller holds mu.
func (l *lane) noteUnanswered() {
	if !l.offered {
		return
	}
	l.offered = false
	l.unanswered++
	if l.unanswered > 1 {
		l.refused = time.Now()
	}
}
