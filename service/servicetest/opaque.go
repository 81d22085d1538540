package servicetest

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/seaworthy-raft/seaworthy/service/internal/values"
)

// Reflection cannot make a valid value of a type such as a decimal, whose fields are private. Such a type is offered
// texts in common notations, and gets those that its own methods accept.
var (
	usualTexts = strings.Fields(`0 1 2 3 5 10 42 100 -1 0.5 0.01 1.25 12.50 99.99 -2.75 1/3 a b c true
		192.0.2.1 192.0.2.2 2001:db8::1 192.0.2.1:80 [2001:db8::1]:443 192.0.2.0/24 2001:db8::/32 00:00:5e:00:53:01
		ada@example.com Bob@example.org https://example.com/a example.org +12025550100 1.2.3 v1.2.3 #00ff7f
		2027-12-31 2028-02-29 2028-01-01T12:00:00Z 2028-01-01T12:00:00 12:30 12:30:00 1s 1h30m 36h 90m 7d 10% 5KB UTC EUR USD en de-CH
		6ba7b810-9dad-41d1-80b4-00c04fd430c8 6ba7b811-9dad-41d1-80b4-00c04fd430c8 01ARZ3NDEKTSV4RRFFQ69G5FAV
		[1] [1,2] ["a"] ["a","b"] {"a":1} {"b":"c"}`)
	amountTexts = []string{"1 EUR", "12.50 EUR", "3 USD", "EUR 1", "EUR 12.50", "USD 3", "$1.25"}
	oddTexts    = strings.Fields(`-0 0.000000001 0.10 9007199254740993 9223372036854775807 -9223372036854775808
		123456789012345678901234567890.123456789 ::ffff:192.0.2.1 0.0.0.0 9999-12-31`)
)

// notations holds the JSON from which a type decodes values other than its zero.
type notations struct{ usual, odd []string }

var notationsOf = values.Cached(func(t reflect.Type) notations {
	if !values.DecodesItself(t) {
		return notations{}
	}
	return notations{acceptedBy(t, slices.Concat(usualTexts, amountTexts)), acceptedBy(t, oddTexts)}
})

func acceptedBy(t reflect.Type, texts []string) (accepted []string) {
	for _, text := range texts {
		for _, form := range []string{strconv.Quote(text), text} {
			if v := reflect.New(t).Elem(); decodeInto(v, form) && !v.IsZero() {
				accepted = append(accepted, form)
				break
			}
		}
	}
	return accepted
}

// decodeInto reports whether v has accepted some JSON. Its methods may panic at a text that they do not expect.
func decodeInto(v reflect.Value, text string) (ok bool) {
	defer func() { _ = recover() }()
	return json.Unmarshal([]byte(text), v.Addr().Interface()) == nil
}

// withNotations returns the JSON of a t in which each part with an Unmarshal method has a notation that this accepts. A
// type need not have a marshaller that writes those, or may write only one of them.
func withNotations(r *rand.Rand, text json.RawMessage, t reflect.Type) json.RawMessage {
	if usual := notationsOf(t).usual; len(usual) > 0 {
		return json.RawMessage(oneOf(r, usual...))
	}

	var list []json.RawMessage
	var object map[string]json.RawMessage
	switch k := t.Kind(); {
	case k == reflect.Pointer && string(text) != "null":
		return withNotations(r, text, t.Elem())
	case (k == reflect.Slice || k == reflect.Array) && json.Unmarshal(text, &list) == nil:
		for i := range list {
			list[i] = withNotations(r, list[i], t.Elem())
		}
		text, _ = values.Marshal(list, false) // its parts are valid JSON
	case (k == reflect.Map || k == reflect.Struct) && json.Unmarshal(text, &object) == nil:
		for _, m := range values.Members(t) {
			if part, ok := object[m.Name]; ok {
				object[m.Name] = withNotations(r, part, m.Type)
			}
		}
		if k == reflect.Map {
			for _, key := range slices.Sorted(maps.Keys(object)) {
				object[key] = withNotations(r, object[key], t.Elem())
			}
		}
		text, _ = values.Marshal(object, false) // likewise
	}
	return text
}

// isOpaque reports whether a struct has fields, but none that reflection may set.
func isOpaque(t reflect.Type) bool {
	return t.Kind() == reflect.Struct && t.Size() > 0 && len(values.Members(t)) == 0
}

// fillOpaque fills a value through its own methods, and reports whether it has. A type that reflection can fill too
// gets both kinds of value.
func (f *filler) fillOpaque(v reflect.Value, odd bool) bool {
	n := notationsOf(v.Type())
	switch {
	case len(n.usual) == 0 || (!isOpaque(v.Type()) && f.r.IntN(2) == 0):
		return false
	case f.r.IntN(12) == 0: // it stays zero
		return true
	case odd && len(n.odd) > 0:
		return decodeInto(v, oneOf(f.r, n.odd...))
	}
	return decodeInto(v, oneOf(f.r, n.usual...))
}

// undrawn names the parts of an operation's argument that are zero in all that reflection draws and a replica accepts.
func (c *calls[S]) undrawn(name string) (parts []string) {
	const draws = 200
	op := c.definition.Ops[name]
	r := rand.New(rand.NewPCG(1, 1))
	varies := map[string]bool{}
	accepted := false

	for range draws {
		f := newFiller(r, name, func() []sample { return nil }, c.service.Codec == nil)
		value := f.argument(op.Argument)
		data, err := c.marshal(value)
		valid := err == nil && op.Check(data) == nil
		accepted = accepted || valid
		visitOpaque(reflect.ValueOf(value).Elem(), "argument", func(part string, v reflect.Value) {
			varies[part] = varies[part] || (valid && !v.IsZero())
		})
	}

	for part, varied := range varies {
		if !varied {
			parts = append(parts, part)
		}
	}
	if !accepted && len(parts) == 0 {
		return []string{"argument"}
	}
	slices.Sort(parts)
	return parts
}

// visitOpaque calls visit for the parts of v whose kind does not tell which values they can have. It names each by its
// innermost field and its type.
func visitOpaque(v reflect.Value, field string, visit func(part string, v reflect.Value)) {
	switch t, k := v.Type(), v.Kind(); {
	case isOpaque(t) || (values.DecodesItself(t) && k != reflect.Struct) || (k == reflect.Interface && t.NumMethod() > 0):
		visit(fmt.Sprintf("%s (%s)", field, t), v)
	case k == reflect.Struct:
		for f, part := range v.Fields() {
			switch {
			case f.Tag.Get("json") == "-" || f.Name == "_":
			case f.IsExported() || f.Anonymous:
				visitOpaque(part, f.Name, visit)
			default:
				visit(fmt.Sprintf("%s.%s (%s)", field, f.Name, f.Type), part)
			}
		}
	case k == reflect.Pointer && !v.IsNil():
		visitOpaque(v.Elem(), field, visit)
	case k == reflect.Slice || k == reflect.Array || k == reflect.Map:
		for key, element := range v.Seq2() {
			visitOpaque(key, field, visit)
			visitOpaque(element, field, visit)
		}
	}
}
