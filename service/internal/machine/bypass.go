package machine

import (
	"encoding/json"
	"reflect"
	"slices"
	"sync"
	"unsafe"

	"github.com/seaworthy-raft/seaworthy/service/internal/exact"
	"github.com/seaworthy-raft/seaworthy/service/internal/stablejson"
)

// encoding/json bypasses a marshaller in two cases, and writes the plain value instead. Go promotes no method from a
// struct that embeds two types which have it, and a method with a pointer receiver is not called for a value in an
// interface or a map. Clients may rely on the form of that JSON. So the form stays, and the value is replaced by a copy
// without what its marshaller hides.

// Conceal returns v, or a copy whose JSON has nothing that a marshaller within it hides.
func Conceal(v exact.Pointer) exact.Pointer {
	if concealed, ok := ConcealValue(reflect.ValueOf(v)); ok {
		return concealed.Interface()
	}
	return v
}

// ConcealValue is like Conceal. It reports whether it has made a copy.
func ConcealValue(pointer reflect.Value) (_ reflect.Value, copied bool) {
	var c concealer
	return c.value(pointer, true)
}

// concealer walks what encoding/json and the corrections of a result would send.
type concealer struct {
	depth   int
	entered map[reference]bool // the deep references on the path
}

type reference struct {
	t      reflect.Type
	p      unsafe.Pointer
	length int
}

// value returns a copy of v and true, if something in it must be hidden. addressable says how JSON sees v.
func (c *concealer) value(v reflect.Value, addressable bool) (reflect.Value, bool) {
	t := v.Type()
	if !mayBypass(t, addressable) || v.IsZero() {
		return v, false
	}
	v = open(v)
	if marshals(t, true) && !marshals(t, addressable) && !isPromoted(t) {
		return c.bypassed(v, addressable)
	}
	return c.parts(v, addressable)
}

func isPromoted(t reflect.Type) bool {
	_, promoted := exact.PromotedFromStandard(t)
	return promoted
}

// bypassed is like value, for one whose own marshaller JSON does not call.
func (c *concealer) bypassed(v reflect.Value, addressable bool) (reflect.Value, bool) {
	shown, hides := withoutHidden(v)
	if further, copied := c.parts(shown, addressable); copied {
		return further, true
	}
	return shown, hides
}

func (c *concealer) parts(v reflect.Value, addressable bool) (result reflect.Value, copied bool) {
	if k := v.Kind(); k == reflect.Pointer || k == reflect.Map || k == reflect.Slice {
		if !c.enter(v) { // encoding/json refuses a cycle
			return v, false
		}
		defer c.leave(v)
	}

	result = v
	replace := func() reflect.Value {
		if !copied {
			result = shallowCopy(v)
			copied = true
		}
		return result
	}
	switch v.Kind() {
	case reflect.Interface:
		if part, ok := c.value(v.Elem(), false); ok {
			replace().Set(part)
		}
	case reflect.Pointer:
		if part, ok := c.value(v.Elem(), true); ok {
			replace().Elem().Set(part)
		}
	case reflect.Slice, reflect.Array:
		for i := range v.Len() {
			if part, ok := c.value(v.Index(i), addressable || v.Kind() == reflect.Slice); ok {
				replace().Index(i).Set(part)
			}
		}
	case reflect.Map:
		for key, element := range v.Seq2() {
			if part, ok := c.value(element, false); ok {
				replace().SetMapIndex(key, part)
			}
		}
	case reflect.Struct:
		for _, f := range sentFields(v.Type()) {
			if part, ok := c.field(f, open(v.Field(f.Index[0])), addressable); ok {
				open(replace().Field(f.Index[0])).Set(part)
			}
		}
	}
	return result, copied
}

// field is like value, for a field of a struct whose fields JSON writes.
func (c *concealer) field(f reflect.StructField, v reflect.Value, addressable bool) (reflect.Value, bool) {
	switch {
	case !embedsMarshaller(f):
		return c.value(v, addressable)
	case v.Kind() == reflect.Struct:
		return c.bypassed(v, addressable)
	case v.IsNil() || !c.enter(v):
		return v, false
	}
	defer c.leave(v)

	part, copied := c.bypassed(open(v.Elem()), true)
	return open(part).Addr(), copied
}

// referencesFree is the depth to which a walk does not look for cycles.
const referencesFree = 8

// enter reports whether v is not yet on the path. If so, call leave afterwards.
func (c *concealer) enter(v reflect.Value) bool {
	if c.depth >= referencesFree {
		if c.entered[referenceOf(v)] {
			return false
		}
		if c.entered == nil {
			c.entered = map[reference]bool{}
		}
		c.entered[referenceOf(v)] = true
	}
	c.depth++
	return true
}

func (c *concealer) leave(v reflect.Value) {
	c.depth--
	delete(c.entered, referenceOf(v))
}

func referenceOf(v reflect.Value) reference {
	r := reference{t: v.Type(), p: v.UnsafePointer()}
	if v.Kind() == reflect.Slice {
		r.length = v.Len()
	}
	return r
}

// shallowCopy returns a copy of v that has an address, and whose direct parts can be replaced without changing v.
func shallowCopy(v reflect.Value) reflect.Value {
	t := v.Type()
	result := reflect.New(t).Elem()
	switch t.Kind() {
	case reflect.Pointer:
		result.Set(reflect.New(t.Elem()))
		result.Elem().Set(v.Elem())
	case reflect.Slice:
		result.Set(reflect.AppendSlice(reflect.MakeSlice(t, 0, v.Len()), v))
	case reflect.Map:
		result.Set(reflect.MakeMapWithSize(t, v.Len()))
		for key, element := range v.Seq2() {
			result.SetMapIndex(key, element)
		}
	default:
		result.Set(v)
	}
	return result
}

// withoutHidden returns a copy of v and true, if its marshaller hides a field, or the whole of another kind of value.
// Such a part becomes what a client decodes from the marshaller's output, which is a mask or zero.
func withoutHidden(v reflect.Value) (_ reflect.Value, hides bool) {
	back, _ := throughJSON(v)
	if v.Kind() != reflect.Struct {
		if IsHidden(v) {
			return back, true
		}
		return v, false
	}

	result := shallowCopy(v)
	for _, f := range sentFields(v.Type()) {
		i := f.Index[0]
		part := open(v.Field(i))
		decoded := open(back.Field(i))
		if !reflect.DeepEqual(part.Interface(), decoded.Interface()) && !shows(part, withField(v, i, marshalCopy), 0) {
			open(result.Field(i)).Set(decoded)
			hides = true
		}
	}
	return result, hides
}

// throughJSON returns as much of v as its JSON restores, and reports whether that has decoded without an error.
func throughJSON(v reflect.Value) (back reflect.Value, ok bool) {
	defer survive(new(error))
	back = reflect.New(v.Type()).Elem()
	text := marshalCopy(v)
	return back, text != nil && json.Unmarshal(text, back.Addr().Interface()) == nil
}

// sentFields returns the fields of a struct that JSON writes, or whose own fields it writes.
func sentFields(t reflect.Type) (fields []reflect.StructField) {
	for f := range t.Fields() {
		if f.Tag.Get("json") != "-" && (f.IsExported() || f.Anonymous && indirect(f.Type).Kind() == reflect.Struct) {
			fields = append(fields, f)
		}
	}
	return fields
}

// embedsMarshaller reports whether JSON writes the fields of an embedded struct although that has a marshaller.
func embedsMarshaller(f reflect.StructField) bool {
	t := indirect(f.Type)
	tag := f.Tag.Get("json")
	inline := f.Anonymous && (tag == "" || tag[0] == ',') && t.Kind() == reflect.Struct
	return inline && stablejson.EncodesItself(t) && !exact.IsStandard(t.PkgPath()) && !isPromoted(t)
}

func indirect(t reflect.Type) reflect.Type {
	if t.Kind() == reflect.Pointer {
		return t.Elem()
	}
	return t
}

// placedType is a type at a place where its values have an address, or have none.
type placedType struct {
	t           reflect.Type
	addressable bool
}

var bypassing sync.Map // of bool, by placedType

// mayBypass reports whether JSON can bypass a marshaller within a value of type t.
func mayBypass(t reflect.Type, addressable bool) bool {
	known, ok := bypassing.Load(placedType{t, addressable})
	if !ok {
		known = findBypass(t, addressable, map[placedType]bool{})
		bypassing.Store(placedType{t, addressable}, known)
	}
	return known.(bool)
}

func findBypass(t reflect.Type, addressable bool, seen map[placedType]bool) bool {
	if seen[placedType{t, addressable}] {
		return false
	}
	seen[placedType{t, addressable}] = true
	if marshals(t, true) && !isPromoted(t) {
		return !marshals(t, addressable)
	}

	switch t.Kind() {
	case reflect.Interface:
		return true
	case reflect.Pointer, reflect.Slice, reflect.Map:
		return findBypass(t.Elem(), t.Kind() != reflect.Map, seen)
	case reflect.Array:
		return findBypass(t.Elem(), addressable, seen)
	case reflect.Struct:
		return slices.ContainsFunc(sentFields(t), func(f reflect.StructField) bool {
			return embedsMarshaller(f) || findBypass(f.Type, addressable, seen)
		})
	}
	return false
}
