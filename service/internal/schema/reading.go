package schema

import (
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/seaworthy-raft/seaworthy/core/digest"
	"github.com/seaworthy-raft/seaworthy/service/internal/values"
)

// A Reading sums up the value that one build has decoded from an argument, in a form that does not depend on the names of
// its types, the widths of its numbers, or its pointers. Two builds compare their readings before a call is logged.
//
// Its keys are paths such as "$.Items[].Count". One path stands for all elements of a list or a map, so the size of a
// reading depends only on the type. A nil reading means that the value is cyclic or too large to be read.
//
// Builds exchange readings as JSON, so a change to how they are computed needs a new kind of question.
type Reading map[string]Place

// Place sums up the values at one path. Zero values add nothing.
type Place struct {
	// Values is the sum of the hashes of the values, each with its position.
	Values uint64 `json:"values,omitempty"`
	// Names is like Values, but has the name of a constant instead of its number, which a later build may change.
	Names uint64 `json:"names,omitempty"`
	// Data is set if the client has sent something that a build without this place would miss.
	Data bool `json:"data,omitempty"`
	// Struct is set if the values are at the paths of its fields.
	Struct bool `json:"struct,omitempty"`
}

// Differs returns an error that names a place at which another build sees other data. It quotes no value.
func (ours Reading) Differs(theirs Reading) error {
	if ours == nil || theirs == nil {
		return nil
	}

	var unmatched []string
	for path := range theirs {
		if _, shared := ours[path]; !shared {
			unmatched = append(unmatched, path)
		}
	}
	slices.Sort(unmatched)

	for _, path := range slices.Sorted(maps.Keys(ours)) {
		other, shared := theirs[path]
		// As in JSON, names match without regard to case if they do not match exactly.
		i := slices.IndexFunc(unmatched, func(p string) bool { return strings.EqualFold(p, path) })
		if !shared && i >= 0 {
			other = theirs[unmatched[i]]
			shared = true
			unmatched = slices.Delete(unmatched, i, i+1)
		}

		switch own := ours[path]; {
		case !shared && own.Data:
			return fmt.Errorf("it has no place for the data at %.200s", path)
		case shared && own.Values != other.Values && own.Names != other.Names,
			shared && own.Struct != other.Struct && (own.Data || other.Data):
			return fmt.Errorf("it reads another value at %.200s", path)
		}
	}

	for _, path := range unmatched {
		if theirs[path].Data {
			return fmt.Errorf("only it reads the data at %.200s", path)
		}
	}
	return nil
}

// Read returns the reading of an argument that has been decoded. With ownCodec, fields go by their Go names.
func Read(argument values.Pointer, ownCodec bool) Reading {
	r := reader{reading: Reading{}, ownCodec: ownCodec}
	r.read(reflect.ValueOf(argument).Elem(), spot{path: "$"})
	if r.exhausted {
		return nil
	}
	return r.reading
}

// isUnset reports whether a field has a value that says nothing: its zero value, what a Go client's zero value arrives
// as, or the default of an Unmarshal method around it. fallback may be invalid. Anything else counts as data.
func isUnset(v, fallback reflect.Value) bool {
	equals := func(other reflect.Value) bool {
		return other.IsValid() && reflect.DeepEqual(values.Open(v).Interface(), values.Open(other).Interface())
	}
	return v.IsZero() || equals(sentZeroOf(v.Type())) || equals(fallback)
}

// sentZeroOf returns what the JSON of a type's zero value decodes to, or the invalid value. It must not be modified.
var sentZeroOf = values.Cached(func(t reflect.Type) reflect.Value {
	v := reflect.New(t).Elem()
	text, err := values.MarshalFields(v)
	if err != nil || decodeInto(v, text) != nil {
		return reflect.Value{}
	}
	return v
})

// defaultsOf returns what a struct makes of an object without members. The result must not be modified.
var defaultsOf = values.Cached(func(t reflect.Type) reflect.Value {
	v := reflect.New(t).Elem()
	_ = decodeInto(v, []byte("{}")) // a method usually sets its defaults before it misses a required member
	return v
})

func decodeInto(v reflect.Value, text []byte) (err error) {
	defer values.Survive(&err)
	return json.Unmarshal(text, v.Addr().Interface())
}

// fallbackOf returns the default of a member of the struct v, or the invalid value. outer is that of v.
func fallbackOf(v, outer reflect.Value, m *values.Member) reflect.Value {
	if traitsOf(v.Type()).decodes {
		outer = defaultsOf(v.Type())
	}
	outer = reflect.Indirect(outer)
	if !outer.IsValid() || outer.Type() != v.Type() {
		return reflect.Value{}
	}
	part, _ := outer.FieldByIndexErr(m.Index) // it is invalid behind an embedded nil pointer
	return part
}

const (
	// An Unmarshal method may build cycles. Without one, an argument has fewer values and levels than these.
	readStepsMax = 64 * values.BytesMax
	readDepthMax = 3 * values.DepthMax
	// pathBytesMax is the length from which deeper lists share the path of their parent.
	pathBytesMax = 512
)

type reader struct {
	reading  Reading
	ownCodec bool

	structs   map[reflect.Type]string // the paths of the structs that are being read
	steps     int
	exhausted bool
}

// spot says where a value is.
type spot struct {
	path     string
	position uint64 // a hash of the indexes, keys and names that lead to it
	depth    int
	fallback reflect.Value // its default, if an Unmarshal method around it has one
	// dispensable is set if another build need not have it, because it is unset, or a private part of a larger value.
	dispensable bool
}

func (s spot) field(name string) spot {
	s.path += "." + name
	s.position = digest.String(s.position, strings.ToLower(name))
	return s
}

func (s spot) elements() spot {
	if len(s.path) < pathBytesMax {
		s.path += "[]"
	}
	return s
}

func (s spot) at(key uint64) spot {
	s.position = digest.Finish(digest.Word(s.position, key))
	return s
}

// add records a value and its name, which are empty for a zero value.
func (r *reader) add(at spot, value, name string) {
	hash := func(text string) uint64 {
		if text == "" {
			return 0
		}
		return digest.Finish(digest.String(at.position, text))
	}
	p := r.reading[at.path]
	p.Values += hash(value)
	p.Names += hash(name)
	r.reading[at.path] = p
}

// step counts a value, and reports whether the reader may continue.
func (r *reader) step(at *spot) bool {
	r.steps++
	at.depth++
	r.exhausted = r.exhausted || r.steps > readStepsMax || at.depth > readDepthMax
	return !r.exhausted
}

func (r *reader) read(v reflect.Value, at spot) {
	if !r.step(&at) {
		return
	}
	v = values.Open(v)
	t := v.Type()
	traits := traitsOf(t)
	value, isScalar := scalarOf(v)

	p := r.reading[at.path]
	p.Data = p.Data || (!at.dispensable && !v.IsZero())
	p.Struct = p.Struct || (t.Kind() == reflect.Struct && !isScalar && traits.content < 0)
	r.reading[at.path] = p

	switch k := t.Kind(); {
	case traits.named:
		r.add(at, value, marshalled(v))
	case isScalar:
		r.add(at, value, value)
	case (k == reflect.Pointer || k == reflect.Interface) && !v.IsNil():
		r.read(v.Elem(), at)
	case (k == reflect.Slice || k == reflect.Array) && v.Len() > 0:
		length := "length " + strconv.Itoa(v.Len())
		r.add(at, length, length)
		inner := at.elements()
		for i := range v.Len() {
			r.read(v.Index(i), inner.at(uint64(i)))
		}
	case k == reflect.Map:
		inner := at.elements()
		for key, element := range v.Seq2() {
			name := keyOf(key)
			r.add(at, "key "+name, "key "+name)
			r.read(element, inner.at(digest.String(1, name)))
		}
	case k == reflect.Struct:
		r.fields(v, at)
	}
}

func (r *reader) fields(v reflect.Value, at spot) {
	t := v.Type()
	if outer, recursive := r.structs[t]; recursive {
		at.path = outer
	} else {
		if r.structs == nil {
			r.structs = map[reflect.Type]string{}
		}
		r.structs[t] = at.path
		defer delete(r.structs, t)
	}

	for _, m := range values.Members(t) {
		part, err := v.FieldByIndexErr(m.Index) // it fails behind an embedded nil pointer
		if err != nil {
			continue
		}
		inner := at.field(m.Name)
		if r.ownCodec {
			inner = at.field(m.Path[strings.LastIndex(m.Path, ".")+1:])
		}
		inner.fallback = fallbackOf(v, at.fallback, &m)
		inner.dispensable = at.dispensable || isUnset(part, inner.fallback)
		r.read(part, inner)
	}

	traits := traitsOf(t)
	for i, f := range traits.private {
		part, err := v.FieldByIndexErr(f.Index)
		if err != nil {
			continue
		}
		inner := at
		if i != traits.content {
			inner = at.field(f.Name)
			inner.dispensable = at.dispensable || !holdsMembers(f.Type)
		}
		r.read(part, inner)
	}
}

// holdsMembers reports whether a type leads to a struct that encoding/json can fill.
func holdsMembers(t reflect.Type) bool {
	base := baseOf(t)
	return !values.IsStandard(base.PkgPath()) && len(values.Members(base)) > 0
}

// traits are what reading needs to know about a type.
type traits struct {
	decodes bool // it has an Unmarshal method
	named   bool // it is a number with methods in both directions, such as an enumeration
	// standard is set for a struct such as time.Time, whose fields may differ between machines.
	standard bool
	// private has the fields beside a struct's members that are likely to hold its value, and not, say, a shared table.
	private []reflect.StructField
	// content is the index in private of the one field that stands for a wrapper such as Optional[T], or -1.
	content int
}

var traitsOf = values.Cached(func(t reflect.Type) traits {
	found := traits{decodes: values.DecodesItself(t), standard: isStandardValue(t), content: -1}
	found.named = found.decodes && values.EncodesItself(t) && numbers[t.Kind().String()].bits > 0
	if t.Kind() != reflect.Struct {
		return found
	}

	contents := 0
	for _, f := range reflect.VisibleFields(t) {
		base := baseOf(f.Type)
		isMember := f.IsExported() && !(f.Anonymous && isStandardValue(base))
		content := holdsMembers(base) || (strings.Contains(t.Name(), "[") && isContent(t, base))
		plain := base.Kind() <= reflect.Float64 || base.Kind() == reflect.String || isStandardValue(base)
		flattened := f.Anonymous && base.Kind() == reflect.Struct && !isStandardValue(base)
		if isMember || flattened || f.Tag.Get("json") == "-" || values.IsStandard(f.PkgPath) || !(content || plain) {
			continue
		}
		if content {
			contents++
			found.content = len(found.private)
		}
		found.private = append(found.private, f)
	}
	if contents != 1 || len(values.Members(t)) > 0 {
		found.content = -1
	}
	return found
})

func isStandardValue(t reflect.Type) bool {
	return t.Kind() == reflect.Struct && values.IsStandard(t.PkgPath()) && values.EncodesItself(t)
}

// baseOf returns the type within the pointers, lists and maps of t that have no name.
func baseOf(t reflect.Type) reflect.Type {
	containers := []reflect.Kind{reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map}
	for t.Name() == "" && slices.Contains(containers, t.Kind()) {
		t = t.Elem()
	}
	return t
}

// The texts of scalars begin with their class, so that a string differs from a number.
const (
	classText   = "s"
	classNumber = "n"
	classTrue   = "t"
)

// scalarOf returns the text of a value that has no parts, which is empty for a zero value. v must have an address.
func scalarOf(v reflect.Value) (text string, ok bool) {
	switch k := v.Kind(); {
	case k == reflect.Bool && v.Bool():
		return classTrue, true
	case k == reflect.Bool:
		return "", true
	case v.CanInt():
		return numberText(strconv.FormatInt(v.Int(), 10)), true
	case v.CanUint():
		return numberText(strconv.FormatUint(v.Uint(), 10)), true
	case v.CanFloat():
		return floatText(v.Float()), true
	case v.Type() == reflect.TypeFor[json.Number]() && v.String() == "0", // a Go client sends these for zero values
		v.Type() == reflect.TypeFor[json.RawMessage]() && string(v.Bytes()) == "null":
		return "", true
	case k == reflect.String:
		return stringText(v.String()), true
	case k == reflect.Slice && v.Type().Elem().Kind() == reflect.Uint8:
		return stringText(string(v.Bytes())), true
	case k != reflect.Struct || !traitsOf(v.Type()).standard:
		return "", false
	case v.IsZero():
		return "", true
	}
	return marshalled(v), true
}

func stringText(s string) string {
	if s == "" {
		return ""
	}
	return classText + s
}

func numberText(digits string) string {
	if digits == "0" || digits == "-0" {
		return ""
	}
	return classNumber + digits
}

// floatText writes a whole number as an integer type would.
func floatText(x float64) string {
	if x == math.Trunc(x) {
		return numberText(strconv.FormatFloat(x, 'f', 0, 64))
	}
	return numberText(strconv.FormatFloat(x, 'g', -1, 64))
}

// marshalled returns the scalar that a value's marshaller writes. v must have an address.
func marshalled(v reflect.Value) string {
	text, _ := values.MarshalFields(v) // after a failure, both builds have no text
	var s string
	if json.Unmarshal(text, &s) == nil {
		return stringText(s)
	}
	return numberText(string(text))
}

// keyOf returns the key of a map as JSON would write it.
func keyOf(key reflect.Value) string {
	key = values.Open(key)
	text, ok := scalarOf(key)
	if !ok || traitsOf(key.Type()).named {
		text = marshalled(key)
	}
	switch {
	case text != "":
		return text[len(classText):]
	case key.CanInt() || key.CanUint():
		return "0"
	}
	return ""
}
