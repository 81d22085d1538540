package httpapi

import (
	"cmp"
	"math/rand/v2"
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node/web"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/store"
)

// An interactive transaction is a service.TxnBuffer on the replica that opened it. It is optimistic: it commits
// atomically if no key that it has read has changed. It holds no locks, so an abandoned one blocks no other client.

const (
	txnPath = "/v1/txns/"
	// txnIdle is the idle timeout of a transaction. txnsMax bounds the open transactions of a replica, and txnBytesMax
	// their total memory.
	txnIdle     = time.Minute
	txnsMax     = 1024
	txnBytesMax = 64 << 20
	// txnIdleShort replaces txnIdle while either bound is reached, so that idle clients cannot keep others out.
	txnIdleShort = 5 * time.Second
)

// openTxns are the open transactions of this replica.
type openTxns struct {
	mu     sync.Mutex
	all    map[uint64]*openTxn
	budget node.Budget
}

type openTxn struct {
	used   time.Time
	buffer *store.TxnBuffer
}

// open opens a transaction, unless there are too many.
func (o *openTxns) open() (uint64, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.dropIdle(txnIdle)
	if len(o.all) >= txnsMax {
		o.dropIdle(txnIdleShort)
	}
	if len(o.all) >= txnsMax {
		return 0, node.Busy("there are " + strconv.Itoa(txnsMax) + " open transactions already")
	}
	if o.all == nil {
		o.all, o.budget.Max = map[uint64]*openTxn{}, txnBytesMax
	}
	id := rand.Uint64()>>11 | 1 // unguessable, and exact as a JavaScript number
	o.all[id] = &openTxn{used: time.Now(), buffer: store.NewTxnBuffer(&o.budget, nil)}
	return id, nil
}

// leaked reports whether budget is in use without an open transaction.
func (o *openTxns) leaked() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return len(o.all) == 0 && o.budget.Used() != 0
}

func (o *openTxns) dropIdle(limit time.Duration) {
	for id, t := range o.all {
		if time.Since(t.used) > limit {
			o.drop(id)
		}
	}
}

func (o *openTxns) drop(id uint64) {
	if t := o.all[id]; t != nil {
		t.buffer.Discard()
		delete(o.all, id)
	}
}

// with calls f for an open transaction, under the lock of all transactions.
func (o *openTxns) with(id uint64, f func(*store.TxnBuffer) error) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	t := o.all[id]
	if t == nil || time.Since(t.used) > txnIdle {
		o.drop(id)
		e := node.NewError("no_txn",
			"there is no such transaction here: it has finished, was idle for too long, or is open on another replica")
		e.Applied = "unknown" // it may have been committed
		return e
	}
	t.used = time.Now()
	if o.budget.Used() > txnBytesMax-kv.CommandBytesMax { // f may not fit
		o.dropIdle(txnIdleShort)
	}
	return f(t.buffer)
}

func (h *Handler) openTransaction(q *web.Request) error {
	id, err := h.txns.open()
	if err != nil {
		return err
	}
	web.WriteJSON(q.W, http.StatusOK, map[string]any{"txn": id, "idle_seconds": txnIdle.Seconds()})
	return nil
}

func txnID(q *web.Request) uint64 {
	pattern, text, _ := keyPattern(q.URL.Path)
	if pattern == "" {
		text = q.PathValue("txn")
	}
	id, _ := strconv.ParseUint(text, 10, 64) // no transaction has ID 0
	return id
}

// txnGet returns the transaction's own write, or else the value that it first read from the store.
func (h *Handler) txnGet(q *web.Request) error {
	id, name := txnID(q), key(q)
	var value []byte
	known, exists := false, false
	peek := func(tx *store.TxnBuffer) error {
		value, exists, known = tx.Peek(name)
		return nil
	}
	if err := h.txns.with(id, peek); err != nil {
		return err
	}
	if !known {
		c := &kv.Command{Op: kv.OpTxn, Reads: [][]byte{name}, Revision: true}
		if c.Check() != nil {
			return node.NewError("too_large", "a key may have 1 KiB")
		}
		r, err := h.service.Execute(q.Context(), c, store.ExecOptions{Share: &q.Share})
		if err != nil {
			return err
		}
		if err := h.txns.with(id, func(tx *store.TxnBuffer) error { return cmp.Or(tx.Load(r.Items, r.Version), peek(tx)) }); err != nil {
			return err
		}
	}
	if !exists {
		return node.NewError("not_found", "there is no such key")
	}
	web.WriteBytes(q.W, value)
	return nil
}

// txnPut buffers a write. Its time to live counts from the commit.
func (h *Handler) txnPut(q *web.Request) error {
	value, err1 := q.ReadBody(kv.CommandBytesMax)
	ttl, err2 := h.ttlParam(q)
	if err := cmp.Or(err1, err2); err != nil {
		return err
	}
	return h.txns.with(txnID(q), func(tx *store.TxnBuffer) error { return tx.PutFor(key(q), value, true, ttl) })
}

func (h *Handler) txnDelete(q *web.Request) error {
	return h.txns.with(txnID(q), func(tx *store.TxnBuffer) error { return tx.Put(key(q), nil, false) })
}

// commitTransaction commits a transaction. Unless the request is malformed, the transaction ends whatever the outcome.
func (h *Handler) commitTransaction(q *web.Request) error {
	id := txnID(q)
	var c *kv.Command
	err := h.txns.with(id, func(tx *store.TxnBuffer) (err error) {
		if c, err = tx.Commit(); err == nil {
			if err := store.SetSession(q, c); err != nil {
				return err
			}
		}
		h.txns.drop(id)
		return err
	})
	if err != nil {
		return err
	}
	// A client that has lost the answer rebuilds the transaction, whose conditions then name later revisions.
	c.Fingerprint = store.Fingerprint(kv.AppendCommand(nil, &kv.Command{Op: kv.OpTxn, Writes: c.Writes}))
	r, err := h.service.Commit(q.Context(), c, store.ExecOptions{Share: &q.Share})
	if err != nil {
		return err
	}
	if e := store.ReplyError(&r.Reply); e != nil {
		return e
	}
	writeTransaction(q.W, &r.Reply)
	return nil
}

// abortTransaction discards a transaction.
func (h *Handler) abortTransaction(q *web.Request) error {
	id := txnID(q)
	if err := h.txns.with(id, func(*store.TxnBuffer) error { h.txns.drop(id); return nil }); err != nil {
		return err
	}
	web.WriteJSON(q.W, http.StatusOK, struct{}{})
	return nil
}
