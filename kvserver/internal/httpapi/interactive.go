package httpapi

import (
	"cmp"
	"math/rand/v2"
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/service"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/web"
)

// A transaction that a client opens, to read and write one key after the other, is a draft on the replica that it was
// opened at. It takes effect as a whole, at the end, if no key that was read has changed since; and one that is forgotten costs
// nobody anything.

const (
	txnPath = "/v1/txns/"
	// txnIdle is how long a transaction stays open without a request, and txnsMax how many a replica has at once. Together they
	// may take txnBytesMax.
	txnIdle     = time.Minute
	txnsMax     = 1024
	txnBytesMax = 64 << 20
)

// openTxns are the transactions that are open here.
type openTxns struct {
	mu   sync.Mutex
	all  map[uint64]*openTxn
	room service.Budget // for all of them
}

// openTxn is one of them.
type openTxn struct {
	used  time.Time
	draft *service.Draft
}

// open makes a transaction, unless there are too many.
func (o *openTxns) open() (uint64, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for id, t := range o.all {
		if time.Since(t.used) > txnIdle {
			o.drop(id)
		}
	}
	if len(o.all) >= txnsMax {
		return 0, service.Busy("there are " + strconv.Itoa(txnsMax) + " open transactions already")
	}
	if o.all == nil {
		o.all, o.room.Max = map[uint64]*openTxn{}, txnBytesMax
	}
	id := rand.Uint64()>>11 | 1 // a number that JavaScript can hold, and nobody guesses
	o.all[id] = &openTxn{used: time.Now(), draft: service.NewDraft(&o.room, nil)}
	return id, nil
}

func (o *openTxns) drop(id uint64) {
	if t := o.all[id]; t != nil {
		t.draft.Forget()
		delete(o.all, id)
	}
}

// with calls f for an open transaction, while nobody else uses any.
func (o *openTxns) with(id uint64, f func(*service.Draft) error) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	t := o.all[id]
	if t == nil || time.Since(t.used) > txnIdle {
		o.drop(id)
		e := service.NewError("no_txn", "there is no such transaction here: it has ended, or was idle for a minute, or is open on another replica")
		e.Applied = "unknown" // it may have been committed
		return e
	}
	t.used = time.Now()
	return f(t.draft)
}

// openTransaction opens one.
func (h *Handler) openTransaction(q *web.Request) error {
	id, err := h.txns.open()
	if err != nil {
		return err
	}
	web.WriteJSON(q.W, http.StatusOK, map[string]any{"txn": id, "idle_seconds": txnIdle.Seconds()})
	return nil
}

func txnID(q *web.Request) uint64 {
	id, _ := strconv.ParseUint(q.PathValue("txn"), 10, 64) // there is none with number 0
	return id
}

// txnGet reads what the transaction has written, and otherwise what the store had when it first looked.
func (h *Handler) txnGet(q *web.Request) error {
	id, name := txnID(q), key(q)
	var value []byte
	known, there := false, false
	peek := func(d *service.Draft) error {
		value, there, known = d.Peek(name)
		return nil
	}
	if err := h.txns.with(id, peek); err != nil {
		return err
	}
	if !known {
		c := &kv.Command{Op: kv.OpTxn, Reads: [][]byte{name}, Revision: true}
		if c.Check() != nil {
			return service.NewError("too_large", "a key may have 1 KiB")
		}
		r, err := h.service.Execute(q.Context(), c, service.How{Share: &q.Share})
		if err != nil {
			return err
		}
		if err := h.txns.with(id, func(d *service.Draft) error { return cmp.Or(d.Learn(r.Items, r.Version), peek(d)) }); err != nil {
			return err
		}
	}
	if !there {
		return service.NewError("not_found", "there is no such key")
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
	return h.txns.with(txnID(q), func(d *service.Draft) error { return d.PutFor(key(q), value, true, ttl) })
}

func (h *Handler) txnDelete(q *web.Request) error {
	return h.txns.with(txnID(q), func(d *service.Draft) error { return d.Put(key(q), nil, false) })
}

// commitTransaction commits a transaction. Unless the request is malformed, the transaction ends whatever the outcome.
func (h *Handler) commitTransaction(q *web.Request) error {
	id := txnID(q)
	var c *kv.Command
	err := h.txns.with(id, func(d *service.Draft) (err error) {
		if c, err = d.Commit(); err == nil {
			if err := q.SetSession(c); err != nil {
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
	c.Fingerprint = service.Fingerprint(kv.AppendCommand(nil, &kv.Command{Op: kv.OpTxn, Writes: c.Writes}))
	r, err := h.service.Commit(q.Context(), c, service.How{Share: &q.Share})
	if err != nil {
		return err
	}
	if e := service.ReplyError(&r.Reply); e != nil {
		return e
	}
	writeTransaction(q.W, &r.Reply)
	return nil
}

// abortTransaction forgets a transaction.
func (h *Handler) abortTransaction(q *web.Request) error {
	id := txnID(q)
	if err := h.txns.with(id, func(*service.Draft) error { h.txns.drop(id); return nil }); err != nil {
		return err
	}
	web.WriteJSON(q.W, http.StatusOK, struct{}{})
	return nil
}
