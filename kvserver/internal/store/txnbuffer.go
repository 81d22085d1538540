package store

import (
	"bytes"
	"maps"
	"slices"
	"strconv"

	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node"
	"github.com/seaworthy-raft/seaworthy/kv"
)

// txnBytesMax bounds the keys and values that one transaction buffers.
const txnBytesMax = 4 << 20

// TxnBuffer is an optimistic transaction's view of the store: each key as the transaction first read it, overlaid with
// its own writes. It takes no locks. The store sees the writes only in the command that Commit returns.
type TxnBuffer struct {
	// fetch reads up to keysMax keys from the store. It may be nil if the caller loads all keys itself.
	fetch   Fetch
	budget  *node.Budget // nil when replaying a command that was within the limits
	keysMax int

	keys    map[string]*bufferedKey
	bytes   int // of all keys and values
	written int // of those that will be written

	atomic int       // the number of calls of Atomically in progress
	scope  int       // changes whenever one begins
	undo   []undoKey // what they have changed, in order
}

// undoKey is the state of a key before a change. The key was not buffered if known is false.
type undoKey struct {
	key   string
	was   bufferedKey
	known bool
}

// Fetch reads keys, and returns them with a revision of the store no later than the read.
type Fetch func(keys [][]byte) (items []kv.Item, revision uint64, err error)

// NewTxnBuffer returns an empty transaction whose memory counts against budget. The zero TxnBuffer has no limits.
func NewTxnBuffer(budget *node.Budget, fetch Fetch) *TxnBuffer {
	return &TxnBuffer{budget: budget, fetch: fetch, keysMax: kv.TxnConditionsMax}
}

// NewWideTxnBuffer is NewTxnBuffer for a transaction of up to kv.WideTxnPartsMax keys.
func NewWideTxnBuffer(budget *node.Budget, fetch Fetch) *TxnBuffer {
	return &TxnBuffer{budget: budget, fetch: fetch, keysMax: kv.WideTxnPartsMax}
}

// Unchanged returns the condition that a key, read at that revision, has not been written since.
func Unchanged(key []byte, version, revision uint64) kv.Condition {
	if version == 0 {
		return kv.Condition{Kind: kv.ConditionAbsentSince, Key: key, Version: revision}
	}
	return kv.Condition{Kind: kv.ConditionVersion, Key: key, Version: version}
}

// bufferedKey is the state of one key in a transaction.
type bufferedKey struct {
	version  uint64 // in the store; zero if the key was absent or not read
	revision uint64 // of the store when the key was read
	read     bool   // the transaction depends on the value that it has read
	written  bool
	exists   bool   // as the transaction sees it
	value    []byte // owned by the buffer, and immutable

	// ttl is the time to live, in the unit of the items and commands that the buffer receives; zero means none. ttlSet
	// is true if the transaction has set it.
	ttl     uint64
	ttlSet  bool
	ttlRead uint64 // ttl as it was loaded

	remembered int // the latest TxnBuffer.scope in which its state was saved
}

// errParts means that a transaction has more keys than one command can hold.
func (tx *TxnBuffer) errParts() error {
	if tx.isWide() {
		return node.NewError("too_large", "a transaction may read and write 16,384 keys, and write 1 MiB")
	}
	return node.NewError("too_large", "a transaction may read and write 128 keys")
}

func (tx *TxnBuffer) isWide() bool { return tx.keysMax == kv.WideTxnPartsMax }

// ErrTooLarge means that a command exceeds a bound of package kv.
var ErrTooLarge = node.NewError("too_large", "a key may have 1 KiB, a value 512 KiB, a transaction 128 parts and 1 MiB")

var errTxnBytes = node.NewError("too_large",
	"a transaction may write 1 MiB and read 4 MiB, and all open transactions share a memory limit")

// lookup returns the buffered state of a key, or nil. It adds the key to the read set, unless it was written.
func (tx *TxnBuffer) lookup(key []byte) *bufferedKey {
	e := tx.keys[string(key)]
	if e != nil && !e.written && !e.read {
		tx.remember(key, e)
		e.read = true
	}
	return e
}

// remember lets Atomically undo the next change of a key, whose state is e, or nil if it is not buffered.
func (tx *TxnBuffer) remember(key []byte, e *bufferedKey) {
	switch {
	case tx.atomic == 0:
	case e == nil:
		tx.undo = append(tx.undo, undoKey{key: string(key)})
	case e.remembered != tx.scope:
		tx.undo = append(tx.undo, undoKey{key: string(key), was: *e, known: true})
		e.remembered = tx.scope
	}
}

// Load adds items read from the store. It ignores keys that the buffer already has.
func (tx *TxnBuffer) Load(items []kv.Item, revision uint64) error {
	for i := range items {
		it := &items[i]
		if e := tx.keys[string(it.Key)]; e != nil {
			continue
		}
		if tx.full() {
			return tx.errParts()
		}
		if err := tx.grow(len(it.Key)+len(it.Value), 0); err != nil {
			return err
		}
		tx.add(it.Key, &bufferedKey{version: it.Version, revision: revision, exists: it.Version > 0, value: it.Value,
			ttl: it.Deadline, ttlRead: it.Deadline})
	}
	return nil
}

func (tx *TxnBuffer) add(key []byte, e *bufferedKey) {
	if tx.keys == nil {
		tx.keys = map[string]*bufferedKey{}
	}
	tx.remember(key, nil)
	tx.keys[string(key)] = e
}

// Peek is like Get, but never reads the store. known is false if the key is not in the buffer.
func (tx *TxnBuffer) Peek(key []byte) (value []byte, exists, known bool) {
	if e := tx.lookup(key); e != nil {
		return e.value, e.exists, true
	}
	return nil, false, false
}

// TTL returns the time to live of a buffered key, or zero if it has none.
func (tx *TxnBuffer) TTL(key []byte) uint64 { return tx.keys[string(key)].ttl }

// Require makes the transaction depend on a key that it has fetched being unchanged since an earlier read, which
// Unchanged has turned into earlier. It reports false if the key is known to have changed.
func (tx *TxnBuffer) Require(earlier kv.Condition) bool {
	e := tx.lookup(earlier.Key)
	if earlier.Kind == kv.ConditionVersion {
		return e.version == earlier.Version
	}
	tx.remember(earlier.Key, e)
	e.revision = min(e.revision, earlier.Version)
	return e.version == 0
}

// Atomically runs one command of a transaction. If f fails, the buffer is left as it was. Calls may nest.
func (tx *TxnBuffer) Atomically(f func() error) error {
	before := *tx
	tx.atomic, tx.scope = tx.atomic+1, tx.scope+1
	err := f()
	if err != nil {
		tx.rollBack(&before)
	}
	tx.atomic--
	if tx.atomic == 0 {
		tx.undo = nil
	}
	return err
}

func (tx *TxnBuffer) rollBack(before *TxnBuffer) {
	for _, u := range slices.Backward(tx.undo[len(before.undo):]) {
		if u.known {
			*tx.keys[u.key] = u.was
		} else {
			delete(tx.keys, u.key)
		}
	}
	tx.budget.Force(before.bytes - tx.bytes)
	tx.undo, tx.bytes, tx.written = tx.undo[:len(before.undo)], before.bytes, before.written
}

// Get returns the value of a key, and reads it from the store if necessary.
func (tx *TxnBuffer) Get(key []byte) (value []byte, exists bool, err error) {
	e := tx.lookup(key)
	if e == nil {
		if err := tx.Prepare([][]byte{key}); err != nil {
			return nil, false, err
		}
		e = tx.lookup(key)
	}
	return e.value, e.exists, nil
}

// Prepare reads all keys that are not buffered yet, in as few requests as possible.
func (tx *TxnBuffer) Prepare(keys [][]byte) error {
	var want [][]byte
	for _, key := range keys {
		if tx.keys[string(key)] == nil {
			want = append(want, key)
		}
	}
	slices.SortFunc(want, bytes.Compare)
	want = slices.CompactFunc(want, bytes.Equal)
	for part := range slices.Chunk(want, max(tx.keysMax, 1)) {
		items, revision, err := tx.fetch(part)
		if err == nil {
			err = tx.Load(items, revision)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Delete deletes keys, and returns how many of them existed. Their values do not count against the buffer's limits.
func (tx *TxnBuffer) Delete(keys [][]byte) (existed int, err error) {
	for chunk := 1024; len(keys) > 0; {
		part := keys[:min(chunk, len(keys))]
		unknown := slices.DeleteFunc(slices.Clone(part), func(key []byte) bool { return tx.keys[string(key)] != nil })
		if len(unknown) > 0 {
			items, revision, err := tx.fetch(unknown)
			if err != nil && node.ErrorOf(err).Code == "too_large" && len(part) > 1 {
				chunk = len(part) / 2
				continue
			}
			for i := range items {
				items[i].Value = nil
			}
			if err == nil {
				err = tx.Load(items, revision)
			}
			if err != nil {
				return 0, err
			}
		}
		for _, key := range part {
			if tx.lookup(key).exists {
				existed++
				if err := tx.Put(key, nil, false); err != nil {
					return 0, err
				}
			}
		}
		keys = keys[len(part):]
	}
	return existed, nil
}

// KeepDeadlines leaves a key's deadline alone if the transaction has given it the time to live that it has read.
// Rounding would otherwise extend the key's life each time. It suits only a transaction that commits without delay.
func (tx *TxnBuffer) KeepDeadlines() {
	for _, e := range tx.keys {
		if e.read && e.exists && e.ttl != 0 && e.ttl == e.ttlRead {
			e.ttlSet = false
		}
	}
}

// Put sets a key without a time to live, or deletes it if exists is false. The buffer takes ownership of value.
func (tx *TxnBuffer) Put(key, value []byte, exists bool) error {
	return tx.PutFor(key, value, exists, 0)
}

// PutFor is like Put, with a time to live; zero means none.
func (tx *TxnBuffer) PutFor(key, value []byte, exists bool, ttl uint64) error {
	err := tx.Write(key, value, exists)
	if err == nil {
		tx.Expire(key, ttl)
	}
	return err
}

// Expire sets the time to live of a buffered key.
func (tx *TxnBuffer) Expire(key []byte, ttl uint64) {
	e := tx.keys[string(key)]
	tx.remember(key, e)
	e.ttl, e.ttlSet = ttl, true
}

// Write is like Put, but keeps the key's time to live.
func (tx *TxnBuffer) Write(key, value []byte, exists bool) error {
	if len(key) > kv.KeyBytesMax || len(value) > kv.ValueBytesMax {
		return ErrTooLarge
	}
	e := tx.keys[string(key)]
	if e == nil && tx.full() {
		return tx.errParts()
	}
	more, writes := len(value), len(value)
	switch {
	case e == nil:
		more, writes = more+len(key), writes+len(key)
	case !e.written:
		more, writes = more-len(e.value), writes+len(key)
	default:
		more, writes = more-len(e.value), writes-len(e.value)
	}
	if err := tx.grow(more, writes); err != nil {
		return err
	}
	if e == nil {
		e = &bufferedKey{}
		tx.add(key, e)
	}
	tx.remember(key, e)
	e.written, e.exists, e.value = true, exists, value
	return nil
}

// full reports whether a bounded transaction has reached its limit of keys.
func (tx *TxnBuffer) full() bool { return tx.budget != nil && len(tx.keys) >= tx.keysMax }

// grow accounts for more buffered bytes, and for more bytes to be written, unless that exceeds a limit.
func (tx *TxnBuffer) grow(more, writes int) error {
	if tx.budget != nil && (tx.bytes+more > txnBytesMax || tx.written+writes > kv.CommandBytesMax || !tx.budget.Take(more)) {
		return errTxnBytes
	}
	tx.bytes, tx.written = tx.bytes+more, tx.written+writes
	return nil
}

// Bytes returns how much of its budget the buffer holds.
func (tx *TxnBuffer) Bytes() int { return tx.bytes }

// Discard empties the buffer, and releases its budget.
func (tx *TxnBuffer) Discard() {
	if tx.budget != nil {
		tx.budget.Take(-tx.bytes)
	}
	*tx = TxnBuffer{}
}

// Commit returns the command that applies the writes, on the condition that no key in the read set has changed.
func (tx *TxnBuffer) Commit() (*kv.Command, error) {
	c := &kv.Command{Op: kv.OpTxn}
	for _, key := range slices.Sorted(maps.Keys(tx.keys)) {
		e := tx.keys[key]
		if e.read {
			c.Conditions = append(c.Conditions, Unchanged([]byte(key), e.version, e.revision))
		}
		switch {
		case e.written && e.exists:
			ttl := uint64(kv.KeepTTL)
			if e.ttlSet {
				ttl = e.ttl
			}
			c.Writes = append(c.Writes, kv.TxnWrite{Op: kv.OpPut, Key: []byte(key), Value: e.value, TTL: ttl})
		case e.written:
			c.Writes = append(c.Writes, kv.TxnWrite{Op: kv.OpDelete, Key: []byte(key)})
		case e.ttlSet:
			c.Writes = append(c.Writes, kv.TxnWrite{Op: kv.OpExpire, Key: []byte(key), TTL: e.ttl})
		}
	}
	c.Wide = tx.isWide() && IsWide(c)
	if Check(c) != nil {
		return nil, tx.errParts()
	}
	return c, nil
}

// Apply executes a transaction of the store on the buffer. It does not roll back, so a command with several writes must
// be one that cannot fail.
func (tx *TxnBuffer) Apply(c *kv.Command) (*kv.Reply, error) {
	r := &kv.Reply{Status: kv.StatusOK}
	for i := range c.Conditions {
		cond := &c.Conditions[i]
		value, exists, err := tx.Get(cond.Key)
		if err != nil {
			return nil, err
		}
		holds := exists == (cond.Kind != kv.ConditionAbsent)
		if cond.Kind == kv.ConditionValue {
			holds = exists && bytes.Equal(value, cond.Value)
		}
		if !holds {
			r.Status, r.Failed, r.Value = kv.StatusConflict, uint32(i), value
			if exists {
				r.Version = 1 // any nonzero version will do
			}
			return r, nil
		}
	}
	if len(c.Reads) > 1 {
		if err := tx.Prepare(c.Reads); err != nil {
			return nil, err
		}
	}
	for _, key := range c.Reads {
		value, exists, err := tx.Get(key)
		if err != nil {
			return nil, err
		}
		it := kv.Item{Key: key, Value: value}
		if exists {
			it.Version, it.Deadline = 1, tx.keys[string(key)].ttl
		}
		r.Items = append(r.Items, it)
	}
	for i := range c.Writes {
		if status, err := tx.applyWrite(&c.Writes[i]); err != nil || status != kv.StatusOK {
			return &kv.Reply{Status: status}, err
		}
	}
	return r, nil
}

func (tx *TxnBuffer) applyWrite(w *kv.TxnWrite) (kv.Status, error) {
	if w.Op == kv.OpDelete || (w.Op == kv.OpPut && w.TTL != kv.KeepTTL) {
		return kv.StatusOK, tx.PutFor(w.Key, bytes.Clone(w.Value), w.Op == kv.OpPut, w.TTL)
	}
	old, exists, err := tx.Get(w.Key)
	if err != nil {
		return kv.StatusOK, err
	}
	var value []byte
	switch w.Op {
	case kv.OpExpire:
		if exists && changesTTL(w, tx.TTL(w.Key)) {
			tx.Expire(w.Key, w.TTL)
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
		if exists {
			if n, err = strconv.ParseInt(string(old), 10, 64); err != nil {
				return kv.StatusNotNumber, nil
			}
		}
		if sum := n + w.Delta; (sum < n) != (w.Delta < 0) {
			return kv.StatusOverflow, nil
		}
		value = strconv.AppendInt(nil, n+w.Delta, 10)
	}
	return kv.StatusOK, tx.Write(w.Key, value, true)
}

// changesTTL reports whether the store applies a kv.OpExpire to an existing key with that TTL.
func changesTTL(w *kv.TxnWrite, ttl uint64) bool {
	earlier := func(a, b uint64) bool { return a != 0 && (b == 0 || (isAbsolute(a) == isAbsolute(b) && a < b)) }
	switch w.When {
	case kv.ExpireIfNone:
		return ttl == 0
	case kv.ExpireIfAny:
		return ttl != 0
	case kv.ExpireIfLater:
		return earlier(ttl, w.TTL)
	case kv.ExpireIfSooner:
		return earlier(w.TTL, ttl)
	}
	return true
}
