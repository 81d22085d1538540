package exact

import (
	"reflect"
	"slices"
	"unsafe"

	"github.com/seaworthy-raft/seaworthy/service/internal/values"
)

// FindNilMaps calls found for each empty map in *v that a restore would make nil, because the methods of the type owner
// do so. fields names the fields that lead from that type to the map. Digests overlook this, but a write to the map panics.
func FindNilMaps(v values.Pointer, found func(owner reflect.Type, fields []string)) {
	p := planFor(v)
	isLeftToMethods := func(n *node) bool { return n.kind == kindOwn && !n.byFields }
	if !slices.ContainsFunc(p.nodes, isLeftToMethods) {
		return
	}

	h := newHasher(p, false)
	h.visitOwn = func(n *node, at unsafe.Pointer) {
		if !isLeftToMethods(n) {
			return
		}
		back := reflect.New(n.t)
		text, err := n.marshal(at)
		if err != nil || n.unmarshal(n.methods.tag(), text, back.UnsafePointer()) != nil { // the snapshot fails
			return
		}
		search := nilMapSearch{seen: map[unsafe.Pointer]bool{}, found: func(fields []string) { found(n.t, fields) }}
		search.compare(n.value(at), back.Elem(), nil)
	}
	_, _ = h.root(p.root, addressOf(v)) // it stops at a cycle
}

type nilMapSearch struct {
	seen  map[unsafe.Pointer]bool
	found func(fields []string)
}

// compare walks a value and its restored copy, as far as they have the same parts.
func (s nilMapSearch) compare(v, back reflect.Value, fields []string) {
	if !v.IsValid() || !back.IsValid() || v.Type() != back.Type() {
		return
	}
	v = values.Open(v)
	back = values.Open(back)

	k := v.Kind()
	if k == reflect.Pointer || k == reflect.Map {
		if s.seen[v.UnsafePointer()] || v.UnsafePointer() == back.UnsafePointer() {
			return
		}
		s.seen[v.UnsafePointer()] = true
	}

	switch k {
	case reflect.Pointer, reflect.Interface:
		s.compare(v.Elem(), back.Elem(), fields)
	case reflect.Slice, reflect.Array:
		for i := range min(v.Len(), back.Len()) {
			s.compare(v.Index(i), back.Index(i), fields)
		}
	case reflect.Map:
		if v.Len() == 0 && back.IsNil() {
			s.found(fields)
		}
		for key, element := range v.Seq2() {
			s.compare(element, back.MapIndex(key), fields)
		}
	case reflect.Struct:
		for f, part := range v.Fields() {
			if !isLeftOut(f) && !values.IsStandard(f.PkgPath) {
				s.compare(part, back.FieldByIndex(f.Index), append(slices.Clip(fields), f.Name))
			}
		}
	}
}
