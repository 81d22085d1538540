package redisapi

import (
	"bytes"
	"slices"
	"strings"

	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/store"
)

// transactionCommands implement two kinds of transaction. MULTI queues commands and EXEC runs them atomically, as in
// Redis. After BEGIN, as in SQL, each command is answered immediately, and the writes take effect at COMMIT.
var transactionCommands = []command{
	{name: "multi", arity: 1, flags: flagImmediate | flagState,
		summary: "Start queuing commands for EXEC", do: (*clientConn).multi},
	{name: "exec", arity: 1, flags: flagImmediate | flagState,
		summary: "Execute the queued commands atomically", do: (*clientConn).exec},
	{name: "discard", arity: 1, flags: flagImmediate | flagState,
		summary: "Discard the queued commands", do: (*clientConn).discard},
	{name: "watch", arity: -2, flags: flagImmediate | flagState, keys: allKeys,
		summary: "Abort the next EXEC if one of these keys changes", do: (*clientConn).watch},
	{name: "unwatch", arity: 1, flags: flagState, summary: "Stop watching all keys", do: (*clientConn).unwatch},
	{name: "begin", arity: 1, flags: flagNoMulti | flagState,
		summary: "Open a transaction, whose writes take effect with COMMIT", do: (*clientConn).beginTxn},
	{name: "commit", arity: 1, flags: flagNoMulti | flagState,
		summary: "Commit the open transaction, unless a key that it has read has changed", do: (*clientConn).commitTxn},
	{name: "rollback", arity: 1, flags: flagNoMulti | flagState,
		summary: "Discard the open transaction", do: (*clientConn).rollbackTxn},
	{name: "autocommit", arity: 2, flags: flagNoMulti | flagState,
		summary: "With OFF, a transaction is always open; ON commits it", do: (*clientConn).autocommit},
}

// multiQueue holds the commands queued after MULTI.
type multiQueue struct {
	calls   []invocation
	bytes   int  // of memory
	written int  // see writtenBy
	aborted bool // a command was refused
}

const (
	errInTransaction = "ERR Command not allowed inside a transaction"
	errWatchFailed   = "EXECABORT Transaction discarded because an earlier WATCH on this connection has failed" + nothingDone
	errConflict      = "CONFLICT a key that the transaction has read was changed meanwhile, and nothing was done; " +
		"retry the transaction"
)

// txnState is the state of a connection that decides which transaction a command belongs to, and what guards it.
type txnState struct {
	txn     *store.TxnBuffer
	manual  bool
	queuing bool
	watches int
}

func (c *clientConn) txnState() txnState {
	return txnState{txn: c.txn, manual: c.manual, queuing: c.queue != nil, watches: len(c.watched.conditions)}
}

// canRepeat reports whether commands that were sent in the state before would mean the same if they were sent again now.
func (c *clientConn) canRepeat(before txnState) bool {
	now := c.txnState()
	if !now.queuing { // MULTI and EXEC are resent together, and an EXEC by itself is an error
		before.queuing = false
	}
	return now == before
}

func (c *clientConn) multi(_ [][]byte) {
	switch {
	case c.queue != nil:
		c.out.Error("ERR MULTI calls can not be nested")
	case c.txn != nil:
		c.out.Error(errInTransaction)
	default:
		c.queue = &multiQueue{}
		c.out.Status("OK")
	}
}

// queueBytesMax bounds the memory of a queue, as clone counts it. It holds kv.WideTxnPartsMax commands like
// SET key value NX PX 1000, whose keys and values have 1 MiB.
const queueBytesMax = 8 << 20

// writtenBy returns the bytes of a command's first key and value, if it writes. That lets the queue refuse early most of
// what EXEC would refuse, without counting options.
func writtenBy(call *invocation) (size int) {
	if call.flags&flagWrite != 0 && call.flags&flagScript == 0 {
		for _, arg := range call.args[1:min(len(call.args), 3)] {
			size += len(arg)
		}
	}
	return size
}

// enqueue queues a command for EXEC.
func (c *clientConn) enqueue(call *invocation) {
	q := c.queue
	if call.refused == "" {
		var size int
		call.args, size = clone(call.args)
		q.written += writtenBy(call)
		if q.bytes+size > queueBytesMax || q.written > kv.CommandBytesMax || !c.server.budget.Take(size) {
			call.refused = "ERR the transaction is too large"
		} else {
			q.bytes += size
		}
	}
	if call.refused != "" {
		q.aborted = true
		c.out.Error(call.refused)
		return
	}
	q.calls = append(q.calls, *call)
	c.out.Status("QUEUED")
}

func (c *clientConn) exec(_ [][]byte) {
	q := c.queue
	if q == nil {
		c.out.Error("ERR EXEC without MULTI")
		return
	}
	watched := c.watched
	c.queue, c.watched = nil, watchSet{}
	defer c.server.budget.Take(-q.bytes)
	switch {
	case q.aborted:
		c.out.Error("EXECABORT Transaction discarded because of previous errors.")
	case watched.failed:
		c.out.Error(errWatchFailed)
	case watched.retried:
		c.out.NullArray()
	case c.guard.Refusal() != "":
		c.out.Error(c.guard.Refusal())
	case len(q.calls) == 0 && len(watched.conditions) == 0:
		c.out.Array(0)
	case len(watched.conditions) == 0 && c.execInLane(q.calls):
	case !c.execBlind(q.calls, watched):
		c.transact(q.calls, watched, true)
	}
}

func (c *clientConn) discard(_ [][]byte) {
	if c.queue == nil {
		c.out.Error("ERR DISCARD without MULTI")
		return
	}
	c.discardTxn()
	c.out.Status("OK")
}

// watchSet holds the conditions that WATCH places on the next EXEC or COMMIT.
type watchSet struct {
	conditions []kv.Condition
	// failed is set if a WATCH was refused. A client that pipelines does not see that in time, so its transaction must
	// abort rather than run unguarded.
	failed bool
	// retried replaces failed once a later WATCH succeeds, as when go-redis resends it. The transaction still aborts, but with
	// the null reply, after which a caller that watches keys tries again.
	retried bool
}

func (w *watchSet) has(key []byte) bool {
	return slices.ContainsFunc(w.conditions, func(c kv.Condition) bool { return bytes.Equal(c.Key, key) })
}

// addTo adds the conditions to a transaction, one for each key. It reports false if they cannot hold.
func (w *watchSet) addTo(p *kv.Command) bool {
	for _, watched := range w.conditions {
		i := slices.IndexFunc(p.Conditions, func(c kv.Condition) bool { return bytes.Equal(c.Key, watched.Key) })
		if i < 0 {
			p.Conditions = append(p.Conditions, watched)
			continue
		}
		read := &p.Conditions[i]
		if read.Kind != watched.Kind || (read.Kind == kv.ConditionVersion && read.Version != watched.Version) {
			return false
		}
		read.Version = min(read.Version, watched.Version)
	}
	return !w.failed && !w.retried
}

func (c *clientConn) watch(args [][]byte) {
	if c.queue != nil {
		c.out.Error("ERR WATCH inside MULTI is not allowed")
		return
	}
	w := &c.watched
	if len(w.conditions)+len(args)-1 > kv.TxnConditionsMax {
		w.failed = true
		c.out.Error("ERR too large: a client may watch 128 keys")
		return
	}
	if refusal := c.guard.Refusal(); refusal != "" {
		w.failed = true
		c.out.Error(refusal)
		return
	}
	ctx, cancel := c.context()
	defer cancel()
	items, revision, err := c.fetch(ctx, args[1:], new(int))
	if err != nil {
		w.failed = true
		c.out.Error(errorReply(err))
		return
	}
	for i := range items {
		if it := &items[i]; !w.has(it.Key) {
			w.conditions = append(w.conditions, store.Unchanged(bytes.Clone(it.Key), it.Version, revision))
		}
	}
	if w.failed {
		w.failed = false
		w.retried = true
	}
	c.out.Status("OK")
}

func (c *clientConn) unwatch(_ [][]byte) {
	c.watched = watchSet{}
	c.out.Status("OK")
}

func (c *clientConn) beginTxn(_ [][]byte) {
	if c.txn != nil && !c.manual {
		c.out.Error("ERR a transaction is open already")
		return
	}
	c.openTxn()
	c.out.Status("OK")
}

// openTxn opens a transaction, unless one is open.
func (c *clientConn) openTxn() {
	if c.txn == nil {
		c.txn = c.newTxn(c.context, new(int))
	}
}

// closeTxn discards the open transaction. With AUTOCOMMIT OFF it opens the next one.
func (c *clientConn) closeTxn() {
	c.txn.Discard()
	c.watched = watchSet{}
	c.txn = nil
	if c.manual {
		c.openTxn()
	}
}

// runInTxn executes a command in the open transaction.
func (c *clientConn) runInTxn(call *invocation) {
	ctx, cancel := c.context()
	defer cancel()
	begin := len(c.out.Bytes)
	err := c.txn.Atomically(func() error {
		if err := readAhead(c.txn, call.keysOf()); err != nil {
			return err
		}
		err := c.applyInTxn(ctx, c.txn, call)
		if err == nil && !c.share.Fits(len(c.out.Bytes)-begin) {
			err = node.ErrReplyBudget
		}
		return err
	})
	if err != nil {
		c.out.Bytes = c.out.Bytes[:begin]
		c.out.Error(errorReply(err))
	}
}

func (c *clientConn) commitTxn(_ [][]byte) {
	if c.txn == nil {
		c.out.Error("ERR COMMIT without BEGIN")
		return
	}
	if text := c.commit(); text != "" {
		c.out.Error(text)
		return
	}
	c.out.Status("OK")
}

// commit commits the open transaction. It returns the error reply, or "" on success.
func (c *clientConn) commit() string {
	p, err := c.txn.Commit()
	watched := c.watched
	c.closeTxn()
	switch {
	case err != nil:
	case c.guard.Refusal() != "":
		return c.guard.Refusal()
	case !watched.addTo(p):
		return errConflict
	default:
		p.Wide = store.IsWide(p)
		if store.Check(p) != nil {
			return errPartLarge
		}
	}
	if err == nil && len(p.Conditions)+len(p.Writes) > 0 {
		ctx, cancel := c.context()
		defer cancel()
		var r *kv.Reply
		if r, err = c.execute(ctx, p); err == nil && r.Status == kv.StatusConflict {
			return errConflict
		} else if err == nil && r.Status != kv.StatusOK {
			err = store.ReplyError(r)
		}
	}
	if err != nil {
		return errorReply(err)
	}
	return ""
}

func (c *clientConn) rollbackTxn(_ [][]byte) {
	if c.txn == nil {
		c.out.Error("ERR ROLLBACK without BEGIN")
		return
	}
	c.closeTxn()
	c.out.Status("OK")
}

func (c *clientConn) autocommit(args [][]byte) {
	text := ""
	switch strings.ToLower(string(args[1])) {
	case "off":
		c.manual = true
		c.openTxn()
	case "on":
		c.manual = false
		if c.txn != nil {
			text = c.commit()
		}
	default:
		text = "ERR AUTOCOMMIT is ON or OFF"
	}
	if text != "" {
		c.out.Error(text)
		return
	}
	c.out.Status("OK")
}
