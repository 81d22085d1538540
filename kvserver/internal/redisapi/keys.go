package redisapi

import (
	"bytes"
	"strings"

	"github.com/seaworthy-raft/seaworthy/internal/resp"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/service"
)

// redisKeys are the commands on keys, whatever their values are.
var redisKeys = []redisCommand{
	{name: "del", arity: -2, flags: redisWrites, keys: allKeys, summary: "Delete keys, and count them", plan: planDelete, answer: answerCount},
	{name: "unlink", arity: -2, flags: redisWrites, keys: allKeys, summary: "DEL", plan: planDelete, answer: answerCount},
	{name: "exists", arity: -2, flags: redisReads, keys: allKeys, summary: "How many of these keys there are", plan: planReads, answer: answerExists},
	{name: "touch", arity: -2, flags: redisReads, keys: allKeys, summary: "EXISTS", plan: planReads, answer: answerExists},
	{name: "type", arity: 2, flags: redisReads, keys: oneKey, summary: "string, or none if there is no such key", plan: planGet, answer: answerType},
	{name: "rename", arity: 3, flags: redisWrites, keys: twoKeys, summary: "Give a key another name", change: rename},
	{name: "renamenx", arity: 3, flags: redisWrites, keys: twoKeys, summary: "Give a key another name that is free", change: rename},
	{name: "copy", arity: -3, flags: redisWrites, keys: twoKeys, summary: "Copy a key; REPLACE: also to a name that is not free", change: copyKey},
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

// answerCount is answerExists, but counts a key once that was named twice.
func answerCount(out *resp.Reply, _ [][]byte, r *kv.Reply) {
	if len(r.Items) == 1 {
		answerExists(out, nil, r)
		return
	}
	there := map[string]bool{}
	for i := range r.Items {
		if r.Items[i].Version > 0 {
			there[string(r.Items[i].Key)] = true
		}
	}
	out.Int(int64(len(there)))
}

func answerType(out *resp.Reply, _ [][]byte, r *kv.Reply) {
	if r.Items[0].Version == 0 {
		out.Status("none")
		return
	}
	out.Status("string")
}

func rename(d *service.Draft, args [][]byte, out *resp.Reply) error {
	onlyFree := len(args[0]) == len("renamenx")
	value, there, err := d.Get(args[1])
	if err != nil {
		return err
	}
	if !there {
		out.Error("ERR no such key")
		return nil
	}
	if onlyFree {
		if _, taken, err := d.Get(args[2]); err != nil || taken {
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
	left := d.Left(args[1])
	if err := d.Put(args[1], nil, false); err != nil {
		return err
	}
	return d.PutFor(args[2], value, true, left)
}

func copyKey(d *service.Draft, args [][]byte, out *resp.Reply) error {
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
	value, there, err := d.Get(args[1])
	if err != nil || !there {
		out.Int(0)
		return err
	}
	if _, taken, err := d.Get(args[2]); err != nil || taken && !replace {
		out.Int(0)
		return err
	}
	out.Int(1)
	left := d.Left(args[1])
	return d.PutFor(args[2], value, true, left)
}
