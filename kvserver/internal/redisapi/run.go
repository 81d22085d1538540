package redisapi

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/resp"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/service"
)

// Pipelined commands are batched into one transaction of the store. That costs one log entry, and one request to the
// leader if this replica is a follower. A client cannot tell the atomic batch from sequential execution. The
// transaction reads the values from before its writes, and the reply to each command is derived from those.

// batchCallsMax is the largest number of commands in a batch.
const batchCallsMax = 128

var (
	errValueNumber = "ERR value is not an integer or out of range"
	errSyntax      = "ERR syntax error"
	errTooLong     = "ERR string exceeds maximum allowed size (proto-max-bulk-len)"
	errPartLarge   = "ERR too large: a key may have 1 KiB, a value 512 KiB, and one command 128 keys and 1 MiB"
	errReplyLarge  = "ERR the reply would have more than 1 MiB; ask for less at once"
)

// merged is a transaction made of several commands.
type merged struct {
	kv.Command
	ends  []partEnds // where the parts of each command end
	bytes int
}

type partEnds struct{ reads, conditions, writes int }

func (m *merged) at() partEnds { return partEnds{len(m.Reads), len(m.Conditions), len(m.Writes)} }

func (m *merged) cut(to partEnds) {
	m.Reads, m.Conditions, m.Writes = m.Reads[:to.reads], m.Conditions[:to.conditions], m.Writes[:to.writes]
}

// add adds a command, and returns false if the transaction would get too large. A command that is too large by itself
// is marked as refused.
func (m *merged) add(call *invocation) bool {
	before := m.at()
	if call.refused == "" && call.plan != nil {
		call.refused = call.plan(&m.Command, call.args)
	}
	if call.refused != "" {
		m.cut(before)
	}
	part := kv.Command{Op: kv.OpTxn, Reads: m.Reads[before.reads:], Conditions: m.Conditions[before.conditions:],
		Writes: m.Writes[before.writes:]}
	size := sizeOf(&part)
	if service.Check(&part) != nil {
		call.refused, size = errPartLarge, 0
		m.cut(before)
	}
	full := len(m.Reads) > kv.TxnReadsMax || len(m.Conditions) > kv.TxnConditionsMax || len(m.Writes) > kv.TxnWritesMax ||
		m.bytes+size > kv.CommandBytesMax-encodingOverhead
	if full && len(m.ends) > 0 {
		m.cut(before)
		return false
	}
	m.bytes += size
	m.ends = append(m.ends, m.at())
	return true
}

// encodingOverhead is an upper bound on the bytes that the encoding adds to a key or a value.
const encodingOverhead = 24

// sizeOf returns an upper bound on the encoded size of a transaction.
func sizeOf(p *kv.Command) (size int) {
	for _, key := range p.Reads {
		size += encodingOverhead + len(key)
	}
	for i := range p.Conditions {
		size += encodingOverhead + len(p.Conditions[i].Key) + len(p.Conditions[i].Value)
	}
	for i := range p.Writes {
		size += encodingOverhead + len(p.Writes[i].Key) + len(p.Writes[i].Value)
	}
	return size
}

// runBatch executes as many of the waiting commands as fit into one transaction.
func (c *clientConn) runBatch() {
	m := &c.merged
	m.cut(partEnds{})
	m.Command = kv.Command{Op: kv.OpTxn, Reads: m.Reads, Conditions: m.Conditions, Writes: m.Writes}
	m.ends, m.bytes = m.ends[:0], 0
	for i := range c.calls {
		call := &c.calls[i]
		before := m.at()
		if i > 0 && call.startsBatch || !m.add(call) {
			break
		}
		// A condition must affect only its own command. Reads that precede all writes need not go through the log.
		if i > 0 && (len(m.Conditions) > 0 || before.writes == 0 && before.reads > 0 && len(m.Writes) > 0) {
			m.cut(before)
			m.ends = m.ends[:i]
			break
		}
		if call.startsBatch || len(m.Conditions) > 0 {
			break
		}
	}
	n, began := len(m.ends), time.Now()
	r, err := &kv.Reply{Status: kv.StatusOK}, error(nil)
	if len(m.Reads)+len(m.Writes) > 0 {
		ctx, cancel := c.context()
		r, err = c.execute(ctx, &m.Command)
		cancel()
	}
	if err == nil && r.Status != kv.StatusOK && n > 1 {
		c.splitBatch(r)
		return
	}
	if err != nil {
		text := errorReply(err)
		for i := range n {
			begin := len(c.out.Bytes)
			c.out.Error(orElse(c.calls[i].refused, text))
			c.calls[i].outcome = outcomeOf(c.out.Bytes[begin:])
		}
	} else {
		c.answer(c.calls[:n], m, r)
	}
	for i := range n {
		c.server.metrics.note(&c.calls[i], c.calls[i].outcome)
	}
	c.server.metrics.took(m.kind(), time.Since(began), n)
	rest := copy(c.calls, c.calls[n:])
	clear(c.calls[rest:])
	c.calls = c.calls[:rest]
}

func orElse(text, other string) string {
	if text != "" {
		return text
	}
	return other
}

// splitBatch marks where to split a batch that has failed without effect, so that it is retried in smaller parts.
func (c *clientConn) splitBatch(r *kv.Reply) {
	m := &c.merged
	if r.Status == kv.StatusReplyTooLarge {
		c.calls[len(m.ends)/2].startsBatch = true
		return
	}
	for i := range m.ends {
		if int(r.Failed) < m.ends[i].writes {
			c.calls[i].startsBatch = true
			return
		}
	}
	c.calls[0].startsBatch = true
}

// answer replies to the commands of a batch that has been executed.
func (c *clientConn) answer(calls []invocation, m *merged, r *kv.Reply) {
	if len(calls) == 1 {
		begin := len(c.out.Bytes)
		calls[0].reply(&c.out, r)
		calls[0].outcome = outcomeOf(c.out.Bytes[begin:])
		return
	}
	var begin partEnds
	var tx *service.TxnBuffer
	if len(m.Writes) > 0 && len(m.Reads) > 0 { // a command may read what an earlier one has written
		tx = &service.TxnBuffer{}
		_ = tx.Load(r.Items, 0) // within bounds
	}
	for i := range calls {
		call, end := &calls[i], m.ends[i]
		one := kv.Reply{Status: kv.StatusOK}
		switch {
		case tx != nil:
			part := kv.Command{Reads: m.Reads[begin.reads:end.reads], Writes: m.Writes[begin.writes:end.writes]}
			r, err := tx.Apply(&part)
			if err != nil {
				panic(fmt.Sprintf("kvserver: %q has taken effect, and cannot be repeated: %v", call.args[0], err))
			}
			one = *r
		case len(r.Items) > 0:
			one.Items = r.Items[begin.reads:end.reads]
		}
		at := len(c.out.Bytes)
		call.reply(&c.out, &one)
		call.outcome = outcomeOf(c.out.Bytes[at:])
		begin = end
	}
}

// reply writes the reply to a planned command.
func (call *invocation) reply(out *resp.Reply, r *kv.Reply) {
	text := call.refused
	switch {
	case text != "":
	case r.Status == kv.StatusOK || r.Status == kv.StatusConflict:
		call.answer(out, call.args, r)
		return
	case r.Status == kv.StatusNotNumber:
		text = errValueNumber
	case r.Status == kv.StatusOverflow:
		text = "ERR increment or decrement would overflow"
	case r.Status == kv.StatusTooLarge:
		text = errTooLong
	case r.Status == kv.StatusReplyTooLarge:
		text = errReplyLarge
	default:
		text = errorReply(service.ReplyError(r))
	}
	out.Error(text)
}

// applyTo executes a command on a transaction buffer.
func (call *invocation) applyTo(tx *service.TxnBuffer, out *resp.Reply) error {
	switch {
	case call.refused != "":
		out.Error(call.refused)
		return nil
	case call.change != nil:
		return call.change(tx, call.args, out)
	}
	var m merged
	m.add(call)
	if call.refused != "" {
		out.Error(call.refused)
		call.refused = ""
		return nil
	}
	r, err := tx.Apply(&m.Command)
	if err == nil {
		call.reply(out, r)
	}
	return err
}

// newTxn returns a transaction buffer for this client. Each read of the store gets its context from allowed, and is
// counted in parts.
func (c *clientConn) newTxn(allowed func() (context.Context, context.CancelFunc), parts *int) *service.TxnBuffer {
	return service.NewTxnBuffer(&c.server.budget, func(keys [][]byte) ([]kv.Item, uint64, error) {
		ctx, cancel := allowed()
		defer cancel()
		return c.fetch(ctx, keys, parts)
	})
}

// fetch implements service.Fetch. It splits the read if the reply is too large, and counts the reads in parts.
func (c *clientConn) fetch(ctx context.Context, keys [][]byte, parts *int) ([]kv.Item, uint64, error) {
	*parts++
	p := &kv.Command{Op: kv.OpTxn, Reads: keys, Revision: true}
	if p.Check() != nil {
		return nil, 0, service.NewError("too_large", "a key may have 1 KiB")
	}
	r, err := c.execute(ctx, p)
	if err != nil {
		return nil, 0, err
	}
	if r.Status == kv.StatusReplyTooLarge && len(keys) > 1 {
		half := len(keys) / 2
		a, revision, err := c.fetch(ctx, keys[:half], parts)
		if err != nil {
			return nil, 0, err
		}
		b, _, err := c.fetch(ctx, keys[half:], parts)
		return append(a, b...), revision, err
	}
	if e := service.ReplyError(r); e != nil {
		return nil, 0, e
	}
	return r.Items, r.Version, nil
}

// errWatched aborts a transaction whose watched key has changed.
var errWatched = errors.New("kvserver: a watched key has changed")

// transact executes commands as one optimistic transaction, and replies to each; in an array if they were queued. After
// a conflict it retries. Retries run one at a time, so that no client starves.
func (c *clientConn) transact(calls []invocation, watched watchSet, queued bool) {
	ctx, cancel := c.context()
	defer cancel()
	begin, began := len(c.out.Bytes), time.Now()
	for again := false; ; again = true {
		done, err := c.attempt(ctx, calls, watched, queued)
		if err == nil && !done && !again {
			select {
			case <-ctx.Done():
			case c.server.retrying <- struct{}{}:
				defer func() { <-c.server.retrying }()
			}
		}
		if done && err == nil {
			return
		}
		c.out.Bytes = c.out.Bytes[:begin]
		if errors.Is(err, service.ErrReplyBudget) {
			c.out.Bytes = bytes.Clone(c.out.Bytes) // free the partial replies while waiting
			if err = c.share.Wait(ctx, unreadBytesMax); err == nil {
				continue
			}
		}
		switch {
		case errors.Is(err, errWatched):
			c.out.NullArray()
		case err == nil && time.Since(began) > c.server.timeout/2: // leave enough time for an attempt that succeeds
			c.out.Error("BUSY other clients keep changing the same keys, and nothing was done")
		case err != nil:
			c.out.Error(errorReply(err))
		default:
			continue
		}
		return
	}
}

// attempt tries the transaction once. It returns false if a key that it has read has changed.
func (c *clientConn) attempt(ctx context.Context, calls []invocation, watched watchSet, queued bool) (done bool, err error) {
	fetched := 0
	tx := c.newTxn(func() (context.Context, context.CancelFunc) { return ctx, func() {} }, &fetched)
	defer tx.Discard()
	var keys [][]byte
	for _, one := range watched.conditions {
		keys = append(keys, one.Key)
	}
	for i := range calls {
		keys = append(keys, calls[i].keysOf()...)
	}
	if err := tx.Prepare(keys); err != nil {
		return false, err
	}
	for _, one := range watched.conditions {
		if !tx.Require(one) {
			return false, errWatched
		}
	}
	if queued {
		c.out.Array(len(calls))
	}
	begin := len(c.out.Bytes)
	for i := range calls {
		if calls[i].do != nil && calls[i].refused == "" {
			calls[i].do(c, calls[i].args)
		} else if err := calls[i].applyTo(tx, &c.out); err != nil {
			return false, err
		}
		switch size := len(c.out.Bytes) - begin; {
		case size > unreadBytesMax:
			return false, service.NewError("too_large", "the replies to one transaction would have more than 8 MiB")
		case !c.share.Fits(size):
			return false, service.ErrReplyBudget
		}
	}
	p, err := tx.Commit()
	if err != nil || len(p.Writes) == 0 && fetched <= 1 && len(watched.conditions) == 0 { // a single read is already atomic
		return true, err
	}
	r, err := c.execute(ctx, p)
	if err != nil || r.Status == kv.StatusOK {
		return true, err
	}
	if r.Status != kv.StatusConflict {
		return false, service.ReplyError(r)
	}
	if watched.has(p.Conditions[r.Failed].Key) {
		return false, errWatched
	}
	return false, nil
}

// execBlind executes queued commands without reading the store first, so that they cannot conflict with other clients.
// It returns false, without any effect, if the commands do not allow that.
func (c *clientConn) execBlind(calls []invocation, watched watchSet) bool {
	m := &merged{Command: kv.Command{Op: kv.OpTxn}}
	for i := range calls {
		if call := &calls[i]; call.plan == nil || call.refused != "" || !m.add(call) || call.refused != "" || len(m.Conditions) > 0 {
			call.refused = ""
			return false
		}
	}
	m.Conditions = watched.conditions
	if service.Check(&m.Command) != nil {
		return false
	}
	ctx, cancel := c.context()
	defer cancel()
	r, err := c.execute(ctx, &m.Command)
	switch {
	case err != nil:
		c.out.Error(errorReply(err))
	case r.Status == kv.StatusConflict:
		c.out.NullArray()
	case r.Status == kv.StatusReplyTooLarge && c.share.Wait(ctx, unreadBytesMax) != nil:
		c.out.Error(errorReply(service.ErrReplyBudget))
	case r.Status != kv.StatusOK:
		return false // one command fails but the others must not, or the replies are large and memory is now reserved
	default:
		c.out.Array(len(calls))
		c.answer(calls, m, r)
	}
	return true
}

// clone copies arguments out of the read buffer, and returns their size.
func clone(args [][]byte) (all [][]byte, size int) {
	for _, a := range args {
		all = append(all, bytes.Clone(a))
		size += len(a) + 64
	}
	return all, size
}
