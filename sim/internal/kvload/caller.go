package kvload

import (
	"strconv"

	"github.com/seaworthy-raft/seaworthy/internal/choice"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/sim/internal/plan"
	"github.com/seaworthy-raft/seaworthy/sim/workload"
)

// A caller generates the operations of one client.
type caller struct {
	w      *Workload
	c      *workload.Choices
	source *choice.Source // of c
	stream choice.Stream  // of c
	n      int

	wantsSession bool
	session      uint64
	serial       uint64
	operations   uint64

	command kv.Command
	reply   kv.Reply
	key     int // the position of the command's key
	// ordinary is the number of keys that are not edgeKeys.
	ordinary int
	edge     edgeState
	expiry   choice.Stream // see maybeExpire
	// versions holds the last version seen of each key, for compare-and-set.
	versions []uint64
	value    []byte
	conds    [2]kv.Condition
	writes   [3]kv.TxnWrite
	reads    [3][]byte
}

// Caller implements workload.Workload. It must be called for the clients in order.
func (w *Workload) Caller(n int, c *workload.Choices) workload.Caller {
	k := &caller{
		w:        w,
		c:        c,
		n:        n,
		versions: make([]uint64, len(w.keys)),
	}
	k.source, k.stream = (*plan.Chooser)(c).Stream()
	w.callers = append(w.callers, k)
	k.wantsSession = c.Chance(uint32(w.s.Sessions), 100)
	k.ordinary = len(w.keys) - len(edgeKeys)
	k.edge.stream = k.source.Stream("client/corner", uint64(n), 0)
	k.expiry = k.source.Stream("client/expiry", uint64(n), 0)
	if n == 0 && w.s.OperationsMax == 0 {
		k.edge.script.kind = scriptOdds[k.pick(len(scriptOdds))]
		k.edge.script.after = 16 + uint64(k.pick(64))
	}
	return k
}

// Next implements Caller.
func (k *caller) Next(dst []byte) workload.Operation {
	k.operations++
	k.command, k.edge.turn = kv.Command{}, edgeTurn{}
	if k.w.forced != nil {
		k.command, k.key = *k.w.forced, 0
		return workload.Operation{Bytes: kv.AppendCommand(dst, &k.command)}
	}
	if k.wantsSession && k.session == 0 {
		k.command.Op = kv.OpRegister
		return workload.Operation{Bytes: kv.AppendCommand(dst, &k.command)}
	}
	k.fill(plan.KVOperation(k.source.Pick(k.stream, k.w.odds)))
	k.maybeEdgeCase()
	k.maybeExpire()
	c := &k.command
	if k.edge.turn.query || (c.ReadOnly() && !k.c.Chance(uint32(k.w.s.ReadsInLog), 100)) {
		return workload.Operation{Bytes: k.encode(dst), Read: true}
	}
	inSession := k.session != 0 && !k.edge.turn.bare
	once := inSession && c.Op != kv.OpCloseSession
	if inSession {
		c.Session = k.session
		if once {
			k.serial++
			c.Serial = k.serial
		}
	}
	return workload.Operation{Bytes: k.encode(dst), Once: once}
}

func (k *caller) encode(dst []byte) []byte {
	t := &k.edge.turn
	if t.edge {
		t.refusal = k.command.Check()
	}
	b := kv.AppendCommand(dst, &k.command)
	if t.damaged {
		return append(dst, k.damage(b[len(dst):])...)
	}
	return b
}

// fill makes a command of the given kind.
func (k *caller) fill(kind plan.KVOperation) {
	c := &k.command
	k.key = k.c.Choose(k.ordinary)
	c.Key = k.w.keys[k.key]
	switch kind {
	case plan.KVPut:
		c.Op, c.Value = kv.OpPut, k.content()
	case plan.KVGet:
		c.Op = kv.OpGet
	case plan.KVIncrement:
		c.Op, c.Delta = kv.OpIncrement, k.delta()
	case plan.KVAppend:
		c.Op, c.Value = kv.OpAppend, k.uniqueValue()
	case plan.KVDelete:
		c.Op = kv.OpDelete
	case plan.KVCompareAndSet:
		c.Op, c.Value, c.Version = kv.OpCompareAndSet, k.content(), k.versions[k.key]
	case plan.KVPutIfAbsent:
		c.Op, c.Value = kv.OpPutIfAbsent, k.content()
	case plan.KVScan, plan.KVDeleteRange:
		c.Op = kv.OpScan
		if kind == plan.KVDeleteRange {
			c.Op = kv.OpDeleteRange
		}
		c.Key = k.w.keys[k.key]
		if end := k.w.keys[k.c.Choose(k.ordinary)]; string(end) > string(c.Key) {
			c.End = end
		} else {
			c.Key, c.End = end, c.Key
		}
		if c.Op == kv.OpScan {
			k.window()
		}
	case plan.KVScanPrefix:
		c.Op = kv.OpScanPrefix
		c.Key = c.Key[:1]
		k.window()
	case plan.KVTxn, plan.KVTxnRead:
		k.transaction(kind == plan.KVTxn)
	case plan.KVCloseSession:
		c.Op = kv.OpCloseSession
		if k.session == 0 {
			c.Op = kv.OpGet
			return
		}
		c.Key = nil
	}
}

// window sets the limit and the direction of a scan.
func (k *caller) window() {
	x := k.c.Choose(16)
	k.command.Limit = uint32(1 + x%8)
	k.command.Reverse = x >= 8
}

// transaction makes a transaction on two keys, usually with a condition.
func (k *caller) transaction(writes bool) {
	c := &k.command
	c.Op = kv.OpTxn
	other := k.c.Choose(k.ordinary)
	k.reads[0], k.reads[1] = k.w.keys[k.key], k.w.keys[other]
	c.Reads = k.reads[:2]
	c.Key = nil
	shape := k.c.Choose(8)
	if shape&1 != 0 {
		kind := kv.ConditionVersion
		if shape&2 != 0 {
			kind = kv.ConditionExists
		}
		k.conds[0] = kv.Condition{Kind: kind, Key: k.w.keys[k.key], Version: k.versions[k.key]}
		if kind != kv.ConditionVersion {
			k.conds[0].Version = 0
		}
		c.Conditions = k.conds[:1]
	}
	if !writes {
		return
	}
	k.writes[0] = kv.TxnWrite{Op: kv.OpPut, Key: k.w.keys[k.key], Value: k.content()}
	k.writes[1] = kv.TxnWrite{Op: kv.OpAppend, Key: k.w.keys[other], Value: k.writes[0].Value}
	if shape&4 != 0 {
		// If the value is not a number, this fails and undoes the previous write.
		k.writes[1] = kv.TxnWrite{Op: kv.OpIncrement, Key: k.w.keys[other], Delta: k.delta()}
	}
	c.Writes = k.writes[:2]
}

func (k *caller) delta() int64 { return int64(k.operations%100) + 1 }

// uniqueValue returns a short value that no other operation writes.
func (k *caller) uniqueValue() []byte {
	k.value = strconv.AppendInt(k.value[:0], int64(k.n), 10)
	k.value = append(k.value, '.')
	k.value = strconv.AppendUint(k.value, k.operations, 10)
	return append(k.value, ';')
}

// content returns a unique value or a number; one key in four mostly holds numbers. Most values are short, and a few
// have the maximum length.
func (k *caller) content() []byte {
	size := k.c.Choose(16)
	if k.key%4 == 0 && size < 12 {
		k.value = strconv.AppendUint(k.value[:0], k.operations, 10)
		return k.value
	}
	b := k.uniqueValue()
	n := k.w.s.ValueBytes >> (15 - size)
	for len(b) < n {
		b = append(b, byte('A'+len(b)%26))
	}
	k.value = b
	return b
}

// Done implements workload.Listener.
func (k *caller) Done(reply []byte) bool {
	if reply == nil {
		return false
	}
	if err := kv.DecodeReply(reply, &k.reply); err != nil {
		panic("sim: kv returned an invalid reply: " + err.Error())
	}
	r := &k.reply
	k.checkEdgeReply(r)
	switch {
	case r.Status.Unknown():
		if r.Status == kv.StatusSessionUnknown && k.command.Session == k.session {
			k.session, k.serial = 0, 0
		}
		return false
	case r.Session != 0:
		k.session, k.serial, k.edge.answered = r.Session, 0, 0
	case k.command.Op == kv.OpCloseSession && r.Status == kv.StatusOK:
		k.session, k.serial = 0, 0
	case r.Version != 0 && k.command.Op != kv.OpTxn:
		k.versions[k.key] = r.Version
	}
	if k.session != 0 && k.command.Session == k.session && !k.edge.turn.query {
		k.edge.answered = k.command.Serial
	}
	return true
}
