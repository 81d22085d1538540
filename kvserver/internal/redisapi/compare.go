package redisapi

import (
	"bytes"
	"fmt"

	"github.com/zeebo/xxh3"

	"github.com/seaworthy-raft/seaworthy/internal/servicekit/resp"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/store"
)

// compareCommands are those of Redis 8.4 and Valkey 9 that compare a value. SET has the same comparisons.
var compareCommands = []command{
	{name: "delex", arity: -2, flags: flagWrite, keys: oneKey,
		summary: "Delete a key; IFEQ, IFNE: only if its value equals, or differs; IFDEQ, IFDNE: likewise for its DIGEST",
		plan:    planDelEx, answer: answerDelEx, change: delExIf,
		needsChange: func(args [][]byte) bool { return len(args) == 4 && comparisonOf(args[2]) != ifEqual }},
	{name: "delifeq", arity: 3, flags: flagWrite, keys: oneKey,
		summary: "Delete a key if it has the given value", plan: planDelIfEqual, answer: answerNX},
	{name: "digest", arity: 2, flags: flagRead, keys: oneKey,
		summary: "Return the XXH3 hash of a value", plan: planGet, answer: answerDigest},
}

// comparison is a condition on a key's value. The store checks ifEqual itself, and the others need a read first.
type comparison uint8

const (
	ifEqual comparison = iota + 1
	ifNotEqual
	ifDigestEqual
	ifDigestNotEqual
)

var comparisons = map[string]comparison{
	"ifeq": ifEqual, "ifne": ifNotEqual, "ifdeq": ifDigestEqual, "ifdne": ifDigestNotEqual,
}

// comparisonOf returns the comparison that an option names, or zero.
func comparisonOf(option []byte) comparison {
	var short [24]byte
	return comparisons[string(lower(option, &short))]
}

// holds compares an existing value with the operand, or returns an error reply.
func (c comparison) holds(value, operand []byte) (yes bool, refused string) {
	if c == ifEqual || c == ifNotEqual {
		return bytes.Equal(value, operand) == (c == ifEqual), ""
	}
	if len(operand) != 16 {
		return false, "ERR must be exactly 16 hexadecimal characters"
	}
	return bytes.EqualFold(digestOf(value), operand) == (c == ifDigestEqual), ""
}

func digestOf(value []byte) []byte { return fmt.Appendf(nil, "%016x", xxh3.Hash(value)) }

func answerDigest(out *resp.Reply, _ [][]byte, r *kv.Reply) {
	it := r.Items[0]
	it.Value = digestOf(it.Value)
	answerItem(out, &it)
}

func planDelIfEqual(p *kv.Command, args [][]byte) string {
	p.Conditions = append(p.Conditions, kv.Condition{Kind: kv.ConditionValue, Key: args[1], Value: args[len(args)-1]})
	p.Writes = append(p.Writes, kv.TxnWrite{Op: kv.OpDelete, Key: args[1]})
	return ""
}

func planDelEx(p *kv.Command, args [][]byte) string {
	switch len(args) {
	case 2:
		return planDelete(p, args)
	case 4:
		return planDelIfEqual(p, args)
	}
	return wrongNumber("delex")
}

func answerDelEx(out *resp.Reply, args [][]byte, r *kv.Reply) {
	if len(args) == 2 {
		answerCount(out, args, r)
	} else {
		answerNX(out, args, r)
	}
}

func delExIf(tx *store.TxnBuffer, args [][]byte, out *resp.Reply) error {
	value, exists, err := tx.Get(args[1])
	if err != nil || !exists {
		out.Int(0)
		return err
	}
	compare := comparisonOf(args[2])
	yes, refused := compare.holds(value, args[3])
	switch {
	case compare == 0:
		out.Error("ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE")
	case refused != "":
		out.Error(refused)
	case !yes:
		out.Int(0)
	default:
		out.Int(1)
		return tx.Put(args[1], nil, false)
	}
	return nil
}

func setNeedsChange(args [][]byte) bool {
	if len(args) < 5 {
		return false
	}
	o, refused := parseSet(args[3:])
	return refused == "" && o.compare > ifEqual
}

// setIf implements SET with IFNE, IFDEQ or IFDNE. A missing key differs from every value.
func setIf(tx *store.TxnBuffer, args [][]byte, out *resp.Reply) error {
	o, _ := parseSet(args[3:])
	var p kv.Command
	refused := planSet(&p, args)
	value, exists, err := tx.Get(args[1])
	if err != nil {
		return err
	}
	yes := o.compare != ifDigestEqual
	if exists && refused == "" {
		yes, refused = o.compare.holds(value, o.operand)
	}
	r := &kv.Reply{Status: kv.StatusConflict, Value: value, Version: uint64(oneIf(exists))}
	switch {
	case refused != "":
		out.Error(refused)
		return nil
	case yes:
		if r, err = tx.Apply(&p); err != nil {
			return err
		}
	}
	answerSet(out, args, r)
	return nil
}
