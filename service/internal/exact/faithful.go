package exact

import (
	"reflect"
	"slices"
	"unsafe"
)

// A type with methods in both directions may still write a mask, or round what it has. Such a value is stored as its
// fields instead, behind a tagFields. The digest stays that of what its marshaller writes.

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

	// It may also build an index of pointers into a slice, which would come back as pointers to copies.
	parts := n.plain.reachable(func(field) bool { return true })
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

// faithful writes a value through its methods if those give it back, and otherwise as its fields.
func (e *encoder) faithful(n *node, p unsafe.Pointer, depth int) {
	if n.value(p).IsZero() {
		return
	}
	text, err := n.marshal(p)
	if err != nil {
		e.fail("%w", err)
	}

	if e.comesBack(n, p, text) {
		e.b = n.appendOwn(e.b, text, n.zero != nil && slices.Equal(text, n.zero))
		e.doubtful = true
		return
	}
	e.b = append(e.b, tagFields)
	e.value(n.plain, p, depth)
}

// comesBack reports whether decoding text gives the value at p, apart from sharing and the difference between nil and
// empty. A value with a cycle counts as coming back, because only its methods know how to compare it.
func (e *encoder) comesBack(n *node, p unsafe.Pointer, text []byte) bool {
	if e.comparer == nil {
		e.comparer = &hasher{emptyIsNil: true, byFields: true, cursors: make(cursors, len(e.cursors)), known: map[object]summary{}}
	}
	defer clear(e.comparer.known)

	want, tangled := e.comparer.root(n.plain, p)
	if tangled != nil {
		return true
	}
	back := reflect.New(n.t).UnsafePointer()
	if n.unmarshal(n.methods.tag(), slices.Clone(text), back) != nil {
		return false
	}
	got, tangled := e.comparer.root(n.plain, back)
	return tangled == nil && got == want
}

// storedFields reads what follows a tagFields. The type may have lost its methods since.
func (d *decoder) storedFields(n *node, p unsafe.Pointer, depth int) {
	d.take(1)
	if n.kind == kindOwn {
		n = n.plain
	}
	d.value(n, p, depth+1)
}
