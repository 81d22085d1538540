package kvload

import "github.com/seaworthy-raft/seaworthy/kv"

// Some bounds of the store are far away: a thousand keys, a value of half a megabyte, a reply of a
// whole one. To get there takes several operations and much work, so in a few runs one client has an
// errand: it goes there once, and clears up after itself. What it needs in the state of the store is
// small, or gone at the end of the command.

type scriptKind uint8

const (
	scriptNone     scriptKind = iota
	scriptManyKeys            // more keys than a scan returns
	scriptValue               // the longest value, and one byte more
	scriptReply               // the longest reply, and a few bytes more
	scriptQuery               // the longest query
)

// errandsOf are drawn from: seven runs in eight have none, because a run takes up to a fifth longer
// with one.
var scriptOdds = [32]scriptKind{28: scriptManyKeys, 29: scriptReply, 30: scriptQuery, 31: scriptValue}

type script struct {
	kind  scriptKind
	step  int
	after uint64 // the next step comes after so many operations
	text  []byte // as long as anything that is needed
}

func (e *script) due(k *caller) bool {
	return e.kind != scriptNone && k.operations > e.after && k.edge.wide
}

// large reports whether the command may be so close to kv.CommandBytesMax that Command.Check
// refuses it for nothing.
func (e *script) large() bool { return e.kind == scriptQuery }

const (
	manyKeysPrefix = "zzzzzzzz" // longer than what tells most keys apart
	manyKeysTxns   = kv.ScanItemsMax / kv.TxnWritesMax
	// crowdStays is for how many more operations the keys stay, so that replicas restart
	// from snapshots with them. No others have more than one block.
	manyKeysLifetime = 24
)

// next makes the command of the next step.
func (e *script) next(k *caller) {
	c, o, step, done := &k.command, &k.edge, e.step, false
	e.step++
	if e.text == nil && e.kind != scriptManyKeys {
		e.text = make([]byte, kv.ValueBytesMax+1)
	}
	*c = kv.Command{}
	switch e.kind {
	case scriptManyKeys:
		done = e.manyKeys(k, step)
	case scriptValue:
		key := []byte("y")
		o.writes[0] = kv.TxnWrite{Op: kv.OpPut, Key: key, Value: e.text[:kv.ValueBytesMax-1+step]}
		o.writes[1] = kv.TxnWrite{Op: kv.OpAppend, Key: key, Value: e.text[:1]}
		o.writes[2] = kv.TxnWrite{Op: kv.OpDelete, Key: key}
		*c = kv.Command{Op: kv.OpTxn, Writes: o.writes[:3]}
		o.turn.bare = true
		done = step == 2
	case scriptReply:
		done = e.reply(k, step)
	case scriptQuery:
		o.turn.query = true
		if step < 2 {
			*c = kv.Command{Op: kv.OpPut, Value: e.text[:kv.ValueBytesMax+step]}
			break
		}
		// Two values, and 18 bytes around them. One byte more, and the replica refuses it by itself.
		o.conditions[0] = kv.Condition{Kind: kv.ConditionValue, Key: []byte("y"), Value: e.text[:kv.ValueBytesMax]}
		o.conditions[1] = kv.Condition{Kind: kv.ConditionValue, Key: []byte("y"), Value: e.text[:kv.CommandBytesMax-kv.ValueBytesMax-18]}
		*c = kv.Command{Op: kv.OpTxn, Conditions: o.conditions[:2]}
		done = true
	}
	if done {
		e.after = ^uint64(0)
	}
}

// crowd makes as many keys as a scan returns, and then more.
func (e *script) manyKeys(k *caller, step int) (done bool) {
	c, o := &k.command, &k.edge
	switch step {
	default: // 0 to crowdTxns-1, and crowdTxns+1
		c.Op, c.Writes = kv.OpTxn, o.writes[:kv.TxnWritesMax]
		for i := range c.Writes {
			key := append([]byte(manyKeysPrefix), byte(step), byte(i))
			c.Writes[i] = kv.TxnWrite{Op: kv.OpPut, Key: key, Value: []byte("one of more than a thousand")}
		}
	case manyKeysTxns, manyKeysTxns + 2, manyKeysTxns + 3:
		*c = kv.Command{Op: kv.OpScanPrefix, Key: []byte(manyKeysPrefix), Reverse: step == manyKeysTxns+3}
		if c.Reverse {
			c.Limit = kv.ScanItemsMax + 1
			e.after = k.operations + manyKeysLifetime
		}
		o.turn.bare = true
	case manyKeysTxns + 4:
		*c = kv.Command{Op: kv.OpDeleteRange, Key: []byte(manyKeysPrefix), End: kv.PrefixEnd([]byte(manyKeysPrefix))}
		return true
	}
	return false
}

// reply reads one key so often that the reply is exactly as long as it may be.
func (e *script) reply(k *caller, step int) (done bool) {
	const (
		times = 127
		// A reply counts as 64 bytes, and each item as 24 more than its key and value.
		valueBytes = (kv.ReplyBytesMax-64)/times - 24 - 1
	)
	c, o, key := &k.command, &k.edge, []byte("y")
	switch step {
	case 0:
		*c = kv.Command{Op: kv.OpPut, Key: key, Value: e.text[:valueBytes]}
	case 1, 2:
		for i := range times {
			o.reads[i] = key
		}
		o.reads[times] = nil
		*c = kv.Command{Op: kv.OpTxn, Reads: o.reads[:times+step-1]}
		o.turn.query = true
	case 3:
		*c = kv.Command{Op: kv.OpDelete, Key: key}
		return true
	}
	return false
}
