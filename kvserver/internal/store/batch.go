package store

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node"
	"github.com/seaworthy-raft/seaworthy/kv"
)

// The limit on connections bounds the memory of lone commands. A batch runs many commands for one connection, so they
// and their replies share a budget. It is not that of large replies, for which a command may wait: its batch would hold
// that memory meanwhile.

const (
	// batchesBytesMax is that budget.
	batchesBytesMax = 64 << 20
	// batchedCallBytes is what a command in a batch occupies besides its encoding, mostly for its goroutine.
	batchedCallBytes = 8 << 10
	// batchedReplyBytesMax bounds the reply to a read in a batch. A longer one would delay the replies behind it.
	batchedReplyBytesMax = 64 << 10
)

// ErrAlone means that a command had no effect, and must be sent outside a batch.
var ErrAlone = errors.New("the command cannot be part of a batch")

var errBatchBudget = node.Busy("too many commands are in batches; send them one by one, or try again later")

// Batch executes independent commands whose replies go to one client. It is safe for concurrent use.
type Batch struct {
	service  *Service
	reserved atomic.Int64
}

// BeginBatch admits a number of commands with the given total size. The caller must call End.
func (s *Service) BeginBatch(commands, bytes int) (*Batch, error) {
	b := &Batch{service: s}
	if !b.reserve(commands*batchedCallBytes + bytes) {
		return nil, errBatchBudget
	}
	return b, nil
}

// Budget returns the budget of all batches.
func (b *Batch) Budget() *node.Budget { return &b.service.batches }

// Execute is like Service.Execute, but may also return ErrAlone. It sets opts.Share.
func (b *Batch) Execute(ctx context.Context, c *kv.Command, opts ExecOptions) (*Result, error) {
	if c.ReadOnly() && c.Session != 0 { // its reply may be large, and it cannot be repeated
		return nil, ErrAlone
	}

	share := b.service.NewShare()
	defer share.Release()
	opts.Share = &share
	r, err := b.service.Execute(ctx, c, opts)
	if err != nil {
		return nil, err
	}

	size := len(r.Server.Reply)
	switch {
	case !c.ReadOnly():
		// A write cannot be repeated, and its session may be evicted with the reply. So the reply may exceed the budget,
		// which then admits no further batch.
		b.service.batches.Force(size)
		b.reserved.Add(int64(size))
	case size > batchedReplyBytesMax || !b.reserve(size):
		return nil, ErrAlone
	}
	return r, nil
}

// reserve takes memory from the budget until End, and reports whether it was available.
func (b *Batch) reserve(bytes int) bool {
	if !b.service.batches.Take(bytes) {
		return false
	}
	b.reserved.Add(int64(bytes))
	return true
}

// End releases the batch's memory. Call it once all commands have returned, and the client has their replies.
func (b *Batch) End() { b.service.batches.Take(-int(b.reserved.Load())) }
