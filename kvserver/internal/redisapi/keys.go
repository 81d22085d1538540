package redisapi

import (
	"bytes"
	"strings"

	"github.com/seaworthy-raft/seaworthy/internal/servicekit/resp"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/store"
)

// keyCommands work on keys, whatever their values.
var keyCommands = []command{
	{name: "del", arity: -2, flags: flagWrite | flagCounts, keys: allKeys,
		summary: "Delete keys, and return how many existed", plan: planDelete, answer: answerCount},
	{name: "unlink", arity: -2, flags: flagWrite | flagCounts, keys: allKeys,
		summary: "Alias of DEL", plan: planDelete, answer: answerCount},
	{name: "exists", arity: -2, flags: flagRead | flagCounts, keys: allKeys,
		summary: "Return how many of the keys exist", plan: planReads, answer: answerExists},
	{name: "touch", arity: -2, flags: flagRead | flagCounts, keys: allKeys,
		summary: "Alias of EXISTS", plan: planReads, answer: answerExists},
	{name: "type", arity: 2, flags: flagRead, keys: oneKey,
		summary: "Return string, or none if the key does not exist", plan: planGet, answer: answerType},
	{name: "rename", arity: 3, flags: flagWrite, keys: twoKeys, summary: "Rename a key", change: rename},
	{name: "renamenx", arity: 3, flags: flagWrite, keys: twoKeys,
		summary: "Rename a key, unless the new name exists", change: rename},
	{name: "copy", arity: -3, flags: flagWrite, keys: twoKeys,
		summary: "Copy a key; REPLACE: overwrite the destination", change: copyKey},
}

func planDelete(p *kv.Command, args [][]byte) string {
	for _, key := range args[1:] {
		p.Writes = append(p.Writes, kv.TxnWrite{Op: kv.OpDelete, Key: key})
	}
	return planReads(p, args)
}

func answerExists(out *resp.Reply, _ [][]byte, r *kv.Reply) {
	n := 0
	for i := range r.Items {
		if r.Items[i].Version > 0 {
			n++
		}
	}
	out.Int(int64(n))
}

// answerCount is like answerExists, but counts a repeated key once.
func answerCount(out *resp.Reply, _ [][]byte, r *kv.Reply) {
	if len(r.Items) == 1 {
		answerExists(out, nil, r)
		return
	}
	exists := map[string]bool{}
	for i := range r.Items {
		if r.Items[i].Version > 0 {
			exists[string(r.Items[i].Key)] = true
		}
	}
	out.Int(int64(len(exists)))
}

func answerType(out *resp.Reply, _ [][]byte, r *kv.Reply) {
	if r.Items[0].Version == 0 {
		out.Status("none")
		return
	}
	out.Status("string")
}

func rename(tx *store.TxnBuffer, args [][]byte, out *resp.Reply) error {
	onlyFree := len(args[0]) == len("renamenx")
	value, exists, err := tx.Get(args[1])
	if err != nil {
		return err
	}
	if !exists {
		out.Error("ERR no such key")
		return nil
	}
	if onlyFree {
		if _, taken, err := tx.Get(args[2]); err != nil || taken {
			out.Int(0)
			return err
		}
		out.Int(1)
	} else {
		out.Status("OK")
	}
	if bytes.Equal(args[1], args[2]) {
		return nil
	}
	left := tx.TTL(args[1])
	if err := tx.Put(args[1], nil, false); err != nil {
		return err
	}
	return tx.PutFor(args[2], value, true, left)
}

func copyKey(tx *store.TxnBuffer, args [][]byte, out *resp.Reply) error {
	replace := false
	for i := 3; i < len(args); i++ {
		switch option := strings.ToLower(string(args[i])); {
		case option == "replace":
			replace = true
		case option == "db" && i+1 < len(args):
			i++
			if refused := wrongDatabase(args[i]); refused != "" {
				out.Error(refused)
				return nil
			}
		default:
			out.Error(errSyntax)
			return nil
		}
	}
	if bytes.Equal(args[1], args[2]) {
		out.Error("ERR source and destination objects are the same")
		return nil
	}
	value, exists, err := tx.Get(args[1])
	if err != nil || !exists {
		out.Int(0)
		return err
	}
	if _, taken, err := tx.Get(args[2]); err != nil || (taken && !replace) {
		out.Int(0)
		return err
	}
	out.Int(1)
	left := tx.TTL(args[1])
	return tx.PutFor(args[2], value, true, left)
}
