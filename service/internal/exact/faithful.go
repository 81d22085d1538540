package exact

import (
	"reflect"
	"slices"
	"unsafe"

	"github.com/seaworthy-raft/seaworthy/service/internal/values"
)

// A type with methods in both directions may still write a mask, or round what it has. Such a value is stored as a
// tagFields, its text and its fields. A decoder takes from the text whatever that gives back, because Unmarshal may also
// intern a pointer or derive a field, and the rest from the fields. The digest stays that of the text.
//
// Unmarshal may be slow, so it does not run while the state is locked. Save with Options.Draft stores every such value in
// both forms, and Refine then keeps the fields only where they are needed.

// Refine returns the final encoding for a draft. It decodes that into *v, which must be zero, with read, which is
// Decode or Verify.
func Refine(draft []byte, v values.Pointer, read func([]byte, values.Pointer) error) (b []byte, err error) {
	if err := read(draft, v); err != nil {
		return nil, err
	}
	e := &encoder{b: make([]byte, 0, len(draft)), sortable: sortedMax, saving: true, byFields: true, checksMethods: true,
		refining: true, arrayEnds: map[uintptr]bool{}}
	return encode(planFor(v), addressOf(v), e)
}

// mayStoreFields reports whether the fields of a kindOwn would be at least as good as its methods.
func (n *node) mayStoreFields() bool {
	if n.methods != withText && n.methods != withJSON {
		return false
	}
	// Unmarshal may rebuild the fields that are left out, and the standard library may change its own.
	isStandard := func(f field) bool { return f.standard }
	if leavesOut(n.t, map[reflect.Type]bool{}) || slices.ContainsFunc(n.plain.fields, isStandard) || checkNode(n.plain) != nil {
		return false
	}

	// A number that defines its own equality, as a decimal does, has many forms of one value, and its text is one of them.
	parts := n.plain.reachable(func(field) bool { return true })
	isText := func(f field) bool {
		return f.kind == kindString || f.kind == kindBytes || f.kind == kindByteArray || f.kind == kindOwn
	}
	_, equal := reflect.PointerTo(n.t).MethodByName("Equal")
	_, ordered := reflect.PointerTo(n.t).MethodByName("Cmp")
	if (equal || ordered) && n.plain.kind == kindStruct && !slices.ContainsFunc(parts, isText) {
		return false
	}

	// Unmarshal may also build an index of pointers into a slice, which would come back as pointers to copies.
	for _, holder := range parts {
		if holder.kind == kindPointer {
			continue
		}
		for _, held := range holder.parts() {
			pointsTo := func(f field) bool { return f.kind == kindPointer && f.elem == held.node }
			if held.t.Kind() == reflect.Struct && held.kind != kindTime && held.kind != kindBinary && slices.ContainsFunc(parts, pointsTo) {
				return false
			}
		}
	}
	return true
}

// hasObjects reports whether the fields of a kindOwn lead to a pointer or a map. A key cannot have those, because it is
// moved after it has been written.
func (n *node) hasObjects() bool {
	isObject := func(f field) bool { return f.kind == kindPointer || f.kind == kindMap }
	return slices.ContainsFunc(n.plain.reachable(func(field) bool { return true }), isObject)
}

// faithful writes a value with methods, and also its fields unless the methods are known to give it back.
func (e *encoder) faithful(n *node, p unsafe.Pointer, depth int) {
	if n.value(p).IsZero() {
		return
	}
	text, err := n.marshal(p)
	if err != nil {
		e.fail("%w", err)
	}
	e.doubtful = true
	if e.comparer == nil {
		e.comparer = newComparer(len(e.cursors))
	}

	// Only its methods know how to copy a value with a cycle.
	want, tangled := e.comparer.sum(n.plain, p)
	if tangled != nil || (e.refining && e.comesBack(n, text, want)) {
		e.b = n.appendOwn(e.b, text, n.zero != nil && slices.Equal(text, n.zero))
		return
	}
	e.drafted = true
	e.b = n.appendOwn(append(e.b, tagFields), text, false)
	e.value(n.plain, p, depth)
}

// comesBack reports whether decoding text gives a value whose fields have a sum.
func (e *encoder) comesBack(n *node, text []byte, want uint64) bool {
	back := reflect.New(n.t).UnsafePointer()
	if n.unmarshal(n.methods.tag(), slices.Clone(text), back) != nil {
		return false
	}
	got, tangled := e.comparer.sum(n.plain, back)
	return tangled == nil && got == want
}

// newComparer returns a hasher that sees through methods, and overlooks the difference between nil and empty.
func newComparer(nodes int) *hasher {
	return &hasher{emptyIsNil: true, byFields: true, cursors: make(cursors, nodes), known: map[object]summary{}}
}

// sum hashes one value, and forgets its objects.
func (h *hasher) sum(n *node, p unsafe.Pointer) (uint64, error) {
	defer clear(h.known)
	return h.root(n, p)
}

// storedFields reads what follows a tagFields. The type may have lost its methods since.
func (d *decoder) storedFields(n *node, p unsafe.Pointer, depth int) {
	tag := d.take(2)[1]
	d.require(tag == tagText || tag == tagJSON)
	text := d.bytes()
	if n.kind != kindOwn {
		d.value(n, p, depth+1)
		return
	}

	n.value(p).SetZero()
	d.value(n.plain, p, depth+1)
	d.spend(1, n.size)
	back := reflect.New(n.t).UnsafePointer()
	if n.unmarshal(tag, slices.Clone(text), back) == nil { // a mask need not be readable
		d.preferDecoded(n.plain, p, back)
	}
}

// preferDecoded replaces the parts of the value at p by those at back that are equal, or that the encoding lacks.
func (d *decoder) preferDecoded(n *node, p, back unsafe.Pointer) {
	if d.comparer == nil {
		d.comparer = newComparer(len(d.cursors))
	}
	stored, tangled := d.comparer.sum(n, p)
	decoded, otherTangled := d.comparer.sum(n, back)
	// A part without data stays as it is, because it may be empty rather than nil.
	if tangled == nil && otherTangled == nil && stored == decoded && stored != 0 && n.kind != kindStruct {
		n.value(p).Set(n.value(back))
		return
	}

	for i := range n.fields {
		f := &n.fields[i]
		part := unsafe.Add(p, f.offset)
		if bound := d.bindings[n.id].fields; bound != nil && !slices.Contains(bound, f) {
			f.value(part).Set(f.value(unsafe.Add(back, f.offset)))
		} else if f.kind != kindOwn { // such a part has been through its own methods
			d.preferDecoded(f.node, part, unsafe.Add(back, f.offset))
		}
	}
}
