package service

import (
	"bytes"
	"maps"
	"slices"
	"strconv"

	"github.com/seaworthy-raft/seaworthy/kv"
)

// draftBytesMax is how many bytes of keys and values a draft may keep.
const draftBytesMax = 4 << 20

// Draft is the store as a transaction sees it: each key as it was when the transaction first looked, and then as the transaction has
// left it. The store hears of it at the end, from commit. It locks nothing.
type Draft struct {
	// fetch asks the store for keys, of which there are no more than kv.TxnReadsMax. It may be nil if all keys are known.
	fetch Fetch
	room  *Budget // for what it keeps; nil: it repeats a command that was within bounds

	keys    map[string]*drafted
	bytes   int // of all keys and values
	written int // of those to be written
}

// Fetch reads keys, and returns them with a revision of the store no later than the read.
type Fetch func(keys [][]byte) (items []kv.Item, revision uint64, err error)

// NewDraft returns an empty transaction whose memory counts against budget. The zero Draft has no bounds.
func NewDraft(budget *Budget, fetch Fetch) *Draft { return &Draft{room: budget, fetch: fetch} }

// Unchanged returns the condition that a key, read at that revision, has not been written since.
func Unchanged(key []byte, version, revision uint64) kv.Condition {
	if version == 0 {
		return kv.Condition{Kind: kv.ConditionAbsentSince, Key: key, Version: revision}
	}
	return kv.Condition{Kind: kv.ConditionVersion, Key: key, Version: version}
}

// drafted is one key.
type drafted struct {
	version  uint64 // that it had in the store; zero: no such key, or nobody has looked
	revision uint64 // of the store when the key was read
	relied   bool   // what the transaction does depends on that
	changed  bool
	there    bool   // as the transaction sees it
	value    []byte // it belongs to the draft, and is never changed

	// left is for how long the key lives, in the unit of the items and commands that the draft gets; zero: forever. renewed: the
	// transaction says so.
	left    uint64
	renewed bool
}

// errTxnParts: the store does not take more at once.
var errTxnParts = NewError("too_large", "a transaction may read and write 128 keys")

// ErrTooLarge means that a command exceeds a bound of package kv.
var ErrTooLarge = NewError("too_large", "a key may have 1 KiB, a value 512 KiB, a transaction 128 parts and 1 MiB")

var errTxnBytes = NewError("too_large", "a transaction may write 1 MiB and look at 4 MiB, and there is a bound for all that are open together")

// look returns what is known of a key, or nil.
func (d *Draft) look(key []byte) *drafted {
	e := d.keys[string(key)]
	if e != nil && !e.changed {
		e.relied = true
	}
	return e
}

// Learn notes what the store has, for keys that were not looked for before.
func (d *Draft) Learn(items []kv.Item, revision uint64) error {
	for i := range items {
		it := &items[i]
		if e := d.keys[string(it.Key)]; e != nil {
			continue // it is written, or known
		}
		if d.full() {
			return errTxnParts
		}
		if err := d.grow(len(it.Key)+len(it.Value), 0); err != nil {
			return err
		}
		d.note(it.Key, &drafted{version: it.Version, revision: revision, there: it.Version > 0, value: it.Value, left: it.Deadline})
	}
	return nil
}

func (d *Draft) note(key []byte, e *drafted) {
	if d.keys == nil {
		d.keys = map[string]*drafted{}
	}
	d.keys[string(key)] = e
}

// Peek is Get for a key that the draft may not know; it never asks the store.
func (d *Draft) Peek(key []byte) (value []byte, there, known bool) {
	if e := d.look(key); e != nil {
		return e.value, e.there, true
	}
	return nil, false, false
}

// Left returns how long a key lives that the draft knows; zero: forever.
func (d *Draft) Left(key []byte) uint64 { return d.keys[string(key)].left }

// Require makes the transaction depend on a key that it has fetched being unchanged since an earlier read, which
// Unchanged has turned into earlier. It reports false if the key is known to have changed.
func (d *Draft) Require(earlier kv.Condition) bool {
	e := d.look(earlier.Key)
	if earlier.Kind == kv.ConditionVersion {
		return e.version == earlier.Version
	}
	e.revision = min(e.revision, earlier.Version)
	return e.version == 0
}

// Atomically runs one command of a transaction. If f fails, the draft is left as it was.
func (d *Draft) Atomically(f func() error) error {
	before := *d
	before.keys = make(map[string]*drafted, len(d.keys))
	for key, e := range d.keys {
		saved := *e
		before.keys[key] = &saved
	}
	err := f()
	if err != nil {
		d.room.used.Add(int64(before.bytes - d.bytes))
		*d = before
	}
	return err
}

// Get returns the value of a key.
func (d *Draft) Get(key []byte) (value []byte, there bool, err error) {
	e := d.look(key)
	if e == nil {
		if err := d.Prepare([][]byte{key}); err != nil {
			return nil, false, err
		}
		e = d.look(key)
	}
	return e.value, e.there, nil
}

// Prepare asks the store for all keys that are not known yet, at once as far as it can.
func (d *Draft) Prepare(keys [][]byte) error {
	var want [][]byte
	for _, key := range keys {
		if d.keys[string(key)] == nil {
			want = append(want, key)
		}
	}
	for part := range slices.Chunk(want, kv.TxnReadsMax) {
		items, revision, err := d.fetch(part)
		if err == nil {
			err = d.Learn(items, revision)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Put sets a key, which then lives forever; there false removes it. The draft keeps the value.
func (d *Draft) Put(key, value []byte, there bool) error { return d.PutFor(key, value, there, 0) }

// PutFor is put for a key that lives for so long; zero: forever.
func (d *Draft) PutFor(key, value []byte, there bool, left uint64) error {
	err := d.Write(key, value, there)
	if err == nil {
		d.Expire(key, left)
	}
	return err
}

// Expire says for how long a key lives that the draft knows.
func (d *Draft) Expire(key []byte, left uint64) {
	e := d.keys[string(key)]
	e.left, e.renewed = left, true
}

// Write changes a value, and not for how long the key lives.
func (d *Draft) Write(key, value []byte, there bool) error {
	if len(key) > kv.KeyBytesMax || len(value) > kv.ValueBytesMax {
		return ErrTooLarge
	}
	e := d.keys[string(key)]
	if e == nil && d.full() {
		return errTxnParts
	}
	more, writes := len(value), len(value)
	switch {
	case e == nil:
		more, writes = more+len(key), writes+len(key)
	case !e.changed:
		more, writes = more-len(e.value), writes+len(key)
	default:
		more, writes = more-len(e.value), writes-len(e.value)
	}
	if err := d.grow(more, writes); err != nil {
		return err
	}
	if e == nil {
		e = &drafted{}
		d.note(key, e)
	}
	e.changed, e.there, e.value = true, there, value
	return nil
}

// full reports whether one more key would be too many for a transaction that a client keeps open.
func (d *Draft) full() bool { return d.room != nil && len(d.keys) >= kv.TxnConditionsMax }

// grow notes that the draft has so many more bytes, of which some are to be written, unless that is too much.
func (d *Draft) grow(more, writes int) error {
	if d.room != nil && (d.bytes+more > draftBytesMax || d.written+writes > kv.CommandBytesMax || !d.room.Take(more)) {
		return errTxnBytes
	}
	d.bytes, d.written = d.bytes+more, d.written+writes
	return nil
}

// Forget ends the draft.
func (d *Draft) Forget() {
	if d.room != nil {
		d.room.Take(-d.bytes)
	}
	*d = Draft{}
}

// Commit returns the command by which the transaction takes effect, if no key that it relies on has changed.
func (d *Draft) Commit() (*kv.Command, error) {
	c := &kv.Command{Op: kv.OpTxn}
	for _, key := range slices.Sorted(maps.Keys(d.keys)) {
		e := d.keys[key]
		if e.relied {
			c.Conditions = append(c.Conditions, Unchanged([]byte(key), e.version, e.revision))
		}
		switch {
		case e.changed && e.there:
			ttl := uint64(kv.KeepTTL)
			if e.renewed {
				ttl = e.left
			}
			c.Writes = append(c.Writes, kv.TxnWrite{Op: kv.OpPut, Key: []byte(key), Value: e.value, TTL: ttl})
		case e.changed:
			c.Writes = append(c.Writes, kv.TxnWrite{Op: kv.OpDelete, Key: []byte(key)})
		case e.renewed:
			c.Writes = append(c.Writes, kv.TxnWrite{Op: kv.OpExpire, Key: []byte(key), TTL: e.left})
		}
	}
	if c.Check() != nil {
		return nil, errTxnParts
	}
	return c, nil
}

// Apply does to the draft what the store does with a transaction. Of several writes, none can fail.
func (d *Draft) Apply(c *kv.Command) (*kv.Reply, error) {
	r := &kv.Reply{Status: kv.StatusOK}
	for i := range c.Conditions {
		cond := &c.Conditions[i]
		value, there, err := d.Get(cond.Key)
		if err != nil {
			return nil, err
		}
		holds := there == (cond.Kind != kv.ConditionAbsent)
		if cond.Kind == kv.ConditionValue {
			holds = there && bytes.Equal(value, cond.Value)
		}
		if !holds {
			r.Status, r.Failed, r.Value = kv.StatusConflict, uint32(i), value
			if there {
				r.Version = 1 // which one does not matter here
			}
			return r, nil
		}
	}
	for _, key := range c.Reads {
		value, there, err := d.Get(key)
		if err != nil {
			return nil, err
		}
		it := kv.Item{Key: key, Value: value}
		if there {
			it.Version, it.Deadline = 1, d.keys[string(key)].left
		}
		r.Items = append(r.Items, it)
	}
	for i := range c.Writes {
		if status, err := d.applyWrite(&c.Writes[i]); err != nil || status != kv.StatusOK {
			return &kv.Reply{Status: status}, err
		}
	}
	return r, nil
}

func (d *Draft) applyWrite(w *kv.TxnWrite) (kv.Status, error) {
	if w.Op == kv.OpDelete || w.Op == kv.OpPut && w.TTL != kv.KeepTTL {
		return kv.StatusOK, d.PutFor(w.Key, bytes.Clone(w.Value), w.Op == kv.OpPut, w.TTL)
	}
	old, there, err := d.Get(w.Key)
	if err != nil {
		return kv.StatusOK, err
	}
	var value []byte
	switch w.Op {
	case kv.OpExpire:
		if there && (w.When == kv.ExpireAlways || d.keys[string(w.Key)].left != 0) { // or ExpireIfAny
			d.Expire(w.Key, w.TTL)
		}
		return kv.StatusOK, nil
	case kv.OpPut:
		value = bytes.Clone(w.Value)
	case kv.OpAppend:
		if len(old)+len(w.Value) > kv.ValueBytesMax {
			return kv.StatusTooLarge, nil
		}
		value = slices.Concat(old, w.Value)
	case kv.OpIncrement:
		n := int64(0)
		if there {
			if n, err = strconv.ParseInt(string(old), 10, 64); err != nil {
				return kv.StatusNotNumber, nil
			}
		}
		if sum := n + w.Delta; (sum < n) != (w.Delta < 0) {
			return kv.StatusOverflow, nil
		}
		value = strconv.AppendInt(nil, n+w.Delta, 10)
	}
	return kv.StatusOK, d.Write(w.Key, value, true)
}
