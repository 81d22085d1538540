package values

import (
	"encoding/json"
	"fmt"
	"reflect"
)

// Go promotes the UnmarshalJSON of an embedded type, and encoding/json then calls nothing else. That method cannot
// reach the other fields of the outer struct, so they stay zero although the JSON has them.

func declaresUnmarshalJSON(t reflect.Type) bool {
	return Declares(t, func(t reflect.Type) (reflect.Method, bool) { return t.MethodByName("UnmarshalJSON") })
}

// undecodedMembers returns the members of a type that its promoted UnmarshalJSON cannot fill.
var undecodedMembers = Cached(func(t reflect.Type) (found []Member) {
	if t.Kind() != reflect.Struct || !implements[json.Unmarshaler](t) || declaresUnmarshalJSON(t) {
		return nil
	}

	for _, m := range Members(t) {
		decoded := false
		for depth := range m.Index {
			f := t.FieldByIndex(m.Index[:depth+1])
			decoded = decoded || f.Anonymous && declaresUnmarshalJSON(dereference(f.Type))
		}
		if !decoded && !m.Ambiguous && !m.isPlaceholder() {
			found = append(found, m)
		}
	}
	return found
})

// compareUndecoded records the data that a promoted UnmarshalJSON has skipped.
func (c *comparison) compareUndecoded(sent, back reflect.Value) {
	for _, m := range undecodedMembers(sent.Type()) {
		part, err := sent.FieldByIndexErr(m.Index)
		if err != nil || part.IsZero() || m.omits(Open(part)) {
			continue
		}
		other, err := back.FieldByIndexErr(m.Index)
		if err == nil && !other.IsZero() { // the method of an enclosing type may decode it
			continue
		}

		owner, marshalled := embeddedMarshaller(sent.Type(), &m)
		if marshalled && c.result {
			c.resendWritten(sent, owner, &m)
			continue
		}
		first := c.why == ""
		c.within(step{kind: reflect.Struct, member: &m}, c.resend, part, other)
		if first && c.why != "" {
			c.why = "needs an UnmarshalJSON on " + sent.Type().String() + ", because the promoted one would skip it"
		}
	}
}

// CheckDecoding returns an error if a value of type t can contain a field that a promoted UnmarshalJSON skips. It does
// not look inside a type that has a marshaller or declares an Unmarshal method.
func CheckDecoding(t reflect.Type) error { return checkDecoding(t, map[reflect.Type]bool{}) }

func checkDecoding(t reflect.Type, seen map[reflect.Type]bool) error {
	if seen[t] || EncodesItself(t) {
		return nil
	}
	seen[t] = true

	skipped := undecodedMembers(t)
	if len(skipped) > 0 {
		return fmt.Errorf("%s has the UnmarshalJSON of a type that it embeds, which skips the field %s; give the "+
			"embedded field a name, or declare UnmarshalJSON on %[1]s", t, skipped[0].Path)
	}
	if DecodesItself(t) {
		return nil
	}

	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		return checkDecoding(t.Elem(), seen)
	case reflect.Struct:
		for _, m := range Members(t) {
			err := checkDecoding(m.Type, seen)
			if err != nil {
				return err
			}
		}
	}
	return nil
}
