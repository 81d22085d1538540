package schema

import (
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/seaworthy-raft/seaworthy/service/internal/values"
)

// checkFits returns an error if an argument has data in a field that an earlier shape lacks, or an integer that the
// earlier type does not hold. It follows the value and not the text, so it also works behind Unmarshal methods and with a
// service's own codec.
func checkFits(argument values.Pointer, old *Shape, ownCodec bool) error {
	r := reader{ownCodec: ownCodec}
	return r.fit(reflect.ValueOf(argument), viewOf(old, old.Root, false), spot{path: "$"})
}

func (r *reader) fit(v reflect.Value, was view, at spot) error {
	if !v.IsValid() || was.Kind == "" || was.Kind == "interface" || !r.step(&at) {
		return nil
	}
	v = values.Open(v)
	traits := traitsOf(v.Type())

	switch k := v.Kind(); {
	case k == reflect.Pointer || k == reflect.Interface:
		return r.fit(v.Elem(), was, at)
	case traits.leadsTo(was):
		// The content may come from a table. In JSON, checkDecoded has seen which fields the client has sent.
		at.dispensable = !r.ownCodec
		return r.fit(fieldOf(v, traits.private[traits.content].Index), was, at)
	case k == reflect.Struct && was.hasFields():
		return r.fitFields(v, was, at)

	case v.CanInt() || v.CanUint():
		digits, _ := scalarOf(v)
		if digits != "" && numbers[was.Kind].bits > 0 && was.number(digits[len(classNumber):]) == nil {
			return fmt.Errorf("the value at %.200s does not fit its type %s", at.path, was.Kind)
		}
	case k == reflect.Slice && v.Type().Elem().Kind() == reflect.Uint8: // it is one value
	case k == reflect.Slice || k == reflect.Array || k == reflect.Map:
		for _, element := range v.Seq2() {
			if err := r.fit(element, was.item(), at); err != nil {
				return err
			}
		}
	}
	return nil
}

func (r *reader) fitFields(v reflect.Value, was view, at spot) error {
	// The embedded pointers that are set, and whether the earlier build has a field behind them.
	pointers := map[string]bool{"": true}

	for _, m := range values.Members(v.Type()) {
		part := fieldOf(v, m.Index)
		if !part.IsValid() || m.Ambiguous { // a shape lacks the ambiguous ones
			continue
		}
		inner := at.field(m.Name)
		before, had := was.member(m.Name)
		if i := slices.IndexFunc(was.Fields, func(f Field) bool { return f.GoName == m.Path }); i >= 0 {
			before = viewOf(was.shape, was.Fields[i].Type, was.wrapped)
			had = true
		}
		pointer := embeddedPointer(v.Type(), &m)
		pointers[pointer] = pointers[pointer] || had

		inner.fallback = fallbackOf(v, at.fallback, m.Index)
		if !had && !at.dispensable && !isUnset(part, inner.fallback) {
			return fmt.Errorf("the earlier build has no place for the data at %.200s", inner.path)
		}
		if err := r.fit(part, before, inner); err != nil {
			return err
		}
	}

	for _, pointer := range slices.Sorted(maps.Keys(pointers)) {
		if !pointers[pointer] {
			return fmt.Errorf("the earlier build has no place for the data at %.200s", at.field(pointer).path)
		}
	}
	return nil
}
