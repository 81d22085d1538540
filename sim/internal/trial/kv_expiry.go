package trial

import (
	"bytes"
	"fmt"

	"github.com/seaworthy-raft/seaworthy/core/digest"
	"github.com/seaworthy-raft/seaworthy/kv"
)

// tryExpiry lets more keys expire at once than a few commands can remove, including the keys that those commands use. A
// store that still holds the expired keys must reply like one that has removed them all. It also checks that values and
// deadlines affect the digest, by which replicas are compared.
func tryExpiry(m *kv.Machine, commands []kv.Command, d *Rand) error {
	commands = commands[d.Index(len(commands)):]
	commands = commands[:min(len(commands), 3)]
	put := kv.Command{Op: kv.OpPut, Value: []byte("1"), TTL: 1}
	for _, other := range []kv.Command{{Op: kv.OpPut, Value: []byte("2"), TTL: 1},
		{Op: kv.OpPut, Value: put.Value, TTL: 2}} {
		a, b := m.Clone(), m.Clone()
		applyNext(a, 0, &put)
		applyNext(b, 0, &other)
		if a.Digest() == b.Digest() {
			return fmt.Errorf("a store has the same digest after %+v as after %+v", put, other)
		}
	}
	for i := range 200 {
		put.Key = []byte{'c', byte(i)}
		applyNext(m, 0, &put)
	}
	put.TTL = 2 // these are removed last
	for _, c := range commands {
		put.Key = c.Key
		if len(c.Writes) > 0 {
			put.Key = c.Writes[0].Key
		}
		applyNext(m, 0, &put)
	}
	swept, pass, keys := m.Clone(), &kv.Command{Op: kv.OpPassTime}, m.Len()
	sweep := func(m *kv.Machine) {
		for range keys {
			if due, command := m.Due(); command == nil || due > m.Time() {
				return
			}
			applyNext(m, 0, pass)
		}
	}
	var told, toldSwept changeDigest
	m.Observe(&told)
	swept.Observe(&toldSwept)
	applyNext(swept, 2, pass)
	sweep(swept)
	for _, c := range commands {
		index, b := swept.Index()+1, kv.AppendCommand(nil, &c)
		if got, want := m.Apply(index, swept.Time(), b, nil), swept.Apply(index, swept.Time(), b,
			nil); !bytes.Equal(got, want) || m.Len() != swept.Len() {
			return fmt.Errorf(
				"among keys that have expired, %+v is answered %.64q and leaves %d keys; without them %.64q and %d",
				c, got, m.Len(), want, swept.Len())
		}
	}
	sweep(m)
	if m.Digest() != swept.Digest() || told != toldSwept {
		return fmt.Errorf(
			"%+v leave another state, or report other changes to an observer, among keys that have expired than without them",
			commands)
	}
	return m.CheckInvariants()
}

// A changeDigest is a kv.Observer that computes an order-independent digest of the changes.
type changeDigest uint64

func (h *changeDigest) Changed(c kv.Change) {
	*h += changeDigest(digest.Finish(digest.String(digest.Bytes(digest.Bytes(0, c.Key), c.Value), string(c.Gone))))
}

func (*changeDigest) Applied(uint64) {}

func (*changeDigest) Restored(uint64) {}
