package service

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"math/rand/v2"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/service/internal/machine"
)

// This file generates the edits that people make to the type of an argument, and values for both types. It builds the
// types by reflection, so that they cost the compiler nothing. Only those with methods must be declared.

type (
	hours        int64 // "36h"
	hoursOrDays  int64 // also "7d"
	hoursInMins  int64 // "36h", as another number
	twoColours   int8
	threeColours int8
	checkedText  string
	loweredText  string
	checkedCount int64
	doubledCount int64
	money        struct{ cents int64 }

	// lenient, boxed and flagged leave their contents to encoding/json, which then skips unknown members.
	lenient[T any] struct{ In T }
	boxed[T any]   struct{ value T }
	flagged[T any] struct {
		Value T
		Set   bool
	}

	// keyed has a map around its contents, and in a union no schema shows their type.
	keyed[T any] struct{ entries map[string]T }
	union[T any] struct{ variant any }

	justA   struct{ A int64 }
	bothAB  struct{ A, B int64 }
	Ceiling struct{ Max int64 } // encoding/json fills only an exported embedded pointer
	capped  struct {
		A int64
		*Ceiling
	}
)

func (h *hours) UnmarshalText(text []byte) error {
	_, err := fmt.Sscanf(string(text), "%dh", h)
	return err
}

func (h *hoursOrDays) UnmarshalText(text []byte) error {
	if _, err := fmt.Sscanf(string(text), "%dd", h); err == nil {
		*h *= 24
		return nil
	}
	return (*hours)(h).UnmarshalText(text)
}

func (h *hoursInMins) UnmarshalText(text []byte) error {
	err := (*hours)(h).UnmarshalText(text)
	*h *= 60
	return err
}

func (c *threeColours) UnmarshalText(text []byte) error {
	*c = threeColours(slices.Index([]string{"red", "green", "blue"}, string(text)))
	if *c < 0 {
		return errors.New("unknown colour")
	}
	return nil
}

func (c *twoColours) UnmarshalText(text []byte) error {
	if string(text) == "blue" {
		return errors.New("unknown colour")
	}
	return (*threeColours)(c).UnmarshalText(text)
}

func (c *checkedText) UnmarshalText(text []byte) error {
	*c = checkedText(text)
	return nil
}

func (l *loweredText) UnmarshalText(text []byte) error {
	*l = loweredText(strings.ToLower(string(text)))
	return nil
}

func (c *checkedCount) UnmarshalJSON(text []byte) error { return json.Unmarshal(text, (*int64)(c)) }

func (d *doubledCount) UnmarshalJSON(text []byte) error {
	err := json.Unmarshal(text, (*int64)(d))
	*d *= 2
	return err
}

func (l *lenient[T]) UnmarshalJSON(text []byte) error {
	return json.Unmarshal(text, &struct{ In *T }{&l.In})
}

func (b boxed[T]) MarshalJSON() ([]byte, error) { return json.Marshal(b.value) }

func (b *boxed[T]) UnmarshalJSON(text []byte) error { return json.Unmarshal(text, &b.value) }

func (f *flagged[T]) UnmarshalJSON(text []byte) error {
	err := json.Unmarshal(text, &f.Value)
	f.Set = len(seenIn(reflect.ValueOf(f.Value), "")) > 0
	return err
}

func (k keyed[T]) MarshalJSON() ([]byte, error) { return json.Marshal(k.entries) }

func (k *keyed[T]) UnmarshalJSON(text []byte) error { return json.Unmarshal(text, &k.entries) }

func (u union[T]) MarshalJSON() ([]byte, error) { return json.Marshal(u.variant) }

func (u *union[T]) UnmarshalJSON(text []byte) error {
	u.variant = new(T)
	return json.Unmarshal(text, u.variant)
}

func (m money) MarshalJSON() ([]byte, error) { return json.Marshal(m.cents) }

func (m *money) UnmarshalJSON(text []byte) error { return json.Unmarshal(text, &m.cents) }

// A leaf is a type that the generator does not take apart.
type leaf struct {
	t     reflect.Type
	texts []string
	// wider names the leaves to which the manual allows a change, and related those that people also try.
	wider, related []string
	// ownMeaning is set if an Unmarshal method computes the value in a way that no type shows.
	ownMeaning bool
}

func leafOf[T any](texts, wider, related string) *leaf {
	return &leaf{t: reflect.TypeFor[T](), texts: strings.Fields(texts), wider: strings.Fields(wider), related: strings.Fields(related)}
}

func (l *leaf) withOwnMeaning() *leaf {
	l.ownMeaning = true
	return l
}

const (
	int64Texts  = `0 7 -1 300 16777217 9007199254740993 9223372036854775807 -9223372036854775808`
	floatTexts  = `0 -0 1 0.5 0.1 21.3 1e-7 16777217 3.4e38`
	stringTexts = `"" "a" "Ada" "0" "0000" "7" "0s" "YQ==" "36h" "red" "é" "2030-01-31T12:00:00Z"`
)

var leaves = map[string]*leaf{
	"bool":    leafOf[bool](`false true`, ``, `any string`),
	"int8":    leafOf[int8](`0 1 127 -128`, `int32 int64`, `uint8 float32`),
	"uint8":   leafOf[uint8](`0 1 255`, ``, `int8 uint16`), // a list of those is written as base64
	"uint16":  leafOf[uint16](`0 1 65535`, `int32 uint64`, `uint8`),
	"int32":   leafOf[int32](`0 7 16777217 2147483647 -2147483648`, `int64`, `int8 float32 float64 boxed32`),
	"int64":   leafOf[int64](int64Texts, ``, `int32 uint64 float64 any number checkedCount doubledCount boxed64`),
	"uint64":  leafOf[uint64](`0 7 9007199254740993 18446744073709551615`, ``, `int64 float64`),
	"float32": leafOf[float32](floatTexts, ``, `float64 any int64`),
	"float64": leafOf[float64](floatTexts+` 1e300 5e-324`, ``, `float32 any int64 number`),
	"number":  leafOf[json.Number](`0 7 1.10 9007199254740993`, ``, `int64 float64 string`),
	"string":  leafOf[string](stringTexts, ``, `bytes any checkedText loweredText time hours raw`),
	"bytes":   leafOf[[]byte](`null "" "YQ==" "0000" "AAAA"`, ``, `string any raw`),
	"any":     leafOf[any](`null 0 7 0.1 "" "a" "YQ==" false true [1] {"A":1}`, ``, `string bytes float32 int64`),
	"raw":     leafOf[json.RawMessage](`7 "a" {"A":1}`, ``, `string any`).withOwnMeaning(),
	"time":    leafOf[time.Time](`"0001-01-01T00:00:00Z" "2030-01-31T12:00:00.5+01:00"`, ``, `string`).withOwnMeaning(),

	"hours":        leafOf[hours](`"0h" "36h"`, `hoursOrDays`, `hoursInMins string`).withOwnMeaning(),
	"hoursOrDays":  leafOf[hoursOrDays](`"0h" "36h" "7d"`, ``, `hours`).withOwnMeaning(),
	"hoursInMins":  leafOf[hoursInMins](`"0h" "36h"`, ``, `hours`).withOwnMeaning(),
	"twoColours":   leafOf[twoColours](`"red" "green"`, `threeColours`, `string`).withOwnMeaning(),
	"threeColours": leafOf[threeColours](`"red" "green" "blue"`, ``, `twoColours`).withOwnMeaning(),
	"checkedText":  leafOf[checkedText](stringTexts, ``, `string loweredText`),
	"loweredText":  leafOf[loweredText](stringTexts, ``, `string checkedText`).withOwnMeaning(),
	"checkedCount": leafOf[checkedCount](int64Texts, ``, `int64 doubledCount`),
	"money":        leafOf[money](`0 7 -1`, ``, `int64`).withOwnMeaning(),
	"doubledCount": leafOf[doubledCount](`0 7 -1`, ``, `int64 checkedCount`).withOwnMeaning(),

	"boxed32":     leafOf[boxed[int32]](`0 7 2147483647`, `boxed64`, `int32 boxedF32`),
	"boxed64":     leafOf[boxed[int64]](int64Texts, ``, `boxed32 boxedF64`),
	"boxedF32":    leafOf[boxed[float32]](floatTexts, ``, `boxedF64`),
	"boxedF64":    leafOf[boxed[float64]](floatTexts, ``, `boxedF32`),
	"boxedA":      leafOf[boxed[justA]](`{} {"A":7}`, `boxedAB`, `justA`),
	"boxedAB":     leafOf[boxed[bothAB]](`{"A":7} {"A":7,"B":0} {"B":8}`, ``, `boxedA`),
	"boxedText":   leafOf[boxed[string]](stringTexts, ``, `boxedData string`),
	"boxedData":   leafOf[boxed[[]byte]](`"" "YQ=="`, ``, `boxedText`),
	"flaggedA":    leafOf[flagged[justA]](`{} {"A":7}`, `flaggedAB`, `justA`).withOwnMeaning(),
	"flaggedAB":   leafOf[flagged[bothAB]](`{"A":7,"B":0} {"B":8}`, ``, `flaggedA`).withOwnMeaning(),
	"flaggedText": leafOf[flagged[string]](stringTexts, ``, `flaggedData`).withOwnMeaning(),
	"flaggedData": leafOf[flagged[[]byte]](`"" "YQ=="`, ``, `flaggedText`).withOwnMeaning(),
	"keyedA":      leafOf[keyed[justA]](`{} {"k":{"A":7}} {"A":{},"B":{"A":7}}`, `keyedAB`, `any boxedA`),
	"keyedAB":     leafOf[keyed[bothAB]](`{"k":{"A":7,"B":0}} {"k":{"B":8}} {"A":{"B":8}}`, ``, `keyedA`),
	"unionA":      leafOf[union[justA]](`{} {"A":7}`, `unionAB`, `justA`).withOwnMeaning(),
	"unionAB":     leafOf[union[bothAB]](`{"A":7,"B":0} {"B":8}`, ``, `unionA`).withOwnMeaning(),
	"justA":       leafOf[justA](`{} {"A":7}`, ``, `boxedA boxedAB any`),
	"lenientA":    leafOf[lenient[justA]](`{} {"In":{"A":7}}`, `lenientAB`, `any`),
	"lenientAB":   leafOf[lenient[bothAB]](`{"In":{"A":7,"B":0}} {"In":{"B":8}}`, ``, `lenientA`),
}

// cappedLeaf is only ever the result of an edit. A schema lists the fields of an embedded pointer as those of the struct,
// so a build that drops the pointer takes a logged zero in them for no data.
var cappedLeaf = leafOf[capped](`{"A":7} {"A":7,"Max":0} {"Max":8}`, ``, ``)

var leafNames = func() (names []string) {
	for name := range leaves {
		names = append(names, name)
	}
	slices.Sort(names)
	return names
}()

// A sketch describes a type. It is a leaf, or else has a kind and parts.
type sketch struct {
	leaf   *leaf
	kind   reflect.Kind
	length int          // of an array
	key    reflect.Type // of a map
	parts  []*sketch    // the fields of a struct, or the one element

	goName, name string // as a field; name is that in JSON
}

func pickOne[T any](r *rand.Rand, all ...T) T { return all[r.IntN(len(all))] }

var keyTypes = []reflect.Type{reflect.TypeFor[string](), reflect.TypeFor[int8](), reflect.TypeFor[int64](), reflect.TypeFor[loweredText]()}

func drawSketch(r *rand.Rand, depth int) *sketch {
	if depth == 0 || r.IntN(3) == 0 {
		return &sketch{leaf: leaves[pickOne(r, leafNames...)]}
	}
	s := drawContainer(r)
	for range 1 + r.IntN(3) {
		if s.kind == reflect.Struct || len(s.parts) == 0 {
			s.add(r, drawSketch(r, depth-1))
		}
	}
	return s
}

func drawContainer(r *rand.Rand) *sketch {
	kind := pickOne(r, reflect.Struct, reflect.Struct, reflect.Struct, reflect.Slice, reflect.Array, reflect.Map, reflect.Pointer)
	return &sketch{kind: kind, length: 1 + r.IntN(3), key: pickOne(r, keyTypes[:3]...)}
}

func (s *sketch) add(r *rand.Rand, part *sketch) {
	part.goName = s.freeName(r)
	part.name = part.goName
	s.parts = append(s.parts, part)
}

func (s *sketch) freeName(r *rand.Rand) string {
	for {
		name := pickOne(r, "A", "B", "C", "ID", "Id", "In", "TTL", "Name")
		if !slices.ContainsFunc(s.parts, func(f *sketch) bool { return f.goName == name || f.name == name }) {
			return name
		}
	}
}

// copy returns a deep copy, and appends it and the sketches in it to all.
func (s *sketch) copy(all *[]*sketch) *sketch {
	c := *s
	*all = append(*all, &c)
	c.parts = nil
	for _, part := range s.parts {
		c.parts = append(c.parts, part.copy(all))
	}
	return &c
}

func (s *sketch) has(l *leaf) bool {
	return s.leaf == l || slices.ContainsFunc(s.parts, func(part *sketch) bool { return part.has(l) })
}

func (s *sketch) build() reflect.Type {
	switch s.kind {
	case reflect.Invalid:
		return s.leaf.t
	case reflect.Slice:
		return reflect.SliceOf(s.parts[0].build())
	case reflect.Array:
		return reflect.ArrayOf(s.length, s.parts[0].build())
	case reflect.Map:
		return reflect.MapOf(s.key, s.parts[0].build())
	case reflect.Pointer:
		return reflect.PointerTo(s.parts[0].build())
	}

	var fields []reflect.StructField
	for _, part := range s.parts {
		f := reflect.StructField{Name: part.goName, Type: part.build()}
		if part.name != part.goName {
			f.Tag = reflect.StructTag(fmt.Sprintf("json:%q", part.name))
		}
		fields = append(fields, f)
	}
	return reflect.StructOf(fields)
}

// text draws the JSON of a value. It may leave out fields, and write their names in lower case.
func (s *sketch) text(r *rand.Rand) string {
	var parts []string
	switch s.kind {
	case reflect.Invalid:
		return pickOne(r, s.leaf.texts...)
	case reflect.Pointer:
		return pickOne(r, "null", s.parts[0].text(r), s.parts[0].text(r))
	case reflect.Slice, reflect.Array:
		for range r.IntN(4) {
			parts = append(parts, s.parts[0].text(r))
		}
		return "[" + strings.Join(parts, ",") + "]"
	case reflect.Map:
		keys := []string{pickOne(r, "1", "01"), "-7", "300", "A"}
		for _, i := range r.Perm(len(keys))[:r.IntN(3)] {
			parts = append(parts, fmt.Sprintf("%q:%s", keys[i], s.parts[0].text(r)))
		}
	default:
		for _, f := range s.parts {
			name := f.name
			if !strings.EqualFold(name, "id") && r.IntN(8) == 0 {
				name = strings.ToLower(name)
			}
			if r.IntN(5) > 0 {
				parts = append(parts, fmt.Sprintf("%q:%s", name, f.text(r)))
			}
		}
	}
	return "{" + strings.Join(parts, ",") + "}"
}

// An edit leads from one build's type of an argument to the next one's.
type edit struct {
	old, next *sketch
	name      string
	// allowed is set if the manual allows the edit.
	allowed bool
	// redefines is set if one Unmarshal method replaces another that means something else. The log does not show what the
	// earlier method has made of a text, so only builds that run together can notice that. The same holds if the method
	// puts another type into an interface.
	redefines bool
	// versions are those of the two builds.
	versions [2]uint32
}

func (e *edit) String() string {
	return fmt.Sprintf("%s, from version %d with %v to version %d with %v", e.name, e.versions[0], e.old.build(), e.versions[1], e.next.build())
}

func drawEdit(r *rand.Rand) *edit {
	old := &sketch{kind: reflect.Struct}
	for range 1 + r.IntN(2) {
		old.add(r, drawSketch(r, 2))
	}

	for {
		var all []*sketch
		e := &edit{old: old, next: old.copy(&all), versions: [2]uint32{1, pickOne[uint32](r, 1, 2, 2)}}
		e.apply(r, pickOne(r, all...))
		if e.name != "" && e.next.kind == reflect.Struct {
			return e
		}
	}
}

// apply edits one part of the next type, and names the edit unless it does not fit that part.
func (e *edit) apply(r *rand.Rand, s *sketch) {
	replace := func(by *sketch) {
		goName := s.goName
		name := s.name
		*s = *by
		s.goName = goName
		s.name = name
	}
	field := r.IntN(max(len(s.parts), 1))

	name := pickOne(r, "add", "remove", "rename", "rename with a tag", "widen", "widen", "relate", "relate", "relate", "retype",
		"nest", "unnest", "change the container")
	switch isStruct := s.kind == reflect.Struct; {
	case name == "add" && isStruct:
		s.add(r, drawSketch(r, 1))
		added := s.parts[len(s.parts)-1]
		e.allowed = !strings.EqualFold(added.name, "id") // it may take the values of another field
	case name == "remove" && isStruct:
		s.parts = slices.Delete(s.parts, field, field+1)
	case name == "rename" && isStruct:
		s.parts[field].goName = s.freeName(r)
		s.parts[field].name = s.parts[field].goName
	case name == "rename with a tag" && isStruct:
		s.parts[field].goName = s.freeName(r)
		e.allowed = true
	case name == "widen" && s.leaf != nil && len(s.leaf.wider) > 0:
		was := s.leaf
		s.leaf = leaves[pickOne(r, was.wider...)]
		// Two types stand for one whose method has changed, unless the old build has both.
		e.allowed = !hasMethod(was.t) || sameGeneric(was.t, s.leaf.t) || !e.old.has(s.leaf)
		e.redefines = isUnion(was.t)
	case name == "add" && s.leaf == leaves["justA"]:
		s.leaf = cappedLeaf
		e.allowed = true
		e.versions[nextBuild] = 2
	case (name == "relate" || name == "retype") && s.leaf != nil:
		was := s.leaf
		s.leaf = leaves[pickOne(r, was.related...)]
		if name == "retype" {
			s.leaf = leaves[pickOne(r, leafNames...)]
		}
		e.redefines = !sameGeneric(was.t, s.leaf.t) && hasMethod(was.t) && hasMethod(s.leaf.t) && (was.ownMeaning || s.leaf.ownMeaning || was.t.Kind() != s.leaf.t.Kind() || was.t.Kind() == reflect.Struct)
		e.redefines = e.redefines || (isUnion(was.t) && isUnion(s.leaf.t))
	case name == "nest":
		outer := drawContainer(r)
		outer.add(r, new(*s))
		replace(outer)
	case name == "unnest" && s.leaf == nil:
		replace(s.parts[field])
	case name == "change the container" && s.leaf == nil:
		other := drawContainer(r)
		other.key = pickOne(r, keyTypes...)
		other.parts = s.parts[field : field+1]
		replace(other)
	default:
		return
	}
	e.name = name
}

// sameGeneric reports whether two types differ at most in their type arguments, and so have the same methods.
func sameGeneric(a, b reflect.Type) bool {
	first, _, _ := strings.Cut(a.Name(), "[")
	second, _, _ := strings.Cut(b.Name(), "[")
	return first == second
}

func isUnion(t reflect.Type) bool { return sameGeneric(t, reflect.TypeFor[union[justA]]()) }

func hasMethod(t reflect.Type) bool {
	_, json := reflect.PointerTo(t).MethodByName("UnmarshalJSON")
	_, text := reflect.PointerTo(t).MethodByName("UnmarshalText")
	return json || text
}

// zeroTexts are the zero values of json.Number and of time.Time.
var zeroTexts = []string{"0", "-0", "0001-01-01T00:00:00Z"}

// seenIn lists the data in a value, with its paths. It leaves out what is zero, because a build that lacks a field sees
// that too. The value of a boxed stands for the box.
func seenIn(v reflect.Value, path string) (data []string) {
	scalar := func(text string) []string { return []string{path + "=" + text} }
	if !v.IsValid() || v.IsZero() {
		return nil
	}

	switch k := v.Kind(); {
	case v.Type() == reflect.TypeFor[time.Time]():
		return scalar(strconv.Quote(v.Interface().(time.Time).Format(time.RFC3339Nano)))
	case v.Type() == reflect.TypeFor[json.RawMessage]():
		return seenIn(reflect.ValueOf(strings.TrimPrefix(string(v.Bytes()), "null")), path)
	case k == reflect.Bool:
		return scalar("true")
	case v.CanInt():
		return scalar(fmt.Sprint(v.Int()))
	case v.CanUint():
		return scalar(fmt.Sprint(v.Uint()))
	case v.CanFloat() && v.Float() != 0:
		return scalar(new(big.Rat).SetFloat64(v.Float()).RatString())
	case k == reflect.String && !slices.Contains(zeroTexts, v.String()):
		if n, ok := new(big.Int).SetString(v.String(), 10); ok && n.String() == v.String() { // as in a json.Number
			return scalar(v.String())
		}
		return scalar(strconv.Quote(v.String()))
	case k == reflect.Pointer || k == reflect.Interface:
		return seenIn(v.Elem(), path)
	case k == reflect.Slice || k == reflect.Array:
		for i := range v.Len() {
			data = append(data, seenIn(v.Index(i), fmt.Sprint(path, "[", i, "]"))...)
		}
	case k == reflect.Map:
		for key, element := range v.Seq2() {
			data = append(data, seenIn(element, path+"."+strings.ToLower(fmt.Sprint(key)))...)
		}
	case k == reflect.Struct:
		for f, part := range v.Fields() {
			name := "." + strings.ToLower(f.Name)
			if tag := f.Tag.Get("json"); tag != "" {
				name = "." + strings.ToLower(tag)
			} else if !f.IsExported() {
				name = ""
			}
			data = append(data, seenIn(part, path+name)...)
			if f.Anonymous && !part.IsZero() {
				data = append(data, path+name+" is set")
			}
		}
	}
	slices.Sort(data)
	return data
}

// recording returns a build whose command put takes a t. It keeps what it has seen, and returns that.
func recording(t reflect.Type, version uint32) *Service[[]string] {
	s := &Service[[]string]{Name: "edits", Version: version}
	Query(s, "all", func(all *[]string, _ struct{}) ([]string, error) { return *all, nil })

	op := &machine.Op{Argument: t, Result: reflect.TypeFor[string]()}
	zero := func() pointer { return reflect.New(t).Interface() }
	s.ops = operation{"put", false, &op.Since, s.encoding}.addTo(s.ops, op, zero,
		func(state machine.State, e Entry, argument pointer) (pointer, error) {
			seen := fmt.Sprint(e.Index, seenIn(reflect.ValueOf(argument), "$"))
			all := state.(*[]string)
			*all = append(*all, seen)
			return &seen, nil
		})
	return s
}
