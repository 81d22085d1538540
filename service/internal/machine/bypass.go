package machine

import (
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/seaworthy-raft/seaworthy/service/internal/stablejson"
)

// CheckMarshallers returns an error if a result, an event or an error has a struct that embeds several types with
// marshallers. Go promotes none of those, so encoding/json writes the fields that they would hide. Released services may
// rely on that JSON, so the error is only a warning.
func (d *Definition[S]) CheckMarshallers() error {
	results := map[string]reflect.Type{}
	if d.JSON {
		for name, op := range d.Ops {
			results[name] = op.Result
		}
	}

	var errs []error
	seen := map[reflect.Type]bool{}
	for _, types := range []map[string]reflect.Type{results, d.Streams, d.Errors} {
		for _, name := range slices.Sorted(maps.Keys(types)) {
			errs = append(errs, checkMarshallers(types[name], name, seen))
		}
	}
	return errors.Join(errs...)
}

func checkMarshallers(t reflect.Type, path string, seen map[reflect.Type]bool) error {
	if t == nil || seen[t] || stablejson.EncodesItself(t) {
		return nil
	}
	seen[t] = true

	var errs []error
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		return checkMarshallers(t.Elem(), path, seen)
	case reflect.Struct:
		for _, m := range stablejson.Members(t) {
			for depth := 1; depth < len(m.Index); depth++ {
				embedded := t.FieldByIndex(m.Index[:depth]).Type
				if embedded.Kind() == reflect.Pointer {
					embedded = embedded.Elem()
				}
				if stablejson.EncodesItself(embedded) {
					return fmt.Errorf("%s: %s embeds several types with marshallers, so JSON ignores that of %s and "+
						"sends all its exported fields; give the embedded fields names", path, t, embedded)
				}
			}
			errs = append(errs, checkMarshallers(m.Type, path+"."+m.Path, seen))
		}
	}
	return errors.Join(errs...)
}

// placedType is a type at a place where its values have an address, or have none.
type placedType struct {
	t           reflect.Type
	addressable bool
}

// skipsMarshaller reports whether t has a map whose values encoding/json writes without calling a marshaller in them,
// because that has a pointer receiver. CheckJSON refuses such a map, but not in a field that JSON drops.
func skipsMarshaller(t reflect.Type, addressable bool, seen map[placedType]bool) bool {
	if seen[placedType{t, addressable}] || marshals(t, addressable) {
		return false
	}
	if marshals(t, true) {
		return true
	}
	seen[placedType{t, addressable}] = true

	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Map:
		return skipsMarshaller(t.Elem(), t.Kind() != reflect.Map, seen)
	case reflect.Array:
		return skipsMarshaller(t.Elem(), addressable, seen)
	case reflect.Struct:
		return slices.ContainsFunc(stablejson.Members(t), func(m stablejson.Member) bool {
			return skipsMarshaller(m.Type, addressable, seen)
		})
	}
	return false
}
