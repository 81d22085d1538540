package redisapi

import (
	"bytes"
	"slices"
	"strings"

	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/service"
)

// redisTransactions are the transactions of Redis, which are queued and then carried out at once, and those of a database, whose
// commands are answered one by one, and take effect with COMMIT.
var redisTransactions = []redisCommand{
	{name: "multi", arity: 1, flags: redisNow, summary: "Begin to queue commands, for EXEC", do: (*redisConn).multi},
	{name: "exec", arity: 1, flags: redisNow, summary: "Carry out what is queued, as a whole", do: (*redisConn).exec},
	{name: "discard", arity: 1, flags: redisNow, summary: "Forget what is queued", do: (*redisConn).discard},
	{name: "watch", arity: -2, flags: redisNow, keys: allKeys, summary: "Have the next EXEC do nothing if one of these keys has changed", do: (*redisConn).watch},
	{name: "unwatch", arity: 1, summary: "Forget the keys of WATCH", do: (*redisConn).unwatch},
	{name: "begin", arity: 1, flags: redisAlone, summary: "Open a transaction, whose writes take effect with COMMIT", do: (*redisConn).beginDraft},
	{name: "commit", arity: 1, flags: redisAlone, summary: "Have the open transaction take effect, if no key that it has read was changed", do: (*redisConn).commitDraft},
	{name: "rollback", arity: 1, flags: redisAlone, summary: "Forget the open transaction", do: (*redisConn).rollbackDraft},
	{name: "autocommit", arity: 2, flags: redisAlone, summary: "With OFF, a transaction is always open; ON commits it", do: (*redisConn).autocommit},
}

// redisQueue is what MULTI has queued.
type redisQueue struct {
	calls []redisCall
	bytes int
	wrong bool // a command was refused
}

const (
	errInTransaction = "ERR Command not allowed inside a transaction"
	errConflict      = "CONFLICT a key that the transaction has read was changed meanwhile, and nothing was done; begin anew"
)

func (c *redisConn) multi(_ [][]byte) {
	switch {
	case c.queue != nil:
		c.out.Error("ERR MULTI calls can not be nested")
	case c.draft != nil:
		c.out.Error(errInTransaction)
	default:
		c.queue = &redisQueue{}
		c.out.Status("OK")
	}
}

// enqueue takes a command for EXEC.
func (c *redisConn) enqueue(call *redisCall) {
	q := c.queue
	if call.refused == "" {
		var size int
		call.args, size = clone(call.args)
		if q.bytes+size > kv.CommandBytesMax || !c.face.room.Take(size) {
			call.refused = "ERR the transaction is too large"
		} else {
			q.bytes += size
		}
	}
	if call.refused != "" {
		q.wrong = true
		c.out.Error(call.refused)
		return
	}
	q.calls = append(q.calls, *call)
	c.out.Status("QUEUED")
}

func (c *redisConn) exec(_ [][]byte) {
	q := c.queue
	if q == nil {
		c.out.Error("ERR EXEC without MULTI")
		return
	}
	watched := c.watched
	c.queue, c.watched = nil, watchSet{}
	defer c.face.room.Take(-q.bytes)
	switch {
	case q.wrong:
		c.out.Error("EXECABORT Transaction discarded because of previous errors.")
	case watched.failed:
		c.out.NullArray()
	case len(q.calls) == 0 && len(watched.conditions) == 0:
		c.out.Array(0)
	case !c.whole(q.calls, watched):
		c.transact(q.calls, watched, true)
	}
}

func (c *redisConn) discard(_ [][]byte) {
	if c.queue == nil {
		c.out.Error("ERR DISCARD without MULTI")
		return
	}
	c.forget()
	c.out.Status("OK")
}

// watchSet is what WATCH has asked of the next EXEC or COMMIT.
type watchSet struct {
	conditions []kv.Condition
	// failed is set if a WATCH was refused. A client that pipelines does not see that in time, so its transaction must
	// abort rather than run unguarded.
	failed bool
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
		if read.Kind != watched.Kind || read.Kind == kv.ConditionVersion && read.Version != watched.Version {
			return false
		}
		read.Version = min(read.Version, watched.Version)
	}
	return !w.failed
}

func (c *redisConn) watch(args [][]byte) {
	if c.queue != nil {
		c.out.Error("ERR WATCH inside MULTI is not allowed")
		return
	}
	w := &c.watched
	if len(w.conditions)+len(args)-1 > kv.TxnConditionsMax {
		w.failed = true
		c.out.Error(errPartLarge)
		return
	}
	ctx, cancel := c.context()
	defer cancel()
	items, revision, err := c.fetch(ctx, args[1:], new(int))
	if err != nil {
		w.failed = true
		c.out.Error(redisError(err))
		return
	}
	for i := range items {
		if it := &items[i]; !w.has(it.Key) {
			w.conditions = append(w.conditions, service.Unchanged(bytes.Clone(it.Key), it.Version, revision))
		}
	}
	c.out.Status("OK")
}

func (c *redisConn) unwatch(_ [][]byte) {
	c.watched = watchSet{}
	c.out.Status("OK")
}

func (c *redisConn) beginDraft(_ [][]byte) {
	if c.draft != nil && !c.manual {
		c.out.Error("ERR a transaction is open already")
		return
	}
	c.open()
	c.out.Status("OK")
}

// open opens a transaction, unless there is one.
func (c *redisConn) open() {
	if c.draft == nil {
		c.draft = c.newDraft(c.context, new(int))
	}
}

// shut forgets the open transaction. Without commits by themselves, another one begins.
func (c *redisConn) shut() {
	c.draft.Forget()
	c.watched = watchSet{}
	if c.draft = nil; c.manual {
		c.open()
	}
}

// runInDraft carries out a command in the open transaction.
func (c *redisConn) runInDraft(call *redisCall) {
	begin := len(c.out.Bytes)
	err := c.draft.Atomically(func() error {
		if err := c.draft.Prepare(call.keysOf()); err != nil {
			return err
		}
		err := call.applyTo(c.draft, &c.out)
		if err == nil && !c.owed.Fits(len(c.out.Bytes)-begin) {
			err = service.ErrReplies
		}
		return err
	})
	if err != nil {
		c.out.Bytes = c.out.Bytes[:begin]
		c.out.Error(redisError(err))
	}
}

func (c *redisConn) commitDraft(_ [][]byte) {
	if c.draft == nil {
		c.out.Error("ERR COMMIT without BEGIN")
		return
	}
	if text := c.commit(); text != "" {
		c.out.Error(text)
		return
	}
	c.out.Status("OK")
}

// commit ends the open transaction, and returns why it has had no effect.
func (c *redisConn) commit() string {
	p, err := c.draft.Commit()
	watched := c.watched
	c.shut()
	switch {
	case err != nil:
	case !watched.addTo(p):
		return errConflict
	case p.Check() != nil:
		return errPartLarge
	}
	if err == nil && len(p.Conditions)+len(p.Writes) > 0 {
		ctx, cancel := c.context()
		defer cancel()
		var r *kv.Reply
		if r, err = c.carryOut(ctx, p); err == nil && r.Status == kv.StatusConflict {
			return errConflict
		} else if err == nil && r.Status != kv.StatusOK {
			err = service.ReplyError(r)
		}
	}
	if err != nil {
		return redisError(err)
	}
	return ""
}

func (c *redisConn) rollbackDraft(_ [][]byte) {
	if c.draft == nil {
		c.out.Error("ERR ROLLBACK without BEGIN")
		return
	}
	c.shut()
	c.out.Status("OK")
}

func (c *redisConn) autocommit(args [][]byte) {
	text := ""
	switch strings.ToLower(string(args[1])) {
	case "off":
		c.manual = true
		c.open()
	case "on":
		if c.manual = false; c.draft != nil {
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
