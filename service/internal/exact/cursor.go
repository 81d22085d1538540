package exact

import (
	"reflect"
	"unsafe"
)

// cursor walks through a map. It holds copies of the entries, because those have no address.
//
// The strings and objects of a large map are scattered, and waiting for each in turn takes most of the time. The cursor
// therefore copies a batch of entries, and first touches what they point to, so that the processor fetches it in parallel.
type cursor struct {
	k, e unsafe.Pointer // the current key and element

	n           *node
	iter        reflect.MapIter
	keys, elems []reflect.Value
	addresses   [2][]unsafe.Pointer // of keys and of elems
	at, filled  int
	left        int // entries that are not copied yet
	sink        byte
}

const (
	batchMax      = 64
	batchBytesMax = 16 << 10
	// largeMap is a number of entries from which a map is unlikely to be in the processor's cache.
	largeMap = 4096
)

// cursors keeps the unused cursors of each node, so that many small maps allocate nothing.
type cursors [][]*cursor

// take returns a cursor with room for one entry.
func (all cursors) take(n *node) *cursor {
	if free := all[n.id]; len(free) > 0 {
		all[n.id] = free[:len(free)-1]
		return free[len(free)-1]
	}
	c := &cursor{n: n}
	c.grow()
	return c
}

func (all cursors) release(c *cursor) { all[c.n.id] = append(all[c.n.id], c) }

func (c *cursor) grow() {
	key, elem := reflect.New(c.n.key.t), reflect.New(c.n.elem.t)
	c.keys, c.elems = append(c.keys, key.Elem()), append(c.elems, elem.Elem())
	c.addresses = [2][]unsafe.Pointer{append(c.addresses[0], key.UnsafePointer()), append(c.addresses[1], elem.UnsafePointer())}
}

func (c *cursor) start(m reflect.Value) {
	c.iter.Reset(m)
	c.at, c.filled, c.left = 0, 0, m.Len()
	for c.left >= largeMap && len(c.keys) < batchMax && uintptr(len(c.keys))*(c.n.key.size+c.n.elem.size) < batchBytesMax {
		c.grow()
	}
}

func (c *cursor) next() bool {
	if c.at == c.filled {
		for c.at, c.filled = 0, 0; c.filled < min(len(c.keys), c.left) && c.iter.Next(); c.filled++ {
			c.keys[c.filled].SetIterKey(&c.iter)
			c.elems[c.filled].SetIterValue(&c.iter)
		}
		c.left -= c.filled
		if c.filled == 0 {
			return false
		} else if c.filled > 1 {
			c.sink += touch(c.n.key, c.addresses[0][:c.filled], 0, 2) + touch(c.n.elem, c.addresses[1][:c.filled], 0, 2)
		}
	}
	c.k, c.e = c.addresses[0][c.at], c.addresses[1][c.at]
	c.at++
	return true
}

// touch reads a byte of everything that the values at an offset from each of all point to, through a number of levels.
// The byte may belong to a mutex.
//
//go:norace
func touch(n *node, all []unsafe.Pointer, offset uintptr, levels int) (sum byte) {
	switch {
	case n.kind == kindStruct:
		for i := range n.fields {
			sum += touch(n.fields[i].node, all, offset+n.fields[i].offset, levels)
		}
	case n.kind == kindString || n.kind == kindBytes || (n.kind == kindSlice && n.elem.size > 0):
		for _, p := range all {
			if s := *(*string)(unsafe.Add(p, offset)); s != "" { // a slice begins like a string
				sum += s[0]
			}
		}
	case n.kind == kindPointer && n.elem.size > 0:
		targets := make([]unsafe.Pointer, 0, batchMax)
		for _, p := range all {
			if target := *(*unsafe.Pointer)(unsafe.Add(p, offset)); target != nil {
				sum, targets = sum+*(*byte)(target), append(targets, target)
			}
		}
		if levels > 1 {
			sum += touch(n.elem, targets, 0, levels-1)
		}
	}
	return sum
}
