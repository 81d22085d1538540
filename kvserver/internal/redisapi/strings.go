package redisapi

import (
	"bytes"
	"math/big"
	"strconv"
	"strings"

	"github.com/seaworthy-raft/seaworthy/internal/servicekit/resp"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/store"
)

// stringCommands read and write values.
var stringCommands = []command{
	{name: "get", arity: 2, flags: flagRead, keys: oneKey,
		summary: "Return the value of a key", plan: planGet, answer: answerGet},
	{name: "set", arity: -3, flags: flagWrite, keys: oneKey,
		summary: "Set a key; NX: only if it does not exist; XX: only if it exists; IFEQ: only if it has a value; " +
			"GET: return the old value",
		plan: planSet, answer: answerSet, change: setIf, needsChange: setNeedsChange},
	{name: "setnx", arity: 3, flags: flagWrite, keys: oneKey,
		summary: "Set a key if it does not exist", plan: planSetNX, answer: answerNX},
	{name: "getset", arity: 3, flags: flagWrite, keys: oneKey,
		summary: "Set a key, and return the old value", plan: planGetSet, answer: answerGet},
	{name: "getdel", arity: 2, flags: flagWrite, keys: oneKey,
		summary: "Delete a key, and return its value", plan: planGetDel, answer: answerGet},
	{name: "mget", arity: -2, flags: flagRead, keys: allKeys,
		summary: "Return the values of several keys", plan: planReads, answer: answerMGet},
	{name: "mset", arity: -3, flags: flagWrite, keys: keyPairs,
		summary: "Set several keys", plan: planMSet, answer: answerOK},
	{name: "msetnx", arity: -3, flags: flagWrite, keys: keyPairs,
		summary: "Set several keys, if none of them exists", plan: planMSetNX, answer: answerNX},
	{name: "incr", arity: 2, flags: flagWrite, keys: oneKey,
		summary: "Add one to an integer", plan: planIncrement, answer: answerIncrement},
	{name: "decr", arity: 2, flags: flagWrite, keys: oneKey,
		summary: "Subtract one from an integer", plan: planIncrement, answer: answerIncrement},
	{name: "incrby", arity: 3, flags: flagWrite, keys: oneKey,
		summary: "Add to an integer", plan: planIncrement, answer: answerIncrement},
	{name: "decrby", arity: 3, flags: flagWrite, keys: oneKey,
		summary: "Subtract from an integer", plan: planIncrement, answer: answerIncrement},
	{name: "incrbyfloat", arity: 3, flags: flagWrite, keys: oneKey,
		summary: "Add to a floating-point number", change: incrementFloat},
	{name: "append", arity: 3, flags: flagWrite, keys: oneKey,
		summary: "Append to a value", plan: planAppend, answer: answerAppend},
	{name: "strlen", arity: 2, flags: flagRead, keys: oneKey,
		summary: "Return the length of a value", plan: planGet, answer: answerLength},
	{name: "getrange", arity: 4, flags: flagRead, keys: oneKey,
		summary: "Return a substring of a value", plan: planGetRange, answer: answerRange},
	{name: "substr", arity: 4, flags: flagRead, keys: oneKey,
		summary: "Alias of GETRANGE", plan: planGetRange, answer: answerRange},
	{name: "setrange", arity: 4, flags: flagWrite, keys: oneKey,
		summary: "Overwrite part of a value", change: setRange},
}

func planGet(p *kv.Command, args [][]byte) string {
	p.Reads = append(p.Reads, args[1])
	return ""
}

func planReads(p *kv.Command, args [][]byte) string {
	p.Reads = append(p.Reads, args[1:]...)
	return ""
}

func answerGet(out *resp.Reply, _ [][]byte, r *kv.Reply) { answerItem(out, &r.Items[0]) }

func answerItem(out *resp.Reply, it *kv.Item) {
	if it.Version == 0 {
		out.Null()
		return
	}
	out.Bulk(it.Value)
}

func answerMGet(out *resp.Reply, _ [][]byte, r *kv.Reply) {
	out.Array(len(r.Items))
	for i := range r.Items {
		answerItem(out, &r.Items[i])
	}
}

func answerOK(out *resp.Reply, _ [][]byte, _ *kv.Reply) { out.Status("OK") }

// setOptions are the options of SET.
type setOptions struct {
	absent, exists, get, keepTTL bool
	life                         lifetime
	compare                      comparison // zero: none
	operand                      []byte
}

func parseSet(args [][]byte) (o setOptions, refused string) {
	for i := 0; i < len(args); i++ {
		var short [24]byte
		switch name := string(lower(args[i], &short)); name {
		case "nx":
			o.absent = true
		case "xx":
			o.exists = true
		case "get":
			o.get = true
		case "keepttl":
			o.keepTTL = true
		case "ex", "px", "exat", "pxat":
			unit := timeUnits[name]
			i++
			if i == len(args) || (o.life.number != nil && (o.life.seconds != unit.seconds || o.life.absolute != unit.absolute)) {
				return o, errSyntax
			}
			o.life, o.life.number = unit, args[i]
		default:
			compare := comparisonOf(args[i])
			i++
			if compare == 0 || i == len(args) || (o.compare != 0 && o.compare != compare) {
				return o, errSyntax
			}
			o.compare, o.operand = compare, args[i]
		}
	}
	if (o.absent && o.exists) || (o.compare != 0 && (o.absent || o.exists)) || (o.keepTTL && o.life.number != nil) {
		return o, errSyntax
	}
	return o, ""
}

func planSet(p *kv.Command, args [][]byte) string {
	key := args[1]
	write, ends := kv.TxnWrite{Op: kv.OpPut, Key: key, Value: args[2]}, false
	if len(args) > 3 {
		o, refused := parseSet(args[3:])
		switch {
		case refused != "":
			return refused
		case o.absent:
			p.Conditions = append(p.Conditions, kv.Condition{Kind: kv.ConditionAbsent, Key: key})
		case o.exists:
			p.Conditions = append(p.Conditions, kv.Condition{Kind: kv.ConditionExists, Key: key})
		case o.compare == ifEqual:
			p.Conditions = append(p.Conditions, kv.Condition{Kind: kv.ConditionValue, Key: key, Value: o.operand})
		}
		if o.get || o.keepTTL {
			p.Reads = append(p.Reads, key)
		}
		if o.keepTTL {
			write.TTL = kv.KeepTTL
		}
		if o.life.number != nil {
			e, refused := o.life.parse("set", true)
			if refused != "" {
				return refused
			}
			write.TTL, ends = e.ttl, e.ttl == 0
		}
	}
	p.Writes = append(p.Writes, write)
	if ends {
		p.Writes = append(p.Writes, kv.TxnWrite{Op: kv.OpDelete, Key: key})
	}
	return ""
}

func answerSet(out *resp.Reply, args [][]byte, r *kv.Reply) {
	o, _ := parseSet(args[3:])
	switch failed := r.Status == kv.StatusConflict; {
	case o.get && failed:
		answerItem(out, &kv.Item{Value: r.Value, Version: r.Version})
	case o.get:
		answerItem(out, &r.Items[0])
	case failed:
		out.Null()
	default:
		out.Status("OK")
	}
}

func planSetNX(p *kv.Command, args [][]byte) string {
	p.Conditions = append(p.Conditions, kv.Condition{Kind: kv.ConditionAbsent, Key: args[1]})
	p.Writes = append(p.Writes, kv.TxnWrite{Op: kv.OpPut, Key: args[1], Value: args[2]})
	return ""
}

func answerNX(out *resp.Reply, _ [][]byte, r *kv.Reply) {
	if r.Status == kv.StatusConflict {
		out.Int(0)
		return
	}
	out.Int(1)
}

func planGetSet(p *kv.Command, args [][]byte) string {
	p.Reads = append(p.Reads, args[1])
	p.Writes = append(p.Writes, kv.TxnWrite{Op: kv.OpPut, Key: args[1], Value: args[2]})
	return ""
}

func planGetDel(p *kv.Command, args [][]byte) string {
	p.Reads = append(p.Reads, args[1])
	p.Writes = append(p.Writes, kv.TxnWrite{Op: kv.OpDelete, Key: args[1]})
	return ""
}

func planMSet(p *kv.Command, args [][]byte) string {
	if len(args)%2 == 0 {
		return wrongNumber(strings.ToLower(string(args[0])))
	}
	for i := 1; i < len(args); i += 2 {
		p.Writes = append(p.Writes, kv.TxnWrite{Op: kv.OpPut, Key: args[i], Value: args[i+1]})
	}
	return ""
}

func planMSetNX(p *kv.Command, args [][]byte) string {
	for i := 1; i < len(args); i += 2 {
		p.Conditions = append(p.Conditions, kv.Condition{Kind: kv.ConditionAbsent, Key: args[i]})
	}
	return planMSet(p, args)
}

// deltaOf returns the signed delta of INCR, DECR, INCRBY or DECRBY.
func deltaOf(args [][]byte) (n int64, refused string) {
	n = 1
	if len(args) > 2 {
		var ok bool
		if n, ok = resp.ParseInt(args[2]); !ok {
			return 0, errValueNumber
		}
	}
	if args[0][0]|0x20 == 'd' {
		if n == -n && n != 0 { // the smallest int64
			return 0, "ERR decrement would overflow"
		}
		n = -n
	}
	return n, ""
}

func planIncrement(p *kv.Command, args [][]byte) string {
	delta, refused := deltaOf(args)
	p.Reads = append(p.Reads, args[1])
	p.Writes = append(p.Writes, kv.TxnWrite{Op: kv.OpIncrement, Key: args[1], Delta: delta})
	return refused
}

func answerIncrement(out *resp.Reply, args [][]byte, r *kv.Reply) {
	delta, _ := deltaOf(args)
	before, _ := strconv.ParseInt(string(r.Items[0].Value), 10, 64) // zero if there was no such key
	out.Int(before + delta)
}

func planAppend(p *kv.Command, args [][]byte) string {
	p.Reads = append(p.Reads, args[1])
	p.Writes = append(p.Writes, kv.TxnWrite{Op: kv.OpAppend, Key: args[1], Value: args[2]})
	return ""
}

func answerAppend(out *resp.Reply, args [][]byte, r *kv.Reply) {
	out.Int(int64(len(r.Items[0].Value) + len(args[2])))
}

func answerLength(out *resp.Reply, _ [][]byte, r *kv.Reply) { out.Int(int64(len(r.Items[0].Value))) }

func planGetRange(p *kv.Command, args [][]byte) string {
	_, ok1 := resp.ParseInt(args[2])
	_, ok2 := resp.ParseInt(args[3])
	if !ok1 || !ok2 {
		return errValueNumber
	}
	return planGet(p, args)
}

// answerRange replies with the bytes between two inclusive positions. Negative positions count from the end.
func answerRange(out *resp.Reply, args [][]byte, r *kv.Reply) {
	first, _ := resp.ParseInt(args[2])
	last, _ := resp.ParseInt(args[3])
	value := r.Items[0].Value
	n := int64(len(value))
	if first < 0 && last < 0 && first > last {
		n = 0
	}
	if first < 0 {
		first = max(first+n, 0)
	}
	if last < 0 {
		last = max(last+n, 0)
	}
	if last = min(last, n-1); first > last {
		out.Text("")
		return
	}
	out.Bulk(value[first : last+1])
}

func setRange(tx *store.TxnBuffer, args [][]byte, out *resp.Reply) error {
	at, ok := resp.ParseInt(args[2])
	switch {
	case !ok:
		out.Error(errValueNumber)
		return nil
	case at < 0:
		out.Error("ERR offset is out of range")
		return nil
	}
	old, _, err := tx.Get(args[1])
	part := args[3]
	switch {
	case err != nil:
		return err
	case len(part) == 0:
		out.Int(int64(len(old)))
		return nil
	case at > int64(kv.ValueBytesMax-len(part)):
		out.Error(errTooLong)
		return nil
	}
	value := make([]byte, max(len(old), int(at)+len(part)))
	copy(value, old)
	copy(value[at:], part)
	out.Int(int64(len(value)))
	return tx.Write(args[1], value, true)
}

// floatBits and floatExponentMax are the precision and range of the long double that Redis uses on most machines.
const (
	floatBits        = 64
	floatExponentMax = 16384
)

func parseFloat(b []byte) (*big.Float, bool) {
	if len(b) > 256 || bytes.ContainsAny(b, "_pP") {
		return nil, false
	}
	f, _, err := big.ParseFloat(string(b), 10, floatBits, big.ToNearestEven)
	if err == nil && !f.IsInf() && f.MantExp(nil) < -floatExponentMax {
		f.SetInt64(0)
	}
	return f, err == nil && (f.IsInf() || f.MantExp(nil) <= floatExponentMax)
}

func incrementFloat(tx *store.TxnBuffer, args [][]byte, out *resp.Reply) error {
	old, exists, err := tx.Get(args[1])
	if err != nil {
		return err
	}
	sum, ok := new(big.Float).SetPrec(floatBits), true
	if exists {
		sum, ok = parseFloat(old)
	}
	more, ok2 := parseFloat(args[2])
	if !ok || !ok2 {
		out.Error("ERR value is not a valid float")
		return nil
	}
	if sum.IsInf() || more.IsInf() || sum.Add(sum, more).MantExp(nil) > floatExponentMax {
		out.Error("ERR increment would produce NaN or Infinity")
		return nil
	}
	text := sum.Text('f', 17)
	if strings.Contains(text, ".") {
		text = strings.TrimRight(strings.TrimRight(text, "0"), ".")
	}
	if text == "-0" {
		text = "0"
	}
	out.Text(text)
	return tx.Write(args[1], []byte(text), true)
}
