package kvload

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"github.com/seaworthy-raft/seaworthy/internal/choice"
	"github.com/seaworthy-raft/seaworthy/kv"
)

// Few users reach the limits of a store, and many bugs wait there. So one operation in edgeCasesOneIn is an edge case:
// a key that is hard to order, a number that overflows, an unbounded range, too many parts, or plain garbage. The model
// knows the right answer to each. All decisions about edge cases have their own streams.

// An edgeCase is a kind of unusual operation.
type edgeCase uint8

const (
	edgeKey     edgeCase = iota // the ordinary operation, with another key
	edgeScan                    // a scan of any range, with any limit
	edgePages                   // a paged scan that continues past the last page
	edgeRange                   // a deletion of any range
	edgeNumber                  // numbers at both ends of int64, and strings that only look like numbers
	edgeVersion                 // a version that the key does not have, or that no key has
	edgeTxn                     // any conditions, reads and writes, which may contradict each other
	edgeParts                   // the maximum number of parts in a transaction, or one more
	edgeInvalid                 // a command with a field that its kind does not allow
	edgeDamaged                 // bytes that may not decode
	edgeQuery                   // a command sent as a query
	edgeSession                 // unknown sessions, and stale serial numbers
	edgeBucket                  // a bucket that other clients delete
	edgeCount
)

const edgeCasesOneIn = 32

// edgeKeys are keys for which key order or the end of a prefix is easy to get wrong. The first ordinary key is a0.
var edgeKeys = [...]string{
	"a0\x00", "", "\x00", "a0\x00\x00", "a", "a\xff", "a0000000", "a00000000", "a00000001", "\xff", "\xff\xff",
	longKey[:kv.KeyBytesMax], longKey[:kv.KeyBytesMax-1], longKey[1 : kv.KeyBytesMax+1],
}

var longKey = string(bytes.Repeat([]byte{'a'}, kv.KeyBytesMax)) + "b"

// edgeNumbers are values to increment, some of which are not numbers.
var edgeNumbers = [...]string{
	"0", "9223372036854775807", "-9223372036854775808", "9223372036854775806", "9223372036854775808", "-9223372036854775809",
	"00000000000000000001", "000000000000000000001", "+7", "-0", "", " 1", "0x1", "1_0",
}

var edgeDeltas = [...]int64{0, 1, -1, 1<<63 - 1, -1 << 63}

var edgeLimits = [...]uint32{0, 1, 2, kv.ScanItemsMax, kv.ScanItemsMax + 1, 1<<32 - 1}

// edgeState is what a caller needs for its edge cases.
type edgeState struct {
	stream choice.Stream
	turn   edgeTurn

	page     kv.Command  // the scan for the next page
	pages    int         // pages still to be read
	answered uint64      // the last serial that was answered
	put      kv.TxnWrite // the last put of a number, which may still be in the store

	script script
	wide   bool // large commands may be sent now

	conditions [kv.TxnConditionsMax + 1]kv.Condition
	writes     [kv.TxnWritesMax + 1]kv.TxnWrite
	reads      [kv.TxnReadsMax + 1][]byte
}

// An edgeTurn says how the current edge case is sent.
type edgeTurn struct {
	edge    bool
	query   bool // as a query, whatever its kind
	bare    bool // without the client's session
	damaged bool
	refusal error // the result of Command.Check
	bucket  bucketTurn
}

// pick returns a value from 0 to n-1.
func (k *caller) pick(n int) int { return k.source.Choose(k.edge.stream, n) }

// someKeyIndex returns the position of one of the first ordinary keys, or of an edge key.
func (k *caller) someKeyIndex() int {
	i := k.pick(4 + len(edgeKeys))
	if i < 4 {
		return i % k.ordinary
	}
	return k.ordinary + i - 4
}

func (k *caller) someKey() []byte { return k.w.keys[k.someKeyIndex()] }

// maybeEdgeCase sometimes replaces the current command with an edge case.
func (k *caller) maybeEdgeCase() {
	o := &k.edge
	switch {
	case o.script.due(k):
		o.script.next(k)
	case o.pages > 0:
		o.pages--
		k.command, o.turn.bare = o.page, true
	case k.w.bucketTurns > 0:
		k.w.bucketTurns--
		k.bucket()
	case k.source.Chance(o.stream, 1, edgeCasesOneIn):
		k.makeEdgeCase(edgeCase(k.pick(int(edgeCount))))
	default:
		return
	}
	o.turn.edge = true
}

func (k *caller) makeEdgeCase(kind edgeCase) {
	c, o := &k.command, &k.edge
	switch kind {
	case edgeKey:
		k.key = k.someKeyIndex()
		c.Key = k.w.keys[k.key]
		if c.Op == kv.OpCompareAndSet {
			c.Version = k.versions[k.key]
		}
	case edgeScan:
		k.scan()
		c.Limit = edgeLimits[k.pick(len(edgeLimits))]
	case edgePages:
		k.scan()
		c.Limit = uint32(1 + 8*k.pick(8))
		o.page, o.pages = *c, 4
	case edgeRange:
		*c = kv.Command{Op: kv.OpDeleteRange, Key: k.someKey(), End: k.someKey(), Reverse: true} // ignored flag
		if k.pick(8) == 1 {
			c.End = nil
		}
	case edgeNumber:
		k.key = k.someKeyIndex()
		key, value := k.w.keys[k.key], []byte(edgeNumbers[k.pick(len(edgeNumbers))])
		o.writes[0] = kv.TxnWrite{Op: kv.OpPut, Key: key, Value: value}
		o.writes[1] = kv.TxnWrite{Op: kv.OpIncrement, Key: key, Delta: edgeDeltas[k.pick(len(edgeDeltas))]}
		*c = kv.Command{Op: kv.OpTxn, Writes: o.writes[:1+k.pick(2)]}
		if len(c.Writes) == 1 {
			o.put = o.writes[0]
		}
	case edgeVersion:
		k.key = k.someKeyIndex()
		*c = kv.Command{Op: kv.OpCompareAndSet, Key: k.w.keys[k.key], Value: k.uniqueValue(),
			Version: k.someVersion(k.key)}
	case edgeTxn:
		k.anyTransaction()
	case edgeParts:
		k.manyParts()
	case edgeInvalid:
		k.invalid()
	case edgeDamaged:
		o.turn.damaged, o.turn.bare = true, true
	case edgeQuery:
		o.turn.query = true
		if k.pick(2) == 1 {
			c.Session, c.Serial = 1, 1
		}
	case edgeSession:
		k.misuseSession()
	case edgeBucket:
		k.w.bucketTurns = 8
		k.bucket()
	}
}

// scan reads a range that may be empty, open-ended, or everything. Its reply may be long, so it is sent without a
// session, which would have to keep the reply.
func (k *caller) scan() {
	c := &k.command
	*c = kv.Command{Op: kv.OpScan, Key: k.someKey(), End: k.someKey(), Reverse: k.pick(2) == 1}
	switch k.pick(4) {
	case 1:
		c.Op, c.End = kv.OpScanPrefix, nil
	case 2:
		c.End = nil
	case 3:
		c.Key = nil
	}
	k.edge.turn.bare = true
}

// turnPage prepares the scan for the next page, unless this one found nothing.
func (k *caller) turnPage(r *kv.Reply) {
	c, o := &k.command, &k.edge
	if len(r.Items) == 0 {
		o.pages = 0
		return
	}
	o.page = *c
	if c.Op == kv.OpScanPrefix {
		o.page.Op, o.page.End = kv.OpScan, kv.PrefixEnd(c.Key)
	}
	last := r.Items[len(r.Items)-1].Key
	if c.Reverse {
		o.page.End = bytes.Clone(last)
		if len(last) == 0 {
			o.pages = 0 // no key precedes the empty key, and an empty End means no bound
		}
		return
	}
	o.page.Key = kv.NextKey(last)
	if o.page.Key == nil {
		o.pages = 0
	}
}

func (k *caller) someVersion(key int) uint64 {
	switch k.pick(4) {
	case 0:
		return k.versions[key]
	case 1:
		return 0
	case 2:
		return k.versions[key] + 1
	default:
		return 1<<64 - 2
	}
}

func (k *caller) someValue() []byte { return []byte(edgeNumbers[k.pick(len(edgeNumbers))]) }

// anyTransaction makes a transaction with up to two conditions, three reads and four writes of any kind. They use few
// keys, so that they interact.
func (k *caller) anyTransaction() {
	o := &k.edge
	keys := [...]int{k.someKeyIndex(), k.someKeyIndex(), k.someKeyIndex()}
	conditions, reads, writes := o.conditions[:k.pick(3)], o.reads[:k.pick(4)], o.writes[:k.pick(5)]
	for i := range conditions {
		at := keys[k.pick(len(keys))]
		one := kv.Condition{Kind: kv.ConditionVersion + kv.ConditionKind(k.pick(4)), Key: k.w.keys[at]}
		switch one.Kind {
		case kv.ConditionVersion:
			one.Version = k.someVersion(at)
		case kv.ConditionValue:
			one.Value = k.someValue()
			if o.put.Key != nil && k.pick(2) == 1 {
				one.Key, one.Value = o.put.Key, o.put.Value
			}
		}
		conditions[i] = one
	}
	for i := range reads {
		reads[i] = k.w.keys[keys[k.pick(len(keys))]]
	}
	for i := range writes {
		one := kv.TxnWrite{Op: [...]kv.Op{kv.OpPut, kv.OpDelete, kv.OpAppend, kv.OpIncrement}[k.pick(4)],
			Key: k.w.keys[keys[k.pick(len(keys))]]}
		switch one.Op {
		case kv.OpPut, kv.OpAppend:
			one.Value = k.someValue()
		case kv.OpIncrement:
			one.Delta = edgeDeltas[k.pick(len(edgeDeltas))]
		}
		writes[i] = one
	}
	k.command = kv.Command{Op: kv.OpTxn, Conditions: conditions, Reads: reads, Writes: writes}
}

func (k *caller) manyParts() {
	c, o, key := &k.command, &k.edge, []byte(edgeKeys[0]) // a short key, because it is repeated often
	*c = kv.Command{Op: kv.OpTxn}
	which, more := k.pick(3), k.pick(2)
	switch which {
	case 0:
		c.Reads = o.reads[:kv.TxnReadsMax+more]
		for i := range c.Reads {
			c.Reads[i] = []byte("nobody writes this")
		}
	case 1:
		c.Conditions = o.conditions[:kv.TxnConditionsMax+more]
		for i := range c.Conditions {
			c.Conditions[i] = kv.Condition{Kind: kv.ConditionAbsent, Key: key}
		}
		c.Conditions[kv.TxnConditionsMax-1].Kind = kv.ConditionExists
	case 2:
		c.Writes = o.writes[:kv.TxnWritesMax+more]
		for i := range c.Writes {
			c.Writes[i] = kv.TxnWrite{Op: kv.OpIncrement, Key: key, Delta: 1}
		}
	}
	o.turn.bare = more != 0
}

func (k *caller) invalid() {
	c, o := &k.command, &k.edge
	o.turn.bare = true
	switch k.pick(11) {
	case 0:
		c.Key = []byte(longKey)
	case 1:
		*c = kv.Command{Op: kv.OpScan, End: []byte(longKey)}
	case 2:
		c.Serial = 1
	case 3:
		c.Session = 1
	case 4:
		*c = kv.Command{Op: kv.OpCloseSession, Session: 1, Serial: 1}
	case 5:
		which := uint64(1 + k.pick(3)) // a session, a serial, or both
		*c = kv.Command{Op: kv.OpRegister, Session: which & 1, Serial: which >> 1}
	case 6:
		*c = kv.Command{Op: kv.Op(k.pick(2)) * (kv.OpPassTime + 1)}
	case 7:
		*c = kv.Command{Op: kv.OpCloseSession}
	case 8:
		o.conditions[0] = kv.Condition{Kind: kv.ConditionKind(k.pick(2)) * (kv.ConditionAbsent + 1)}
		*c = kv.Command{Op: kv.OpTxn, Conditions: o.conditions[:1]}
	case 9:
		o.writes[0] = kv.TxnWrite{Op: kv.OpPut, Key: k.w.keys[0]}
		o.writes[1] = kv.TxnWrite{Op: kv.OpCompareAndSet, Key: k.w.keys[0]}
		*c = kv.Command{Op: kv.OpTxn, Writes: o.writes[:2]}
	case 10:
		o.reads[0] = []byte(longKey)
		*c = kv.Command{Op: kv.OpTxn, Reads: o.reads[:1]}
	}
}

// damage corrupts an encoded command. The result may be another valid command, but never one with a session, which
// would use up another client's serial numbers.
func (k *caller) damage(b []byte) []byte {
	at := k.pick(min(len(b), choice.AlternativesMax))
	switch k.pick(6) {
	case 0:
		b = append(b, 0)
	case 1:
		b = b[:max(at, 1)]
	case 2:
		b[at] ^= 1 << k.pick(8)
	case 3: // a length that is not minimally encoded
		b = append(b[:3], 0x80, 0)
	case 4:
		b[2] |= 2 // set Reverse, whatever the command is
	case 5:
		b = binary.AppendUvarint(append(b[:1], byte(kv.OpScanPrefix), 0, 0), 1<<32-1+uint64(at))
	}
	if len(b) > 2 {
		b[2] &^= 1
	}
	return b
}

// misuseSession uses a session that never existed, or misuses the client's own.
func (k *caller) misuseSession() {
	c, o := &k.command, &k.edge
	o.turn.bare = true
	what := k.pick(4)
	switch {
	case what == 0 && k.wantsSession: // abandons the current session, which must then expire
		*c = kv.Command{Op: kv.OpRegister}
	case !k.w.sessionsExpire(): // such a scenario expects no session errors
	case what == 1:
		*c = kv.Command{Op: kv.OpCloseSession, Session: 1<<64 - 1}
	case what == 2 && o.answered > 1 && k.session != 0:
		*c = kv.Command{Op: kv.OpPut, Key: c.Key, Value: k.uniqueValue(), Session: k.session, Serial: o.answered - 1}
	default:
		*c = kv.Command{Op: kv.OpPut, Key: c.Key, Value: k.uniqueValue(), Session: 1<<64 - 1, Serial: 1}
	}
}

// checkEdgeReply checks the reply to an edge case, and panics if it is wrong in a way that the model cannot detect. The
// model does not know whether the command was sent as a query, and does not call Command.Check.
func (k *caller) checkEdgeReply(r *kv.Reply) {
	c, o := &k.command, &k.edge
	if !o.turn.edge || o.turn.damaged {
		return
	}
	refusal := o.turn.refusal
	grows := c.Op == kv.OpAppend || c.Op == kv.OpTxn // the result may be too large even if the command is not
	cautious := c.Op == kv.OpTxn && refusal == kv.ErrTooLarge && o.script.large()
	if bad := refusal == kv.ErrBadCommand; bad != (r.Status == kv.StatusBadCommand) ||
		(refusal == kv.ErrTooLarge && r.Status != kv.StatusTooLarge && !cautious) ||
		(refusal == nil && r.Status == kv.StatusTooLarge && !grows) {
		panic(fmt.Sprintf("sim: Command.Check says %v of %v, and the store answers %v", refusal, c.Op, r.Status))
	}
	if notRead := o.turn.query && refusal == nil &&
		(c.Session != 0 || !c.ReadOnly()); notRead != (r.Status == kv.StatusNotRead) {
		panic(fmt.Sprintf("sim: the store answers %v to %v", r.Status, c.Op))
	}
	if o.pages > 0 && r.Status == kv.StatusOK && (c.Op == kv.OpScan || c.Op == kv.OpScanPrefix) {
		k.turnPage(r)
	}
}
