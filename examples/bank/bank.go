package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"hash/fnv"
	"io"
)

// bank is the state machine. A command is "ada pays bob 3", and a query is a name.
type bank struct{ balances map[string]int }

func newBank() *bank { return &bank{balances: map[string]int{"ada": 1000}} }

func (b *bank) Apply(_, _ uint64, command, reply []byte) []byte {
	var from, to string
	var amount int
	_, err := fmt.Sscanf(string(command), "%s pays %s %d", &from, &to, &amount)
	if err != nil || amount <= 0 || amount > b.balances[from] {
		return append(reply, "refused"...)
	}

	b.balances[from] -= amount
	b.balances[to] += amount
	if b.balances[from] == 0 {
		delete(b.balances, from)
	}
	return append(reply, "paid"...)
}

func (b *bank) Query(name, reply []byte) []byte {
	return fmt.Append(reply, b.balances[string(name)])
}

func (b *bank) Snapshot() io.WriterTo {
	data, _ := json.Marshal(b.balances) // this type of map always encodes
	return bytes.NewReader(data)
}

func (b *bank) Restore(r io.Reader) error {
	clear(b.balances)
	return json.NewDecoder(r).Decode(&b.balances)
}

func (b *bank) Digest() uint64 {
	h := fnv.New64a()
	fmt.Fprint(h, b.balances) // fmt sorts the keys
	return h.Sum64()
}
