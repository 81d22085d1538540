package values

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
)

// A type's marshaller is always called. encoding/json bypasses one in two cases: a method with a pointer receiver is not
// called for a value in an interface or a map, and Go promotes no method from a struct that embeds two types which have
// it. This file rewrites the parts of a value that lead to such a place, and leaves all others to encoding/json.

// MarshalFields returns the JSON of v as a client receives it, without corrections.
func MarshalFields(v reflect.Value) (_ []byte, err error) {
	defer Survive(&err)
	return encode(Open(v).Addr(), true)
}

// encode returns the JSON of what pointer points to. An argument keeps the plain fields of embedded structs, because
// those are what the replica decodes.
func encode(pointer reflect.Value, result bool) ([]byte, error) {
	r := rewriter{result: result}
	rewritten := r.value(pointer.Elem(), true)
	if r.err != nil {
		return nil, r.err
	}
	if rewritten == nil {
		rewritten = pointer.Interface()
	}
	return Marshal(rewritten, false)
}

type rewriter struct {
	result bool
	depth  int
	err    error
}

// value returns what to encode in place of v, or nil if encoding/json calls all marshallers in v. addressable says how
// encoding/json sees v.
func (r *rewriter) value(v reflect.Value, addressable bool) Pointer {
	t := v.Type()
	if r.err != nil || !mayBypass(placedType{t, addressable}) {
		return nil
	}
	if HasOwnMarshaller(t) {
		return Open(v).Addr().Interface()
	}
	if r.depth >= 3*depthMax { // a level of JSON may take a container, an interface and a pointer
		r.err = fmt.Errorf("a %s has a cycle, or is too deep for JSON", t)
		return nil
	}
	r.depth++
	defer func() { r.depth-- }()

	switch t.Kind() {
	case reflect.Struct:
		return r.object(Open(v), addressable)
	case reflect.Slice, reflect.Array:
		return r.list(v, addressable || t.Kind() == reflect.Slice)
	case reflect.Map:
		return r.entries(v)
	}
	if v.IsNil() {
		return nil
	}
	return r.value(v.Elem(), t.Kind() == reflect.Pointer)
}

// orPlain returns rewritten, or else v in a form that encoding/json encodes as it would in its place.
func orPlain(rewritten Pointer, v reflect.Value) Pointer {
	if rewritten != nil {
		return rewritten
	}
	return Open(v).Addr().Interface()
}

func (r *rewriter) list(v reflect.Value, addressable bool) Pointer {
	var elements []Pointer
	for i := range v.Len() {
		if rewritten := r.value(v.Index(i), addressable); rewritten != nil {
			if elements == nil {
				elements = make([]Pointer, v.Len())
			}
			elements[i] = rewritten
		}
	}
	if elements == nil {
		return nil
	}

	for i := range elements {
		elements[i] = orPlain(elements[i], v.Index(i))
	}
	return elements
}

func (r *rewriter) entries(v reflect.Value) Pointer {
	type entry struct {
		key, element reflect.Value
		rewritten    Pointer
	}
	entries := make([]entry, 0, v.Len())
	for it := v.MapRange(); it.Next(); {
		element := it.Value()
		entries = append(entries, entry{it.Key(), element, r.value(element, false)})
	}
	if !slices.ContainsFunc(entries, func(e entry) bool { return e.rewritten != nil }) {
		return nil
	}

	copied := reflect.MakeMapWithSize(reflect.MapOf(v.Type().Key(), reflect.TypeFor[Pointer]()), len(entries))
	for _, e := range entries {
		copied.SetMapIndex(e.key, reflect.ValueOf(orPlain(e.rewritten, e.element)))
	}
	return copied.Interface()
}

// object rewrites a struct whose fields encoding/json would write.
func (r *rewriter) object(v reflect.Value, addressable bool) Pointer {
	members := Members(v.Type())
	parts := make([]reflect.Value, len(members)) // invalid for a member that is left out
	rewritten := make([]Pointer, len(members))
	embedded := r.marshalEmbedded(v)

	for i := range members {
		m := &members[i]
		part, err := v.FieldByIndexErr(m.Index)
		if err != nil { // the member is behind an embedded nil pointer
			continue
		}

		if owner, ok := embeddedMarshaller(v.Type(), m); ok && embedded[owner] != nil {
			if text, written := embedded[owner][strings.ToLower(m.Name)]; written && !m.Ambiguous {
				rewritten[i] = text
			}
		} else if part = Open(part); !m.Ambiguous && !m.omits(part) {
			parts[i] = part
			rewritten[i] = r.value(part, addressable)
		}
	}
	if embedded == nil && !slices.ContainsFunc(rewritten, func(p Pointer) bool { return p != nil }) {
		return nil
	}

	text := []byte{'{'}
	for i := range members {
		if rewritten[i] != nil || parts[i].IsValid() {
			text = r.appendMember(text, &members[i], orPlain(rewritten[i], parts[i]), rewritten[i] == nil)
		}
	}
	return json.RawMessage(append(text, '}'))
}

func (r *rewriter) appendMember(object []byte, m *Member, value Pointer, plain bool) []byte {
	name, _ := Marshal(m.Name, false) // a string cannot fail
	text, err := Marshal(value, false)
	if err == nil && plain && m.isQuoted() && string(text) != "null" {
		text, err = Marshal(string(text), false)
	}
	if r.err == nil {
		r.err = err
	}

	if len(object) > len("{") {
		object = append(object, ',')
	}
	object = append(object, name...)
	object = append(object, ':')
	return append(object, text...)
}

// marshalEmbedded calls the marshallers of the structs that v embeds, unless those are zero. It returns the members that
// each has written, by the struct's path and the member's name in lower case.
func (r *rewriter) marshalEmbedded(v reflect.Value) (objects map[string]map[string]json.RawMessage) {
	if !r.result {
		return nil
	}

	for _, e := range embeddedMarshallers(v.Type()) {
		part, err := v.FieldByIndexErr(e.Index)
		if err != nil || part.IsZero() {
			continue
		}
		// Go promotes no Unmarshal method either, unless a single embedded type has one.
		object, err := membersWritten(reflect.Indirect(Open(part)), !DecodesItself(v.Type()))
		if err != nil {
			r.err = fmt.Errorf("%s embeds %s, %w; give that field a name, or declare MarshalJSON on %[1]s", v.Type(), e.Type, err)
			return nil
		}
		if objects == nil {
			objects = map[string]map[string]json.RawMessage{}
		}
		objects[e.Path] = object
	}
	return objects
}

// membersWritten returns what the marshaller of an embedded struct writes for its fields. Clients decode those fields by
// their names, so the marshaller may mask or omit them, but not move their data elsewhere. plainly is set if clients
// do not call the struct's Unmarshal method.
func membersWritten(v reflect.Value, plainly bool) (map[string]json.RawMessage, error) {
	text, err := Marshal(v.Addr().Interface(), false)
	if err != nil {
		return nil, fmt.Errorf("whose marshaller fails: %w", err)
	}
	var written map[string]json.RawMessage
	if json.Unmarshal(text, &written) != nil {
		return nil, errors.New("whose marshaller does not write an object")
	}
	object := map[string]json.RawMessage{}
	for _, name := range slices.Sorted(maps.Keys(written)) {
		object[strings.ToLower(name)] = written[name]
	}

	matched := 0
	omitsData := len(Members(v.Type())) == 0 // its data is private
	for _, m := range Members(v.Type()) {
		if object[strings.ToLower(m.Name)] != nil {
			matched++
		} else if part, err := v.FieldByIndexErr(m.Index); err == nil && !part.IsZero() {
			omitsData = true
		}
	}
	if omitsData && matched < len(object) {
		return nil, errors.New("whose marshaller does not write its fields under their names")
	}
	if plainly && DecodesItself(v.Type()) {
		return object, decodeMembers(object, text, v.Type())
	}
	return object, nil
}

// decodeMembers replaces the members of an object by the fields that the Unmarshal method of t makes of its text.
// Without that, a duration that is written in seconds would arrive as nanoseconds.
func decodeMembers(object map[string]json.RawMessage, text []byte, t reflect.Type) error {
	decoded := reflect.New(t)
	if json.Unmarshal(text, decoded.Interface()) != nil {
		return errors.New("whose Unmarshal method refuses what its marshaller writes")
	}

	for _, m := range Members(t) {
		name := strings.ToLower(m.Name)
		part, err := decoded.Elem().FieldByIndexErr(m.Index)
		if err != nil || object[name] == nil { // the member is behind a nil pointer, or omitted
			continue
		}

		field, err := encode(Open(part).Addr(), true)
		if err == nil && m.isQuoted() && string(field) != "null" {
			field, err = Marshal(string(field), false)
		}
		if err != nil {
			return fmt.Errorf("whose field %s cannot be encoded: %w", m.Path, err)
		}
		object[name] = field
	}
	return nil
}

// embeddedMarshallers returns the outermost structs with a marshaller whose fields count as those of t.
var embeddedMarshallers = Cached(func(t reflect.Type) (found []Member) {
	var visit func(chain []reflect.Type, prefix string, index []int)
	visit = func(chain []reflect.Type, prefix string, index []int) {
		for f := range chain[len(chain)-1].Fields() {
			inner := dereference(f.Type)
			name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
			at := slices.Concat(index, f.Index)
			switch {
			case !f.Anonymous || name != "" || inner.Kind() != reflect.Struct || slices.Contains(chain, inner):
			case HasOwnMarshaller(inner):
				found = append(found, Member{Path: prefix + f.Name + ".", Index: at, Type: f.Type})
			default:
				visit(append(chain, inner), prefix+f.Name+".", at)
			}
		}
	}
	visit([]reflect.Type{t}, "", nil)
	return found
})

// embeddedMarshaller returns the path of the embedded struct with a marshaller to which a member of t belongs.
func embeddedMarshaller(t reflect.Type, m *Member) (path string, ok bool) {
	for _, e := range embeddedMarshallers(t) {
		if strings.HasPrefix(m.Path, e.Path) {
			return e.Path, true
		}
	}
	return "", false
}

// HasOwnMarshaller reports whether *t has a marshaller. One that it has only from embedding a type of the standard
// library, such as time.Time, does not count, because that drops the other fields by accident.
var HasOwnMarshaller = Cached(func(t reflect.Type) bool {
	_, accidental := PromotedFromStandard(t)
	return Marshals(t, true) && !accidental
})

// placedType is a type at a place where its values have an address, or have none.
type placedType struct {
	t           reflect.Type
	addressable bool
}

// mayBypass reports whether encoding/json can bypass a marshaller within a value of a type.
var mayBypass = Cached(func(p placedType) bool { return findBypass(p.t, p.addressable, map[placedType]bool{}) })

func findBypass(t reflect.Type, addressable bool, seen map[placedType]bool) bool {
	if seen[placedType{t, addressable}] || Marshals(t, addressable) {
		return false
	}
	seen[placedType{t, addressable}] = true
	if HasOwnMarshaller(t) {
		return true
	}

	switch t.Kind() {
	case reflect.Interface:
		return true
	case reflect.Pointer, reflect.Slice, reflect.Map:
		return findBypass(t.Elem(), t.Kind() != reflect.Map, seen)
	case reflect.Array:
		return findBypass(t.Elem(), addressable, seen)
	case reflect.Struct:
		return len(embeddedMarshallers(t)) > 0 ||
			slices.ContainsFunc(Members(t), func(m Member) bool { return findBypass(m.Type, addressable, seen) })
	}
	return false
}
