package exact

import (
	"reflect"
	"slices"
	"unsafe"

	"github.com/seaworthy-raft/seaworthy/service/internal/values"
)

// A struct with methods in both directions may still write a mask, or round what it has. If the struct is simple, such a
// value is stored as a tagFields and its fields, and its methods have no part in restoring it. Any other type is left to
// its methods, because only they know which objects it shares. The digest is always that of the text.
//
// Unmarshal may be slow, so it does not run while the state is locked. Save with Options.Draft stores the fields of every
// simple value, and Refine then keeps them only where they are needed.

// Refine returns the final encoding for a draft. It decodes that into *v, which must be zero, with read, which is
// Decode or Verify.
func Refine(draft []byte, v values.Pointer, read func([]byte, values.Pointer) error) (b []byte, err error) {
	if err := read(draft, v); err != nil {
		return nil, err
	}
	p := planFor(v)
	e := &encoder{b: make([]byte, 0, len(draft)), sortable: sortedMax, saving: true, byFields: true, checksMethods: true,
		comparer: newHasher(p, false), arrayEnds: map[uintptr]bool{}}
	e.comparer.byFields = true
	return encode(p, addressOf(v), e)
}

// isSimple reports whether a type consists of numbers, strings, bytes, times and pointers to the first three. Such a
// type cannot contain itself, or have an index of its own parts.
func (n *node) isSimple() bool {
	switch n.kind {
	case kindBool, kindInt, kindUint, kindFloat, kindString, kindBytes, kindByteArray, kindTime, kindBinary:
		return true
	case kindIgnored:
		return IsMutex(n.t)
	case kindPointer:
		return slices.Contains([]kind{kindInt, kindUint, kindFloat, kindString, kindBytes, kindByteArray}, n.elem.kind)
	case kindArray:
		return n.elem.isSimple()
	case kindOwn:
		// Unmarshal may rebuild the fields that are left out.
		return !leavesOut(n.t, map[reflect.Type]bool{}) && n.plain.isSimple()
	case kindStruct:
		// The standard library may change its private fields.
		return !slices.ContainsFunc(n.fields, func(f field) bool { return f.standard || !f.isSimple() })
	}
	return false
}

// hasPointers reports whether the fields of a kindOwn lead to a pointer. A key cannot have one, because it is moved after
// it has been written.
func (n *node) hasPointers() bool {
	isPointer := func(f field) bool { return f.kind == kindPointer }
	return slices.ContainsFunc(n.plain.reachable(func(field) bool { return true }), isPointer)
}

// faithful writes a simple value through its methods if those are known to give it back, and otherwise its fields.
func (e *encoder) faithful(n *node, p unsafe.Pointer, depth int) {
	if n.value(p).IsZero() {
		return
	}
	e.doubtful = true
	if e.comparer != nil {
		text, err := n.marshal(p)
		if err != nil {
			e.fail("%w", err)
		}
		if e.comesBack(n, p, text) {
			e.b = n.appendOwn(e.b, text, n.zero != nil && slices.Equal(text, n.zero))
			return
		}
	}
	e.drafted = true
	e.b = append(e.b, tagFields)
	e.value(n.plain, p, depth)
}

// comesBack reports whether decoding text gives the value at p.
func (e *encoder) comesBack(n *node, p unsafe.Pointer, text []byte) bool {
	back := reflect.New(n.t).UnsafePointer()
	if n.unmarshal(n.methods.tag(), slices.Clone(text), back) != nil {
		return false
	}
	defer clear(e.comparer.known)
	return e.comparer.value(n.plain, back, 0) == e.comparer.value(n.plain, p, 0)
}

// storedFields reads a tagFields and what follows it. The type may have lost its methods since.
func (d *decoder) storedFields(n *node, p unsafe.Pointer, depth int) {
	d.take(1)
	if n.kind == kindOwn {
		n.value(p).SetZero()
		n = n.plain
	}
	d.value(n, p, depth+1)
}
