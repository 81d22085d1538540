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

// Commands that arrive together become one transaction of the store: one entry of the log for a whole pipeline, and one request to the
// leader if it is elsewhere. The transaction takes effect at once, which nobody can tell from one command after the other, and
// reads what was there before it, from which the reply to each command follows.

// redisCallsMax is how many commands are carried out together.
const redisCallsMax = 128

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

// add adds a command, unless the transaction gets too large. If it would be too large by itself, it is refused.
func (m *merged) add(call *redisCall) bool {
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
	if part.Check() != nil {
		call.refused, size = errPartLarge, 0
		m.cut(before)
	}
	full := len(m.Reads) > kv.TxnReadsMax || len(m.Conditions) > kv.TxnConditionsMax || len(m.Writes) > kv.TxnWritesMax ||
		m.bytes+size > kv.CommandBytesMax-around
	if full && len(m.ends) > 0 {
		m.cut(before)
		return false
	}
	m.bytes += size
	m.ends = append(m.ends, m.at())
	return true
}

// around is more than the encoding needs for a key or a value, besides its bytes.
const around = 24

// sizeOf returns more than the encoding of a transaction takes.
func sizeOf(p *kv.Command) (size int) {
	for _, key := range p.Reads {
		size += around + len(key)
	}
	for i := range p.Conditions {
		size += around + len(p.Conditions[i].Key) + len(p.Conditions[i].Value)
	}
	for i := range p.Writes {
		size += around + len(p.Writes[i].Key) + len(p.Writes[i].Value)
	}
	return size
}

// runSome carries out commands that wait, as many as can be carried out together.
func (c *redisConn) runSome() {
	m := &c.merged
	m.cut(partEnds{})
	m.Command = kv.Command{Op: kv.OpTxn, Reads: m.Reads, Conditions: m.Conditions, Writes: m.Writes}
	m.ends, m.bytes = m.ends[:0], 0
	for i := range c.calls {
		call := &c.calls[i]
		before := m.at()
		if i > 0 && call.alone || !m.add(call) {
			break
		}
		// A condition is for its command only. And what is read before anything is written does not have to be in the log.
		if i > 0 && (len(m.Conditions) > 0 || before.writes == 0 && before.reads > 0 && len(m.Writes) > 0) {
			m.cut(before)
			m.ends = m.ends[:i]
			break
		}
		if call.alone || len(m.Conditions) > 0 {
			break
		}
	}
	n, began := len(m.ends), time.Now()
	r, err := &kv.Reply{Status: kv.StatusOK}, error(nil)
	if len(m.Reads)+len(m.Writes) > 0 {
		ctx, cancel := c.context()
		r, err = c.carryOut(ctx, &m.Command)
		cancel()
	}
	if err == nil && r.Status != kv.StatusOK && n > 1 {
		c.part(r)
		return
	}
	if err != nil {
		text := redisError(err)
		for i := range n {
			begin := len(c.out.Bytes)
			c.out.Error(orElse(c.calls[i].refused, text))
			c.calls[i].outcome = outcomeOf(c.out.Bytes[begin:])
		}
	} else {
		c.answer(c.calls[:n], m, r)
	}
	for i := range n {
		c.face.metrics.note(&c.calls[i], c.calls[i].outcome)
	}
	c.face.metrics.took(m.kind(), time.Since(began), n)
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

// part sees to it that commands which have failed together, and had no effect, are carried out in smaller parts.
func (c *redisConn) part(r *kv.Reply) {
	m := &c.merged
	if r.Status == kv.StatusReplyTooLarge {
		c.calls[len(m.ends)/2].alone = true
		return
	}
	for i := range m.ends {
		if int(r.Failed) < m.ends[i].writes {
			c.calls[i].alone = true
			return
		}
	}
	c.calls[0].alone = true
}

// answer replies to commands that have taken effect together.
func (c *redisConn) answer(calls []redisCall, m *merged, r *kv.Reply) {
	if len(calls) == 1 {
		begin := len(c.out.Bytes)
		calls[0].reply(&c.out, r)
		calls[0].outcome = outcomeOf(c.out.Bytes[begin:])
		return
	}
	var begin partEnds
	var d *service.Draft
	if len(m.Writes) > 0 && len(m.Reads) > 0 { // a command may read what one before it has written
		d = &service.Draft{}
		_ = d.Learn(r.Items, 0) // within bounds
	}
	for i := range calls {
		call, end := &calls[i], m.ends[i]
		one := kv.Reply{Status: kv.StatusOK}
		switch {
		case d != nil:
			part := kv.Command{Reads: m.Reads[begin.reads:end.reads], Writes: m.Writes[begin.writes:end.writes]}
			r, err := d.Apply(&part)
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

// reply answers a command that plan has begun.
func (call *redisCall) reply(out *resp.Reply, r *kv.Reply) {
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
		text = redisError(service.ReplyError(r))
	}
	out.Error(text)
}

// applyTo carries out a command on a draft.
func (call *redisCall) applyTo(d *service.Draft, out *resp.Reply) error {
	switch {
	case call.refused != "":
		out.Error(call.refused)
		return nil
	case call.change != nil:
		return call.change(d, call.args, out)
	}
	var m merged
	m.add(call)
	if call.refused != "" {
		out.Error(call.refused)
		call.refused = ""
		return nil
	}
	r, err := d.Apply(&m.Command)
	if err == nil {
		call.reply(out, r)
	}
	return err
}

// newDraft returns a draft for this client. Each read of the store gets its time limit from allowed, and is counted in parts.
func (c *redisConn) newDraft(allowed func() (context.Context, context.CancelFunc), parts *int) *service.Draft {
	return service.NewDraft(&c.face.room, func(keys [][]byte) ([]kv.Item, uint64, error) {
		ctx, cancel := allowed()
		defer cancel()
		return c.fetch(ctx, keys, parts)
	})
}

// fetch is a service.Fetch that reads in several parts if need be, and counts them.
func (c *redisConn) fetch(ctx context.Context, keys [][]byte, parts *int) ([]kv.Item, uint64, error) {
	*parts++
	p := &kv.Command{Op: kv.OpTxn, Reads: keys, Revision: true}
	if p.Check() != nil {
		return nil, 0, service.NewError("too_large", "a key may have 1 KiB")
	}
	r, err := c.carryOut(ctx, p)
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

// errWatched: a key that was watched has changed.
var errWatched = errors.New("kvserver: a watched key has changed")

// transact carries out commands as one transaction, and replies to each; as a list, if they were queued. If a key that they have read
// changes meanwhile, they are carried out again. Those to whom that happens go one after the other, so that each has its turn.
func (c *redisConn) transact(calls []redisCall, watched watchSet, queued bool) {
	ctx, cancel := c.context()
	defer cancel()
	begin, began := len(c.out.Bytes), time.Now()
	for again := false; ; again = true {
		done, err := c.attempt(ctx, calls, watched, queued)
		if err == nil && !done && !again {
			select {
			case <-ctx.Done():
			case c.face.turn <- struct{}{}:
				defer func() { <-c.face.turn }()
			}
		}
		if done && err == nil {
			return
		}
		c.out.Bytes = c.out.Bytes[:begin]
		if errors.Is(err, service.ErrReplies) {
			c.out.Bytes = bytes.Clone(c.out.Bytes) // the replies so far take no memory while this waits
			if err = c.owed.Wait(ctx, redisUnreadMax); err == nil {
				continue
			}
		}
		switch {
		case errors.Is(err, errWatched):
			c.out.NullArray()
		case err == nil && time.Since(began) > redisTime/2: // the rest is for an attempt that succeeds
			c.out.Error("BUSY others change the same keys all the time, and nothing was done")
		case err != nil:
			c.out.Error(redisError(err))
		default:
			continue
		}
		return
	}
}

// attempt is one of them. It reports false if a key has changed that was read.
func (c *redisConn) attempt(ctx context.Context, calls []redisCall, watched watchSet, queued bool) (done bool, err error) {
	fetched := 0
	d := c.newDraft(func() (context.Context, context.CancelFunc) { return ctx, func() {} }, &fetched)
	defer d.Forget()
	var keys [][]byte
	for _, one := range watched.conditions {
		keys = append(keys, one.Key)
	}
	for i := range calls {
		keys = append(keys, calls[i].keysOf()...)
	}
	if err := d.Prepare(keys); err != nil {
		return false, err
	}
	for _, one := range watched.conditions {
		if !d.Require(one) {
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
		} else if err := calls[i].applyTo(d, &c.out); err != nil {
			return false, err
		}
		switch size := len(c.out.Bytes) - begin; {
		case size > redisUnreadMax:
			return false, service.NewError("too_large", "the replies to one transaction would have more than 8 MiB")
		case !c.owed.Fits(size):
			return false, service.ErrReplies
		}
	}
	p, err := d.Commit()
	if err != nil || len(p.Writes) == 0 && fetched <= 1 && len(watched.conditions) == 0 { // all was read at once
		return true, err
	}
	r, err := c.carryOut(ctx, p)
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

// whole carries out queued commands without a look at the store before, if all of them can be: then nobody has to wait for others
// who change the same keys. It reports false if they cannot.
func (c *redisConn) whole(calls []redisCall, watched watchSet) bool {
	m := &merged{Command: kv.Command{Op: kv.OpTxn}}
	for i := range calls {
		if call := &calls[i]; call.plan == nil || call.refused != "" || !m.add(call) || call.refused != "" || len(m.Conditions) > 0 {
			call.refused = ""
			return false
		}
	}
	m.Conditions = watched.conditions
	if m.Check() != nil {
		return false
	}
	ctx, cancel := c.context()
	defer cancel()
	r, err := c.carryOut(ctx, &m.Command)
	switch {
	case err != nil:
		c.out.Error(redisError(err))
	case r.Status == kv.StatusConflict:
		c.out.NullArray()
	case r.Status == kv.StatusReplyTooLarge && c.owed.Wait(ctx, redisUnreadMax) != nil:
		c.out.Error(redisError(service.ErrReplies))
	case r.Status != kv.StatusOK:
		return false // one of them fails, and the others do not; or the replies are large, and there is room for them now
	default:
		c.out.Array(len(calls))
		c.answer(calls, m, r)
	}
	return true
}

// clone returns arguments that outlive the next command, and their size.
func clone(args [][]byte) (all [][]byte, size int) {
	for _, a := range args {
		all = append(all, bytes.Clone(a))
		size += len(a) + 64
	}
	return all, size
}
