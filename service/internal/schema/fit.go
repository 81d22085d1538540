package schema

import (
	"fmt"
	"reflect"
	"slices"

	"github.com/seaworthy-raft/seaworthy/service/internal/values"
)

// checkFits returns an error if an argument has data in a field that an earlier shape lacks, or an integer that the
// earlier type does not hold. It follows the value and not the text, so it also works behind Unmarshal methods and with a
// service's own codec.
func checkFits(argument values.Pointer, old *Shape) error {
	var r reader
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
	case traits.content >= 0:
		content, _ := v.FieldByIndexErr(traits.private[traits.content].Index) // it is invalid behind a nil pointer
		return r.fit(content, was, at)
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
	for _, m := range values.Members(v.Type()) {
		part, err := v.FieldByIndexErr(m.Index) // it fails behind an embedded nil pointer
		if err != nil {
			continue
		}
		inner := at.field(m.Name)
		before, had := was.member(m.Name)
		if i := slices.IndexFunc(was.Fields, func(f Field) bool { return f.GoName == m.Path }); i >= 0 {
			before = viewOf(was.shape, was.Fields[i].Type, was.wrapped)
			had = true
		}

		inner.fallback = fallbackOf(v, at.fallback, &m)
		if !had && !isUnset(part, inner.fallback) {
			return fmt.Errorf("the earlier build has no place for the data at %.200s", inner.path)
		}
		if err := r.fit(part, before, inner); err != nil {
			return err
		}
	}
	return nil
}
