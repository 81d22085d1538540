package bolt

import (
	"bytes"
	"errors"
	"slices"

	"go.etcd.io/bbolt"

	"github.com/seaworthy-raft/seaworthy/kv"
)

// view is not a read transaction of bbolt. One that stays open prevents the reuse of every page that is freed meanwhile,
// and blocks all writes once the file outgrows its memory map. Instead, the first write to a key saves the old value
// under the view's own generation. The view reads in short transactions, and prefers what was saved.
type view struct {
	engine     *Engine
	file       *file
	spans      spans
	generation uint64
}

// A saved value begins with one of these bytes.
const (
	savedAbsent = iota
	savedPresent
)

// View implements kv.Engine.
func (e *Engine) View() (opened kv.View, err error) {
	err = e.read(nil, func() error {
		if e.file.unverified == nil { // otherwise nothing has changed
			if err := e.commit(); err != nil {
				return err
			}
		}
		f := e.file
		f.generation++
		v := &view{e, f, f.spans, f.generation}
		f.views, opened = append(f.views, v), v
		return nil
	})
	return opened, err
}

// preserve is called before a key of the given generation changes.
func (v *view) preserve(generation uint64, key []byte) error {
	f, name := v.file, stored(v.generation, key)
	if v.spans.generation(key) != generation || f.keys.Get(name) != nil {
		return nil
	}
	if old := f.keys.Get(stored(generation, key)); old != nil {
		return f.write(name, append([]byte{savedPresent}, old...))
	}
	return f.write(name, []byte{savedAbsent})
}

// A view examines this many keys or bytes in one transaction.
const (
	batchKeys  = 4096
	batchBytes = 256 << 10
)

// batch holds copies of keys and values, so that no visitor runs within a transaction.
type batch struct {
	bytes []byte
	sizes [][2]int
}

// Ascend implements kv.View.
func (v *view) Ascend(from, end []byte, visit func(key, value []byte) bool) error {
	if err := v.engine.awaitVerification(); err != nil {
		return err
	}
	var b batch
	var fetched extent
	for bytes.Compare(from, end) < 0 {
		long := len(b.sizes) > 0
		b.bytes, b.sizes = b.bytes[:0], b.sizes[:0]
		if err := guarded(v.engine.name, nil, func() error {
			tx, err := v.begin()
			if err != nil {
				return err
			}
			defer func() { _ = tx.Rollback() }() // it fails only for a transaction that has ended
			if name := v.spans.locate(from); long && !fetched.contains(name) {
				fetched = extent{from: name, end: readAhead(v.file.handle, tx, name, prefetch)}
			}
			from = v.read(tx.Bucket(bucket), from, end, &b)
			return nil
		}); err != nil {
			return err
		}
		rest := b.bytes
		for _, size := range b.sizes {
			if !visit(rest[:size[0]], rest[size[0]:][:size[1]]) {
				return nil
			}
			rest = rest[size[0]+size[1]:]
		}
	}
	return nil
}

func (v *view) begin() (tx *bbolt.Tx, err error) {
	v.engine.mu.Lock()
	defer v.engine.mu.Unlock()
	if !slices.Contains(v.file.views, v) {
		return nil, errors.New("bolt: the view is closed")
	}
	err = v.file.locking(func() error { tx, err = v.file.db.Begin(false); return err })
	return tx, err
}

// read fills b from the beginning of a range, and returns where the rest of the range begins.
func (v *view) read(keys *bbolt.Bucket, from, end []byte, b *batch) (rest []byte) {
	i := v.spans.find(from)
	from, end = v.spans.clip(i, from, end)
	current := seek(keys, extentOf(v.spans[i].generation, from, end))
	saved := seek(keys, extentOf(v.generation, from, end))
	for n := 0; current.key != nil || saved.key != nil; n++ {
		key, value, present := current.key, current.value, true
		if saved.key != nil && (key == nil || bytes.Compare(saved.key, key) <= 0) {
			key, value, present = saved.key, saved.value[1:], saved.value[0] == savedPresent
		}
		if n == batchKeys || len(b.bytes) >= batchBytes {
			return bytes.Clone(key)
		}
		if present {
			b.bytes = append(append(b.bytes, key...), value...)
			b.sizes = append(b.sizes, [2]int{len(key), len(value)})
		}
		current.pass(key)
		saved.pass(key)
	}
	return end
}

// cursor iterates over an extent. key is nil at its end.
type cursor struct {
	extent
	*bbolt.Cursor
	key, value []byte
}

func seek(keys *bbolt.Bucket, x extent) *cursor {
	c := &cursor{extent: x, Cursor: keys.Cursor()}
	c.arrive(c.Seek(x.from))
	return c
}

// pass advances the cursor if it is at key.
func (c *cursor) pass(key []byte) {
	if c.key != nil && bytes.Equal(c.key, key) {
		c.arrive(c.Next())
	}
}

func (c *cursor) arrive(name, value []byte) {
	c.key, c.value = nil, value
	if name != nil && bytes.Compare(name, c.end) < 0 {
		c.key = name[c.prefix:]
	}
}

// Close implements kv.View.
func (v *view) Close() error {
	v.engine.mu.Lock()
	defer v.engine.mu.Unlock()
	f := v.file
	if i := slices.Index(f.views, v); i >= 0 {
		f.views = slices.Delete(f.views, i, i+1)
		f.garbage = slices.Insert(f.garbage, 0, garbage{extent: extentOf(v.generation, nil, lastKey)})
		v.engine.maybeReclaim()
	}
	return nil
}
