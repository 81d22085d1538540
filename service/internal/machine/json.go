package machine

import (
	"bytes"
	"cmp"
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/seaworthy-raft/seaworthy/service/internal/exact"
	"github.com/seaworthy-raft/seaworthy/service/internal/stablejson"
)

// decodeState decodes a JSON snapshot into an initial state. The fields that the snapshot has are cleared first,
// because encoding/json would merge maps. Those that a later build has added keep their initial values, as they do on a
// replica that replays the whole log.
func decodeState(text []byte, hash uint64, state State) error {
	if v := reflect.ValueOf(state).Elem(); v.Kind() != reflect.Struct || marshals(v.Type(), true) {
		v.SetZero()
	} else {
		var present map[string]skipped
		if err := json.Unmarshal(text, &present); err != nil {
			return err
		}
		clearPresent(v, present)
	}
	strict := json.NewDecoder(bytes.NewReader(text))
	strict.DisallowUnknownFields()
	unknown := strict.Decode(state)
	if unknown == nil {
		return nil
	}
	if err := checkNothingLost(text, hash, newLike(state), unknown); err != nil {
		return err
	}
	return json.Unmarshal(text, state)
}

// checkNothingLost returns an error if the fields of a snapshot that the zero state known lacks hold data. During an upgrade a newer build
// may write such fields, but they are empty, and so do not count in its hash.
func checkNothingLost(text []byte, hash uint64, known State, unknown error) error {
	if err := json.Unmarshal(text, known); err != nil {
		return err
	}
	if hashOf(reflect.ValueOf(known).Elem()) != hash {
		return fmt.Errorf("data would be lost (%w); %s", unknown, lossAdvice)
	}
	return nil
}

const lossAdvice = "check that it belongs to this service, give a renamed field its old name in a json tag, and leave a new " +
	"field empty until its version is in effect. To remove a retired field, first run the earlier build, and take a " +
	"snapshot at each replica (kvctl snapshot) after Upgrade has emptied the field"

// skipped decodes any value to nothing.
type skipped struct{}

func (*skipped) UnmarshalJSON([]byte) error { return nil }

func clearPresent(v reflect.Value, present map[string]skipped) {
	for _, f := range fieldsOf(v.Type()) {
		if _, ok := present[f.name]; f.inline {
			clearPresent(v.Field(f.index), present)
		} else if ok {
			v.Field(f.index).SetZero()
		}
	}
}

var (
	jsonMarshaler = reflect.TypeFor[json.Marshaler]()
	textMarshaler = reflect.TypeFor[encoding.TextMarshaler]()
)

// marshals reports whether encoding/json lets values of a type encode themselves.
func marshals(t reflect.Type, addressable bool) bool {
	if t.Kind() == reflect.Pointer || t.Kind() == reflect.Interface {
		return false
	}
	if addressable {
		t = reflect.PointerTo(t)
	}
	return t.Implements(jsonMarshaler) || t.Implements(textMarshaler)
}

// field is a struct field without the tag `json:"-"`.
type field struct {
	index    int
	name     string
	inline   bool // an embedded struct, whose fields count as its parent's
	optional bool // omitempty or omitzero
}

func fieldsOf(t reflect.Type) (fields []field) {
	for i := range t.NumField() {
		f := t.Field(i)
		tag := f.Tag.Get("json")
		if tag == "-" || f.Name == "_" {
			continue
		}
		parts := strings.Split(tag, ",")
		one := field{index: i, name: parts[0], inline: f.Anonymous && parts[0] == "" && f.Type.Kind() == reflect.Struct,
			optional: slices.Contains(parts[1:], "omitempty") || slices.Contains(parts[1:], "omitzero")}
		if one.name == "" {
			one.name = f.Name
		}
		fields = append(fields, one)
	}
	return fields
}

// CheckJSON returns an error if encoding/json would lose or change part of a value of type t. For a state, it applies
// the rules of commit 3456f39. An argument or a result only has to arrive.
func CheckJSON(t reflect.Type, state bool) error {
	c := checker{state: state, seen: map[reflect.Type]bool{}}
	if err := c.check(t, t.String(), true, true); err != nil {
		return err
	}
	return stablejson.CheckType(t)
}

// CheckEmbedding returns an error if a value of type t can contain a struct that JSON writes as one of its embedded
// fields, without the others. That is what embedding a time.Time does.
func CheckEmbedding(t reflect.Type) error {
	return checkEmbedding(t, t.String(), map[reflect.Type]bool{})
}

func checkEmbedding(t reflect.Type, path string, seen map[reflect.Type]bool) error {
	if seen[t] || marshals(t, true) && exact.WritesItself(t) {
		return nil
	}
	switch seen[t] = true; t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		return checkEmbedding(t.Elem(), path, seen)
	case reflect.Struct:
		fields := fieldsOf(t)
		for _, f := range fields {
			info := t.Field(f.index)
			promotes := info.Anonymous && (marshals(info.Type, true) || info.Type.Implements(jsonMarshaler) || info.Type.Implements(textMarshaler))
			if promotes && len(fields) > 1 && marshals(t, true) {
				return fmt.Errorf("%s embeds %s, so JSON has only that and loses the other fields; give the field a name", path, info.Type)
			}
			if err := checkEmbedding(info.Type, path+"."+info.Name, seen); err != nil {
				return err
			}
		}
	}
	return nil
}

// CheckEmbedding applies the function of that name to arguments and results. Released services may have such types, so
// the error is only a warning.
func (d *Definition) CheckEmbedding() error {
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(d.Ops)) {
		if err := cmp.Or(CheckEmbedding(d.Ops[name].Argument), CheckEmbedding(d.Ops[name].Result)); err != nil && d.JSON {
			errs = append(errs, fmt.Errorf("%s: %w", name, err))
		}
	}
	return errors.Join(errs...)
}

type checker struct {
	state bool
	seen  map[reflect.Type]bool
}

func (c *checker) check(t reflect.Type, path string, addressable, top bool) error {
	if marshals(t, addressable) {
		return nil
	}
	if marshals(t, true) {
		return fmt.Errorf("%s: JSON cannot encode a %s in a map; use a pointer", path, t)
	}
	switch t.Kind() {
	case reflect.Interface:
		if c.state {
			return fmt.Errorf("%s is an interface, whose dynamic type JSON does not keep; use a concrete type", path)
		}
	case reflect.Chan, reflect.Func, reflect.Complex64, reflect.Complex128, reflect.UnsafePointer:
		return fmt.Errorf("%s is a %s, which JSON cannot encode; if it is not data, tag it `json:\"-\"`", path, t.Kind())
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		if k := t.Kind(); k == reflect.Map && !isKey(t.Key()) {
			return fmt.Errorf("%s: the keys of a map must be strings or integers, or have MarshalText", path)
		} else if k != reflect.Array {
			addressable = k != reflect.Map
		}
		if c.seen[t] {
			return nil
		}
		c.seen[t] = true
		return c.check(t.Elem(), path, addressable, false)
	case reflect.Struct:
		return c.checkFields(t, path, addressable, top)
	}
	return nil
}

func (c *checker) checkFields(t reflect.Type, path string, addressable, top bool) error {
	names := map[string]bool{}
	for _, f := range fieldsOf(t) {
		info := t.Field(f.index)
		at := path + "." + info.Name
		switch {
		case !info.IsExported() && !f.inline:
			return fmt.Errorf("%s is unexported, so JSON would lose it; export it, or send a type without it "+
				"(the tag `json:\"-\"` would leave it out of snapshots too)", at)
		case names[f.name]:
			return fmt.Errorf("%s has the JSON name of another field, so both would be lost", at)
		case c.state && f.optional && (top || info.Type.Kind() == reflect.Map):
			return fmt.Errorf("%s has omitempty or omitzero, so its empty value would not be restored; remove that option", at)
		}
		names[f.name] = true
		if err := c.check(info.Type, at, addressable, top && f.inline); err != nil {
			return err
		}
	}
	return nil
}

func isKey(t reflect.Type) bool {
	return t.Kind() == reflect.String || t.Kind() >= reflect.Int && t.Kind() <= reflect.Uintptr || t.Implements(textMarshaler)
}
