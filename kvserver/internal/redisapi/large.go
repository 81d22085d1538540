package redisapi

import (
	"errors"

	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/store"
)

// In a batch, the reply to a command is derived from the values of its keys. This file runs the commands for which
// those are too many or too large.

// countsManyKeys reports whether a command only counts its keys, and has more than a batch can hold.
func (call *invocation) countsManyKeys() bool {
	return call.flags&flagCounts != 0 && len(call.args)-1 > kv.TxnReadsMax
}

// retryLarge runs the first waiting command, whose values exceed one reply of the store, and removes it. It returns
// false if there is no other way to run the command.
func (c *clientConn) retryLarge() bool {
	if c.calls[0].flags&(flagCounts|flagRead) == 0 {
		return false
	}
	c.runFirst()
	return true
}

// countInStore runs DEL, EXISTS or one of their aliases without reading any value.
func (c *clientConn) countInStore(call *invocation) {
	p, keys := &kv.Command{Op: kv.OpTxn, Wide: true, Count: true}, call.args[1:]
	if call.flags&flagWrite == 0 {
		p.Reads = keys
	} else {
		p.Writes = make([]kv.TxnWrite, len(keys))
		for i, key := range keys {
			p.Writes[i] = kv.TxnWrite{Op: kv.OpDelete, Key: key}
		}
	}
	if p.Check() != nil {
		c.out.Error(errPartLarge)
		return
	}
	ctx, cancel := c.context()
	defer cancel()
	switch r, err := c.execute(ctx, p); {
	case errors.Is(err, store.ErrNotWide) && !store.IsWide(p):
		c.transact([]invocation{*call}, watchSet{}, false)
	case err != nil:
		c.out.Error(errorReply(err))
	case r.Status != kv.StatusOK:
		c.out.Error(errorReply(store.ReplyError(r)))
	default:
		c.out.Int(int64(r.Count))
	}
}
