package bolt

import (
	"bytes"
	"slices"
	"sort"
)

// A large file is verified in the background. Until that has ended nothing is committed, because bbolt could overwrite a
// page that is both free and in use. Reads do not go through bbolt meanwhile. They walk the tree themselves, and verify
// every page that they depend on.

// backgroundBytesMin is the size of a file from which it is verified in the background.
const backgroundBytesMin = 16 << 20

// unverified is a file whose free list and root have been verified, but not the tree of its keys.
type unverified struct {
	root   uint64
	rest   *verifier // continues the verification
	reader *verifier // walks
}

// verifyInBackground finishes the verification, and then lets the engine write.
func (e *Engine) verifyInBackground(u *unverified) {
	u.rest.stop = e.closed
	e.damage = u.rest.verifyTree(u.root, 1, nil, nil)
	close(e.verified)
	_ = e.do(nil, func() error { return nil }) // the next operation returns the error
}

// A walk visits the names in [from, end).
type walk struct {
	from, end []byte
	reverse   bool
	visit     func(name, value []byte) bool
}

// walk visits what lies below a page, whose keys begin with first and are less than limit, unless those are nil. It ends
// only at a key of a leaf, or at the end of the tree. A corrupt key in a branch therefore cannot hide a page: the walk
// enters that page, and finds that it begins with another key.
func (v *verifier) walk(w *walk, id uint64, depth int, first, limit []byte) (more bool, err error) {
	p, elements, err := v.node(id, depth, first)
	if err != nil {
		return false, err
	}
	keys := make([][]byte, len(elements), len(elements)+1)
	for i, e := range elements {
		keys[i], err = p.bytes(e.keyAt, e.keyLength)
		if err != nil {
			return false, err
		}
		if e.flags != 0 || (i > 0 && bytes.Compare(keys[i-1], keys[i]) >= 0) || (limit != nil && bytes.Compare(keys[i], limit) >= 0) {
			return false, damagedPage(id, "has a corrupt element %d", i)
		}
	}
	at, step := sort.Search(len(keys), func(i int) bool { return bytes.Compare(keys[i], w.from) > 0 })-1, 1
	if w.reverse {
		at, _ = slices.BinarySearchFunc(keys, w.end, bytes.Compare)
		step = -1
	}
	keys, more = append(keys, limit), true
	for i := min(max(at, 0), len(elements)-1); i >= 0 && i < len(elements) && more && err == nil; i += step {
		switch e := elements[i]; {
		case p.kind == branchPage:
			more, err = v.walk(w, e.child, depth+1, keys[i], keys[i+1])
		case bytes.Compare(keys[i], w.from) < 0:
			more = !w.reverse
		case bytes.Compare(keys[i], w.end) >= 0:
			more = w.reverse
		default:
			var value []byte
			if value, err = p.bytes(e.valueAt(), e.valueLength); err == nil {
				more = w.visit(keys[i], value)
			}
		}
	}
	return more, err
}

// scan visits the names of a range, and reports whether visit has always returned true. In reverse it needs a
// transaction that has deleted nothing.
func (f *file) scan(from, end []byte, reverse bool, visit func(name, value []byte) bool) (more bool, err error) {
	more = true
	switch u := f.unverified; {
	case u != nil:
		_, err = u.reader.walk(&walk{from, end, reverse, func(name, value []byte) bool {
			more = visit(name, value)
			return more
		}}, u.root, 1, nil, nil)
	case f.keys == nil:
	case reverse:
		c := f.keys.Cursor()
		var k, v []byte
		if after, _ := c.Seek(end); after == nil {
			k, v = c.Last()
		} else {
			k, v = c.Prev()
		}
		for ; k != nil && bytes.Compare(k, from) >= 0; k, v = c.Prev() {
			if !visit(k, v) {
				return false, nil
			}
		}
	default:
		c := f.keys.Cursor()
		for k, v := c.Seek(from); k != nil && bytes.Compare(k, end) < 0; k, v = c.Next() {
			if !visit(k, v) {
				return false, nil
			}
		}
	}
	return more && err == nil, err
}

// get returns a copy of the value of a name, or nil.
func (f *file) get(name []byte) (value []byte, err error) {
	if f.unverified == nil && f.keys != nil {
		return bytes.Clone(f.keys.Get(name)), nil
	}
	_, err = f.scan(name, append(slices.Clip(name), 0), false, func(_, v []byte) bool {
		value = bytes.Clone(v)
		return false
	})
	return value, err
}

// seek returns a copy of the first name that is not less than from, or nil.
func (f *file) seek(from []byte) (name []byte, err error) {
	_, err = f.scan(from, lastKey, false, func(k, _ []byte) bool {
		name = bytes.Clone(k)
		return false
	})
	return name, err
}
