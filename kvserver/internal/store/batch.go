package store

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/seaworthy-raft/seaworthy/internal/host/node"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/server"
)

// The limit on connections bounds the memory of lone commands. A batch runs many commands for one connection, so they
// share a budget, and their replies count together as one.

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

var (
	errBatchBudget  = node.Busy("too many commands are in batches; send them one by one, or try again later")
	errReplyDropped = fmt.Errorf("%w: there is no memory for the reply", server.ErrUnknown)
)

// Batch executes independent commands whose replies go to one client. It is safe for concurrent use.
type Batch struct {
	service  *Service
	reserved int

	mu      sync.Mutex
	share   node.Share
	replies int // bytes that Execute has returned
}

// BeginBatch admits a number of commands with the given total size. The caller must call End.
func (s *Service) BeginBatch(commands, bytes int) (*Batch, error) {
	b := &Batch{service: s, reserved: commands*batchedCallBytes + bytes, share: s.NewShare()}
	if !s.batches.Take(b.reserved) {
		return nil, errBatchBudget
	}
	return b, nil
}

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
	case c.ReadOnly() && (size > batchedReplyBytesMax || !b.hold(size)):
		return nil, ErrAlone
	case !c.ReadOnly() && !b.hold(size):
		return nil, errReplyDropped // its session still has it
	}
	return r, nil
}

// hold reserves memory for a reply until End, and reports whether it was available.
func (b *Batch) hold(reply int) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.share.Fits(b.replies + reply) {
		return false
	}
	b.replies += reply
	return true
}

// End releases the batch's memory. Call it once all commands have returned, and the client has their replies.
func (b *Batch) End() {
	b.share.Release()
	b.service.batches.Take(-b.reserved)
}
