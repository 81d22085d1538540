package stablejson

import (
	"encoding"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"unicode"
)

// CheckType returns an error if this Go release encodes or decodes values of type t in another form than Go 1.26 does.
// It accepts every type in a build with Go 1.26.
func CheckType(t reflect.Type) error {
	if isReference {
		return nil
	}
	if why := difference(t, t.String(), map[reflect.Type]bool{}); why != "" {
		return fmt.Errorf("%s, which Go 1.26 treats differently, so replicas and their snapshots could disagree; remove "+
			"it, or build with GOEXPERIMENT=nojsonv2", why)
	}
	return nil
}

// difference describes the first part of a type that the releases treat differently, or returns "".
func difference(t reflect.Type, path string, seen map[reflect.Type]bool) string {
	if seen[t] || EncodesItself(t) {
		return ""
	}
	seen[t] = true
	if implements[encoding.TextAppender](t) {
		return path + " has AppendText without MarshalText"
	}
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		return difference(t.Elem(), path, seen)
	case reflect.Struct:
		for _, f := range fieldsOf(t) {
			at := path + "." + f.Name
			if strings.ContainsFunc(f.key, invalidInName) {
				return fmt.Sprintf("%s has the JSON name %q", at, f.key)
			}
			for _, option := range f.options {
				name, _, _ := strings.Cut(option, ":")
				if name == "case" || name == "format" || name == "embed" || name == "string" && f.quotesMethods() {
					return fmt.Sprintf("%s has the JSON option %q", at, option)
				}
			}
			if why := difference(f.Type, at, seen); why != "" {
				return why
			}
		}
	}
	return ""
}

// invalidInName reports whether a character makes Go 1.26 ignore the name in a tag.
func invalidInName(r rune) bool {
	if r <= unicode.MaxASCII {
		return unicode.IsControl(r) || strings.ContainsRune("\"'`\\", r)
	}
	return !unicode.IsLetter(r) && !unicode.IsDigit(r)
}

func implements[I any](t reflect.Type) bool {
	return reflect.PointerTo(t).Implements(reflect.TypeFor[I]())
}

// EncodesItself reports whether *t has MarshalJSON or MarshalText.
func EncodesItself(t reflect.Type) bool {
	return implements[json.Marshaler](t) || implements[encoding.TextMarshaler](t)
}

// DecodesItself reports whether *t has UnmarshalJSON or UnmarshalText.
func DecodesItself(t reflect.Type) bool {
	return implements[json.Unmarshaler](t) || implements[encoding.TextUnmarshaler](t)
}

func dereference(t reflect.Type) reflect.Type {
	for t.Kind() == reflect.Pointer && t.Name() == "" { // A named pointer type may point to itself.
		t = t.Elem()
	}
	return t
}

func isInteger(t reflect.Type) bool { return reflect.Int <= t.Kind() && t.Kind() <= reflect.Uintptr }

func isNumber(t reflect.Type) bool { return reflect.Int <= t.Kind() && t.Kind() <= reflect.Float64 }

// A field is a member of a struct's JSON object.
type field struct {
	reflect.StructField
	key     string
	options []string
}

// quotesMethods reports whether the option "string" would change what the type's own methods are given.
func (f *field) quotesMethods() bool {
	t := dereference(f.Type)
	scalar := t.Kind() == reflect.Bool || t.Kind() == reflect.String || isNumber(t)
	return DecodesItself(t) && (scalar || f.Type.Kind() == reflect.Pointer)
}

// fieldsOf returns the fields of a struct and of the structs that it embeds, the least deep ones first.
func fieldsOf(t reflect.Type) (fields []field) {
	structs := []reflect.Type{t}
	for i := 0; i < len(structs); i++ {
		for f := range structs[i].Fields() {
			tag, inner := f.Tag.Get("json"), dereference(f.Type)
			parts, embedded := strings.Split(tag, ","), f.Anonymous && inner.Kind() == reflect.Struct
			switch {
			case tag == "-" || !f.IsExported() && !embedded:
			case parts[0] != "":
				fields = append(fields, field{f, parts[0], parts[1:]})
			case !embedded:
				fields = append(fields, field{f, f.Name, parts[1:]})
			case !slices.Contains(structs, inner):
				structs = append(structs, inner)
			}
		}
	}
	return fields
}
