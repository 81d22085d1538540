package service

import (
	"context"
	"sync/atomic"

	"golang.org/x/sync/semaphore"

	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/server"
)

// A reply occupies memory until the client has read it, and clients may be slow. Large replies therefore share a budget.
// A read that finds it exhausted drops its reply, waits, and reads again.

const (
	// RepliesBytesMax is that budget.
	RepliesBytesMax = 64 << 20
	// answerSmall is the size up to which a reply is not counted: connections have buffers of that order.
	answerSmall = 64 << 10
	// jsonTimes is how many bytes of JSON one byte of a reply may take: "\u0001" for one.
	jsonTimes = 6
)

// ErrReplies means that the budget of replies is exhausted.
var ErrReplies = Busy("too many clients take large answers slowly")

// Share is one response's part of the budget. One goroutine uses it at a time, and releases it when the client has the
// response.
type Share struct {
	room  *semaphore.Weighted
	JSON  bool // the response will be JSON
	bytes int64
}

// NewShare returns an empty share.
func (s *Service) NewShare() Share { return Share{room: s.Replies} }

// Detach returns what s holds as a share of its own, and leaves s empty.
func (s *Share) Detach() Share {
	held := *s
	s.bytes = 0
	return held
}

// read is server.Read within the budget.
func (s *Service) read(ctx context.Context, query []byte, level server.Level, share *Share) (server.Result, error) {
	result, err := s.Server.Read(ctx, query, level)
	if err != nil || share.Fits(len(result.Reply)) {
		return result, err
	}
	result = server.Result{}
	if err := share.Wait(ctx, kv.ReplyBytesMax); err != nil {
		return result, err
	}
	result, err = s.Server.Read(ctx, query, level)
	share.keep(len(result.Reply))
	return result, err
}

func (s *Share) weight(reply int) int64 {
	if s.JSON {
		reply *= jsonTimes
	}
	return int64(reply)
}

// Fits reports whether there is room for a reply of so many bytes, and takes it.
func (s *Share) Fits(reply int) bool {
	more := s.weight(reply) - s.bytes
	if reply <= answerSmall || more <= 0 {
		return true
	}
	if !s.room.TryAcquire(more) {
		return false
	}
	s.bytes += more
	return true
}

// Wait waits until there is room for a reply of so many bytes.
func (s *Share) Wait(ctx context.Context, reply int) error {
	s.Release() // those who wait hold nothing that others wait for
	if s.room.Acquire(ctx, s.weight(reply)) != nil {
		return ErrReplies
	}
	s.bytes = s.weight(reply)
	return nil
}

// Release gives back everything.
func (s *Share) Release() { s.keep(0) }

// keep gives back what a reply of so many bytes does not need.
func (s *Share) keep(reply int) {
	if less := s.bytes - s.weight(reply); less > 0 {
		s.room.Release(less)
		s.bytes -= less
	}
}

// Budget bounds the bytes that many holders take together.
type Budget struct {
	Max  int64
	used atomic.Int64
}

// Take takes n bytes, or returns them if n is negative. It reports false if that would exceed Max.
func (b *Budget) Take(n int) bool {
	if b.used.Add(int64(n)) > b.Max && n > 0 {
		b.used.Add(int64(-n))
		return false
	}
	return true
}

// Used returns the bytes that are taken.
func (b *Budget) Used() int64 { return b.used.Load() }
