package servicetest

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/service/internal/machine"
	"github.com/seaworthy-raft/seaworthy/service/internal/values"
)

// At run time, arguments and results mean what encoding/json makes of them. This file finds the types for which that is
// probably not what their author means. It tries their methods on samples, which a replica must not do.

// A finding is a possible problem of one type.
type finding struct {
	t        reflect.Type
	problem  string
	suspects []*suspect
}

// checkMarshallers logs each finding that Options.AcceptTypes does not list. It fails the test at its end for those that
// calls have confirmed; see losses.go.
func (c *calls[S]) checkMarshallers(t *testing.T) {
	t.Helper()
	for _, f := range inspectMarshallers(c.definition, c.options.AcceptTypes) {
		t.Log("warning:", f.problem)
		c.suspects = append(c.suspects, f.suspects...)
		t.Cleanup(func() {
			lost := slices.DeleteFunc(f.suspects, func(s *suspect) bool { return !s.isLost() })
			if len(lost) > 0 {
				t.Errorf("calls have lost the data in %s\n%s", pathsOf(lost), f.problem)
			}
		})
	}
}

func pathsOf(suspects []*suspect) string {
	var paths []string
	for _, s := range suspects {
		paths = append(paths, s.path)
	}
	return strings.Join(paths, ", ")
}

func inspectMarshallers(d *machine.Definition, accepted []reflect.Type) (found []finding) {
	inspect := func(place string, root reflect.Type, checks ...func(reflect.Type) []finding) {
		for _, t := range sentTypes(root) {
			if slices.Contains(accepted, t) { // its methods may not bear a specimen
				continue
			}
			for _, check := range checks {
				for _, f := range check(t) {
					repeats := func(other finding) bool { return other.t == f.t && len(other.suspects) == len(f.suspects) }
					if slices.Contains(accepted, f.t) || slices.ContainsFunc(found, repeats) {
						continue
					}
					f.problem = fmt.Sprintf("%s: %s. If the type is as intended, add reflect.TypeFor[%v]() to "+
						"Options.AcceptTypes", place, f.problem, f.t)
					found = append(found, f)
				}
			}
		}
	}

	for _, name := range slices.Sorted(maps.Keys(d.Ops)) {
		if d.JSON {
			inspect("the argument of "+name, d.Ops[name].Argument, findEmbedded, findDropped)
			inspect("the result of "+name, d.Ops[name].Result, findEmbedded, findRevealed)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(d.Streams)) {
		inspect("the stream "+name, d.Streams[name], findRevealed)
	}
	return found
}

// sentTypes returns root and the types in its elements and exported fields.
func sentTypes(root reflect.Type) []reflect.Type {
	all := []reflect.Type{root}
	for i := 0; i < len(all); i++ {
		var parts []reflect.Type
		switch t := all[i]; t.Kind() {
		case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
			parts = append(parts, t.Elem())
		default:
			for _, m := range values.Members(t) {
				parts = append(parts, m.Type)
			}
		}
		for _, part := range parts {
			if !slices.Contains(all, part) {
				all = append(all, part)
			}
		}
	}
	return all
}

// findEmbedded finds a struct whose promoted marshaller omits its other fields. Beside a type of the standard library,
// those are refused or corrected instead.
func findEmbedded(t reflect.Type) []finding {
	if t.Kind() != reflect.Struct || !values.HasOwnMarshaller(t) || values.WritesItself(t) {
		return nil
	}
	var omitted []*suspect
	for _, f := range values.FieldsOf(t) {
		info := t.Field(f.Index)
		promotes := info.Anonymous && (values.EncodesItself(info.Type) || values.EncodesItself(baseOf(info.Type)))
		if !promotes && (info.IsExported() || info.Anonymous) && info.Type.Size() > 0 {
			omitted = append(omitted, &suspect{owner: t, path: info.Name, index: info.Index, embedded: true})
		}
	}
	if len(omitted) == 0 {
		return nil
	}
	return []finding{{t, fmt.Sprintf("%v has the marshaller of a type that it embeds, which drops %s; give the embedded "+
		"field a name", t, pathsOf(omitted)), omitted}}
}

// findDropped finds a struct whose marshaller omits or masks exported fields, so that they arrive the same whatever a
// client has set.
//
// Not every combination of fields is a value of an optional type or a union. So it tries only values that the type has
// decoded, and does not report a field that arrives when no other is set.
func findDropped(t reflect.Type) []finding {
	if t.Kind() != reflect.Struct || values.IsStandard(t.PkgPath()) || !values.WritesItself(t) {
		return nil
	}

	var dropped []*suspect
	members := values.Members(t)
	together := newRoundTrip(t, members)
	for _, m := range members {
		if !differIn(together.sent, m) || differIn(together.received, m) {
			continue
		}
		if alone := newRoundTrip(t, []values.Member{m}); !differIn(alone.received, m) {
			dropped = append(dropped, &suspect{owner: t, path: m.Path, index: m.Index, mask: fieldOf(together.received[0], m.Index)})
		}
	}
	if len(dropped) == 0 {
		return nil
	}
	return []finding{{t, fmt.Sprintf("in sample values, the marshaller of %v drops or masks %s, so a Go client may be "+
		"unable to send that; give the argument a type without that marshaller", t, pathsOf(dropped)), dropped}}
}

// A roundTrip has two values of a struct, before and after they have passed through its JSON.
type roundTrip struct{ sent, received [2]reflect.Value }

// newRoundTrip sends what the struct t decodes from objects with some of its members. The result is zero if t does not
// accept those, or cannot read what it then writes.
func newRoundTrip(t reflect.Type, members []values.Member) (trip roundTrip) {
	plain := plainStruct(t, members)
	pass := func(from reflect.Value) (to reflect.Value, ok bool) {
		to = reflect.New(t).Elem()
		text, err := values.MarshalFields(from)
		return to, err == nil && decodeInto(to, string(text))
	}

	for i := range trip.sent {
		var ok bool
		trip.sent[i], ok = pass(newSpecimen(plain, i).value)
		if ok {
			trip.received[i], ok = pass(trip.sent[i])
		}
		if !ok {
			return roundTrip{}
		}
	}
	return trip
}

// plainStruct returns a struct without methods, whose JSON has some members of t.
func plainStruct(t reflect.Type, members []values.Member) reflect.Type {
	var fields []reflect.StructField
	for i, m := range members {
		tag := m.Name
		if _, options, ok := strings.Cut(t.FieldByIndex(m.Index).Tag.Get("json"), ","); ok {
			tag += "," + options
		}
		fields = append(fields, reflect.StructField{Name: fmt.Sprint("F", i), Type: m.Type,
			Tag: reflect.StructTag(fmt.Sprintf("json:%q", tag))})
	}
	return reflect.StructOf(fields)
}

// differIn reports whether there are two structs, and they differ in a member.
func differIn(pair [2]reflect.Value, m values.Member) bool {
	if !pair[0].IsValid() {
		return false
	}
	a, errA := pair[0].FieldByIndexErr(m.Index)
	b, errB := pair[1].FieldByIndexErr(m.Index)
	if errA != nil || errB != nil { // an embedded pointer is nil
		return errA == nil || errB == nil
	}
	return !reflect.DeepEqual(values.Open(a).Interface(), values.Open(b).Interface())
}

// findRevealed finds the types within t whose marshaller hides a string that the JSON of t shows.
func findRevealed(t reflect.Type) (found []finding) {
	if t.Kind() != reflect.Map && !values.HasOwnMarshaller(t) { // a replica calls the marshallers of any other's parts
		return nil
	}
	s := newSpecimen(t, 1)
	whole, err := values.MarshalFields(s.value)
	if err != nil {
		return nil
	}

	for _, part := range s.marshalled {
		own, err := values.MarshalFields(part.value)
		hidden := slices.ContainsFunc(part.markers, func(marker string) bool {
			return bytes.Contains(whole, []byte(marker)) && !bytes.Contains(bytes.ToLower(own), []byte(marker))
		})
		if err == nil && hidden {
			found = append(found, finding{t: part.value.Type(), problem: fmt.Sprintf("%v may reveal what the marshaller of %v "+
				"masks; give that marshaller a value receiver, and do not use its type as a key", t, part.value.Type())})
		}
	}
	return found
}

// A specimen is a value in which each string is a marker of its own, also in private fields. Its numbers are small, and
// the private ones zero, because a method may take one for an exponent or a length.
type specimen struct {
	value   reflect.Value
	variant int // 0 or 1; the values of the two differ everywhere
	markers []string
	// marshalled has the parts that have a marshaller.
	marshalled []markedPart
	filling    []reflect.Type
	private    int // the number of private fields around the current value
}

type markedPart struct {
	value   reflect.Value
	markers []string
}

func newSpecimen(t reflect.Type, variant int) *specimen {
	s := &specimen{value: reflect.New(t).Elem(), variant: variant}
	s.fill(s.value)
	return s
}

func (s *specimen) fill(v reflect.Value) {
	const markersMax = 1000 // private fields may lead to much that is not data
	t := v.Type()
	if slices.Contains(s.filling, t) || len(s.markers) > markersMax {
		return
	}
	s.filling = append(s.filling, t)
	defer func() { s.filling = s.filling[:len(s.filling)-1] }()

	v = values.Open(v)
	first := len(s.markers)
	switch k := t.Kind(); {
	case t == reflect.TypeFor[json.Number]():
		v.SetString(fmt.Sprint(1 + s.variant))
	case values.IsStandard(t.PkgPath()) && values.DecodesItself(t):
		if usual := notationsOf(t).usual; len(usual) > s.variant {
			decodeInto(v, usual[s.variant])
		}
	case k == reflect.Bool:
		v.SetBool(s.variant == 1)
	case k <= reflect.Float64 && s.private > 0:
	case t == reflect.TypeFor[time.Duration]():
		v.SetInt(int64(1+s.variant) * int64(time.Hour))
	case k == reflect.Int64: // it still differs after a marshaller has changed its unit
		v.SetInt(int64(1+s.variant) * 1000)
	case v.CanInt():
		v.SetInt(int64(1 + s.variant))
	case v.CanUint():
		v.SetUint(uint64(1 + s.variant))
	case v.CanFloat():
		v.SetFloat(float64(1 + s.variant))
	case k == reflect.String:
		s.markers = append(s.markers, fmt.Sprintf("%dmarker%dx%[1]d", s.variant, first))
		v.SetString(s.markers[first])
	case k == reflect.Pointer:
		v.Set(reflect.New(t.Elem()))
		s.fill(v.Elem())
	case k == reflect.Slice:
		v.Set(reflect.MakeSlice(t, 1, 1))
		s.fill(v.Index(0))
	case k == reflect.Array && t.Len() > 0:
		s.fill(v.Index(0))
	case k == reflect.Map:
		key := reflect.New(t.Key()).Elem()
		element := reflect.New(t.Elem()).Elem()
		s.fill(key)
		s.fill(element)
		v.Set(reflect.MakeMap(t))
		v.SetMapIndex(key, element)
	case k == reflect.Struct:
		for f, part := range v.Fields() {
			switch {
			case values.IsStandard(f.PkgPath): // such as the state of a mutex
			case f.IsExported() || f.Anonymous:
				s.fill(part)
			default:
				s.private++
				s.fill(part)
				s.private--
			}
		}
	}

	if k := t.Kind(); k != reflect.Pointer && values.HasOwnMarshaller(t) {
		s.marshalled = append(s.marshalled, markedPart{v, s.markers[first:len(s.markers):len(s.markers)]})
	}
}

func baseOf(t reflect.Type) reflect.Type {
	if t.Kind() == reflect.Pointer {
		return t.Elem()
	}
	return t
}
