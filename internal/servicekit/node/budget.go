package node

import (
	"context"
	"sync/atomic"

	"golang.org/x/sync/semaphore"

	"github.com/seaworthy-raft/seaworthy/server"
)

// A reply occupies memory until the client has read it, and clients may be slow. Large replies therefore share a
// budget. A read that finds it exhausted drops its reply, waits, and reads again. A write cannot be repeated, so its reply
// overdraws the budget instead. A Pacer takes the memory back from clients that do not read.

const (
	// MessageBytesMax bounds one command or reply of any program on this host.
	MessageBytesMax = 1 << 20
	// RepliesBytesMax is that budget.
	RepliesBytesMax = 64 << 20
	// smallReplyBytes is the size up to which a reply is not counted: connections have buffers of that order anyway.
	smallReplyBytes = 64 << 10
	// jsonExpansion is the most that JSON can expand one byte, as in "\u0001".
	jsonExpansion = 6
)

// ErrReplyBudget means that the budget of replies is exhausted.
var ErrReplyBudget = Busy("too many clients are slow to read large replies")

// Share is one response's part of the budget. One goroutine uses it at a time, and releases it when the client has the
// response.
type Share struct {
	budget *semaphore.Weighted
	demand *demand
	JSON   bool // the response will be JSON
	bytes  int64

	overdrawn bool // it has a reply that did not fit, and counts as waiting for the budget
}

// NewShare returns an empty share.
func (s *Node) NewShare() Share { return Share{budget: s.Replies, demand: &s.replyDemand} }

// RepliesContended reports whether requests need more of the budget of replies than is left.
func (s *Node) RepliesContended() bool { return s.replyDemand.Contended() }

// Held reports whether s holds any memory.
func (s *Share) Held() bool { return s.bytes > 0 || s.overdrawn }

// Detach moves what s holds into a new share, and leaves s empty.
func (s *Share) Detach() Share {
	held := *s
	s.bytes = 0
	s.overdrawn = false
	return held
}

// Read is server.Read within the budget.
func (s *Node) Read(ctx context.Context, query []byte, level server.Level, share *Share) (server.Result, error) {
	result, err := s.Server.Read(ctx, query, level)
	if err != nil || share.Fits(len(result.Reply)) {
		return result, err
	}
	result = server.Result{}
	if err := share.Wait(ctx, MessageBytesMax); err != nil {
		return result, err
	}
	result, err = s.Server.Read(ctx, query, level)
	share.keep(len(result.Reply))
	return result, err
}

func (s *Share) weight(reply int) int64 {
	if s.JSON {
		reply *= jsonExpansion
	}
	return int64(reply)
}

// Fits reserves memory for a reply of the given size, and reports whether it was available.
func (s *Share) Fits(reply int) bool {
	more := s.weight(reply) - s.bytes
	if reply <= smallReplyBytes || more <= 0 {
		return true
	}
	if !s.budget.TryAcquire(more) {
		s.demand.noteRefusal()
		return false
	}
	s.bytes += more
	return true
}

// Charge reserves memory for the reply to a write. If that is not available, the budget counts as contended until Release.
func (s *Share) Charge(reply int) {
	if !s.Fits(reply) && !s.overdrawn {
		s.overdrawn = true
		s.demand.waiting.Add(1)
	}
}

// Wait blocks until it can reserve memory for a reply of the given size.
func (s *Share) Wait(ctx context.Context, reply int) error {
	s.Release() // holding memory while waiting could deadlock
	s.demand.waiting.Add(1)
	defer s.demand.waiting.Add(-1)
	if s.budget.Acquire(ctx, s.weight(reply)) != nil {
		return ErrReplyBudget
	}
	s.bytes = s.weight(reply)
	return nil
}

// Release releases the whole share.
func (s *Share) Release() {
	if s.overdrawn {
		s.overdrawn = false
		s.demand.waiting.Add(-1)
	}
	s.keep(0)
}

// keep shrinks the share to what a reply of the given size needs.
func (s *Share) keep(reply int) {
	if less := s.bytes - s.weight(reply); less > 0 {
		s.budget.Release(less)
		s.bytes -= less
	}
}

// inUse returns a function that reports whether any of a budget of the given size is reserved.
func inUse(budget *semaphore.Weighted, size int64) func() bool {
	return func() bool {
		if !budget.TryAcquire(size) {
			return true
		}
		budget.Release(size)
		return false
	}
}

// Budget is a memory limit that many holders share.
type Budget struct {
	Max  int64
	used atomic.Int64
	demand
}

// Take reserves n bytes, or releases them if n is negative. It returns false if that would exceed Max.
func (b *Budget) Take(n int) bool {
	if b.used.Add(int64(n)) > b.Max && n > 0 {
		b.used.Add(int64(-n))
		b.noteRefusal()
		return false
	}
	return true
}

// Force is Take for bytes that are in use already, whatever the limit.
func (b *Budget) Force(n int) { b.used.Add(int64(n)) }

// Used returns the number of reserved bytes.
func (b *Budget) Used() int64 { return b.used.Load() }
