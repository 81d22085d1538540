package values

import (
	"bytes"
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// If a struct embeds two types with marshallers, Go promotes neither method. Senders and receivers then treat the fields
// of those types as the struct's own, so there is no place for the JSON of the marshallers. One rule stands in for it:
// such a type is sent as its exported fields, in a result after a round trip through its own JSON. Those fields must give
// the same JSON as the original value, or else the value is not sent.

// withSentFields returns a struct with the fields that are sent for v, or the zero value and an error. It does not change v.
func withSentFields(v reflect.Value, result bool) (reflect.Value, error) {
	t := v.Type()
	embedded := embeddedMarshallers(t)
	if len(embedded) == 0 {
		return v, nil
	}

	sent := reflect.New(t).Elem()
	sent.Set(v)
	for _, e := range embedded {
		part, err := v.FieldByIndexErr(e.Index)
		if err != nil || part.IsZero() { // it has no data
			continue
		}

		fields, ok := sentFields(reflect.Indirect(Open(part)), result)
		// A promoted Unmarshal method would take the plain fields for the JSON of its marshaller.
		misread := DecodesItself(fields.Type()) && decoderSource(t) != nil
		if !ok || misread {
			return reflect.New(t).Elem(), fmt.Errorf("%s embeds %s, which cannot be sent as plain fields, and Go does not "+
				"promote its marshaller; give that field a name", t, e.Type)
		}
		if part.Kind() == reflect.Pointer {
			fields = fields.Addr()
		}
		unsharedField(sent, e.Index).Set(fields)
	}
	return sent, nil
}

// sentFields applies the rule to one embedded struct, which must have an address.
func sentFields(v reflect.Value, result bool) (fields reflect.Value, ok bool) {
	text, source, err := readBack(v)
	if !result { // the replica needs the values that a marshaller would mask
		source = v
	} else if err != nil {
		return v, false
	}

	fields = reflect.New(v.Type()).Elem()
	for _, m := range Members(v.Type()) {
		part, err := source.FieldByIndexErr(m.Index)
		if err == nil {
			unsharedField(fields, m.Index).Set(Open(part))
		}
	}
	if reflect.DeepEqual(fields.Interface(), v.Interface()) { // its JSON may still vary, as with the order of a map
		return fields, true
	}
	again, _, _ := readBack(fields)
	return fields, bytes.Equal(again, text)
}

// unsharedField returns a nested field of v for setting. It gives the embedded pointers on the way copies of their own.
func unsharedField(v reflect.Value, index []int) reflect.Value {
	for _, i := range index {
		if v.Kind() == reflect.Pointer && !v.IsNil() {
			shared := v.Elem()
			v.SetZero()
			allocated(v).Set(shared)
		}
		v = Open(allocated(v).Field(i))
	}
	return v
}

// embeddedMarshallers returns the outermost structs with a marshaller whose fields count as those of t.
var embeddedMarshallers = Cached(func(t reflect.Type) (found []Member) {
	var visit func(chain []reflect.Type, index []int)
	visit = func(chain []reflect.Type, index []int) {
		for f := range chain[len(chain)-1].Fields() {
			inner := dereference(f.Type)
			name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
			at := slices.Concat(index, f.Index)
			switch {
			case !f.Anonymous || name != "" || inner.Kind() != reflect.Struct || slices.Contains(chain, inner):
			case HasOwnMarshaller(inner):
				found = append(found, Member{Index: at, Type: f.Type})
			default:
				visit(append(chain, inner), at)
			}
		}
	}
	visit([]reflect.Type{t}, nil)
	return found
})
