package kvload

import "github.com/seaworthy-raft/seaworthy/kv"

// Some limits of the store are far away: a thousand keys, a value of half a megabyte, a reply of a megabyte. Reaching
// one takes several operations and much work, so in a few runs one client follows a script that reaches a limit once
// and then cleans up. What a script leaves in the store is small, or gone by the end of the command.

type scriptKind uint8

const (
	scriptNone     scriptKind = iota
	scriptManyKeys            // more keys than a scan returns
	scriptValue               // the longest value, and one byte more
	scriptReply               // the longest reply, and a few bytes more
	scriptQuery               // the longest query
)

// scriptOdds is drawn from uniformly. Seven runs in eight have no script, because one makes a run up to a fifth slower.
var scriptOdds = [32]scriptKind{28: scriptManyKeys, 29: scriptReply, 30: scriptQuery, 31: scriptValue}

type script struct {
	kind  scriptKind
	step  int
	after uint64 // the next step is due after this many operations
	text  []byte // long enough for any value of the script
}

func (e *script) due(k *caller) bool {
	return e.kind != scriptNone && k.operations > e.after && k.edge.wide
}

// large reports whether the command may be so close to kv.CommandBytesMax that Command.Check refuses it although it
// fits.
func (e *script) large() bool { return e.kind == scriptQuery }

const (
	manyKeysPrefix = "zzzzzzzz" // longer than the prefix that distinguishes most keys
	manyKeysTxns   = kv.ScanItemsMax / kv.TxnWritesMax
	// manyKeysLifetime is the number of operations for which the keys stay, so that replicas restart from snapshots
	// that contain them. No other snapshots have more than one block.
	manyKeysLifetime = 24
)

// next makes the command for the next step.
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
		// Two values, and 18 bytes of framing. With one byte more, the replica itself would refuse the query.
		o.conditions[0] = kv.Condition{Kind: kv.ConditionValue, Key: []byte("y"), Value: e.text[:kv.ValueBytesMax]}
		o.conditions[1] = kv.Condition{Kind: kv.ConditionValue, Key: []byte("y"),
			Value: e.text[:kv.CommandBytesMax-kv.ValueBytesMax-18]}
		*c = kv.Command{Op: kv.OpTxn, Conditions: o.conditions[:2]}
		done = true
	}
	if done {
		e.after = ^uint64(0)
	}
}

// manyKeys creates as many keys as a scan returns, and then more.
func (e *script) manyKeys(k *caller, step int) (done bool) {
	c, o := &k.command, &k.edge
	switch step {
	default: // steps 0 to manyKeysTxns-1, and manyKeysTxns+1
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

// reply reads one key so often that the reply has exactly the maximum length.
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
