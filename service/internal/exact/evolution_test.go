package exact

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
	"unsafe"

	"pgregory.net/rapid"

	"github.com/seaworthy-raft/seaworthy/service/internal/schema"
)

// withoutNotes returns the encoding that v0.3.0 writes.
func withoutNotes[T any](v *T) []byte {
	return must(encode(planOf(reflect.TypeFor[T]()), unsafe.Pointer(v), &encoder{sortable: sortedMax}))
}

var plainTypes = []reflect.Type{reflect.TypeFor[int8](), reflect.TypeFor[int32](), reflect.TypeFor[int64](),
	reflect.TypeFor[uint16](), reflect.TypeFor[uint64](), reflect.TypeFor[float32](), reflect.TypeFor[float64](),
	reflect.TypeFor[bool](), reflect.TypeFor[string]()}

// drawChange returns a type, and the type that a later build has in its place.
func drawChange(t *rapid.T, depth int) (old, next reflect.Type) {
	choose := func(choices int) (was, is int) {
		was = rapid.IntRange(0, choices-1).Draw(t, "old")
		if rapid.Bool().Draw(t, "changed") {
			return was, rapid.IntRange(0, choices-1).Draw(t, "next")
		}
		return was, was
	}
	if depth == 0 {
		was, is := choose(len(plainTypes))
		return plainTypes[was], plainTypes[is]
	}

	around := func(inner reflect.Type) []reflect.Type {
		field := func(name string, tag reflect.StructTag) reflect.Type {
			return reflect.StructOf([]reflect.StructField{{Name: name, Tag: tag, Type: inner}})
		}
		return []reflect.Type{inner, reflect.PointerTo(inner), reflect.SliceOf(inner), reflect.ArrayOf(2, inner),
			field("A", ""), field("B", `json:"A"`), field("B", ""),
			reflect.MapOf(plainTypes[0], inner), reflect.MapOf(plainTypes[2], inner)}
	}
	old, next = drawChange(t, depth-1)
	was, is := choose(len(around(old)))
	return around(old)[was], around(next)[is]
}

// data lists the leaves of a value that are not zero, with their paths, whatever their types. A nil pointer in a list or
// a map is listed too if nils is set.
func data(v reflect.Value, path string, nils bool) (leaves []string) {
	switch k := v.Kind(); {
	case k == reflect.Pointer && v.IsNil() && nils && strings.HasSuffix(path, "]") && !strings.Contains(path, "."):
		return []string{path + "=nil"}
	case k == reflect.Pointer && !v.IsNil():
		return data(v.Elem(), path, nils)
	case k == reflect.Struct:
		name, _ := storedName(v.Type().Field(0))
		return data(v.Field(0), path+"."+name, nils)
	case k == reflect.Slice || k == reflect.Array || k == reflect.Map:
		for key, element := range v.Seq2() {
			leaves = append(leaves, data(element, fmt.Sprint(path, "[", key, "]"), nils)...)
		}
		slices.Sort(leaves)
	case v.IsZero():
	case numberOf(v) != nil:
		return []string{path + "=" + numberOf(v).String()}
	default:
		return []string{fmt.Sprint(path, "=", v)}
	}
	return leaves
}

// A snapshot gives another type the same data, or is refused. One that the schemas accept without a remark is restored.
func TestDrawnChangesOfAState(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		old, next := drawChange(t, rapid.IntRange(0, 3).Draw(t, "depth"))
		before := reflect.New(old)
		after := reflect.New(next)
		drawValue(t, before.Elem(), 0)
		b, _, err := Save(before.Interface(), Options{CheckKeys: true})
		if err != nil {
			t.Fatal(err)
		}

		changes := schema.Compare(&schema.Schema{State: new(Shape(old))}, &schema.Schema{State: new(Shape(next))})
		accepted := len(changes.Losses)+len(changes.Risks) == 0
		err = decode(b, planOf(next), after.UnsafePointer(), ownCheck{})
		if err != nil && accepted {
			t.Fatalf("%s to %s: the schemas agree, but: %v", old, next, err)
		}
		if want, got := data(before, "", accepted), data(after, "", accepted); err == nil && !slices.Equal(want, got) {
			t.Fatalf("%s to %s: %q has become %q", old, next, want, got)
		}
	})
}

// An argument that the schemas accept gives the new type the same JSON.
func TestDrawnChangesOfAnArgument(t *testing.T) {
	schemaOf := func(t reflect.Type) *schema.Schema {
		return &schema.Schema{Commands: map[string]schema.Command{"put": {Argument: *schema.DescribeArgument(t)}}}
	}
	rapid.Check(t, func(t *rapid.T) {
		old, next := drawChange(t, rapid.IntRange(0, 3).Draw(t, "depth"))
		sent := reflect.New(old)
		drawValue(t, sent.Elem(), 0)
		logged, err := json.Marshal(sent.Interface())
		if err != nil || schema.Compare(schemaOf(old), schemaOf(next)).Err() != nil {
			return
		}

		var texts []string
		for _, typ := range []reflect.Type{old, next} {
			v := reflect.New(typ).Interface()
			if err := json.Unmarshal(logged, v); err != nil {
				t.Fatalf("%s to %s: %v", old, next, err)
			}
			texts = append(texts, string(must(json.Marshal(v))))
		}
		if texts[0] != texts[1] {
			t.Fatalf("%s to %s: %s has become %s", old, next, texts[0], texts[1])
		}
	})
}

func TestZeroAndNilWithoutNotes(t *testing.T) {
	if err := Decode(withoutNotes(&[]int{0, 1}), new([]*int)); !errors.Is(err, ErrRetyped) {
		t.Errorf("0 has become nil; error: %v", err)
	}
	if err := Decode(withoutNotes(&[]*int{nil, new(0)}), new([]*int)); err != nil {
		t.Error(err)
	}
}

func TestPrivateFieldsOfADependency(t *testing.T) {
	// The state holds a type of another module, whose fields are given as names and values.
	stateWith := func(fields ...any) reflect.Type {
		var private []reflect.StructField
		for f := range slices.Chunk(fields, 2) {
			private = append(private, reflect.StructField{Name: f[0].(string), PkgPath: "example.com/bag", Type: reflect.TypeOf(f[1])})
		}
		return reflect.StructOf([]reflect.StructField{{Name: "Waiting", Type: reflect.StructOf(private)}})
	}
	old := stateWith("count", int32(0), "spare", 0)
	if found := Dependencies(old); len(found) != 1 || !strings.Contains(found[0], ".Waiting") {
		t.Errorf("the dependencies are %q", found)
	}
	if found := Dependencies(reflect.TypeFor[golden]()); len(found) > 0 {
		t.Errorf("the program's own fields count as dependencies: %q", found)
	}

	state := reflect.New(old)
	empty, _, _ := Save(state.Interface(), Options{CheckKeys: true})
	writable(state.Elem().Field(0).Field(0)).SetInt(3)
	filled, _, _ := Save(state.Interface(), Options{CheckKeys: true})
	for change, next := range map[string]reflect.Type{
		"added":     stateWith("count", int32(0), "spare", 0, "min", 0),
		"removed":   stateWith("count", int32(0)),
		"renamed":   stateWith("size", int32(0), "spare", 0),
		"retyped":   stateWith("count", int64(0), "spare", 0),
		"reordered": stateWith("spare", 0, "count", int32(0)),
	} {
		atRestore := decode(filled, planOf(next), reflect.New(next).UnsafePointer(), ownCheck{})
		atStart := schema.Compare(&schema.Schema{State: new(Shape(old))}, &schema.Schema{State: new(Shape(next))}).Err()
		for _, err := range []error{atRestore, atStart} {
			if (err == nil) != (change == "reordered") || (err != nil && !strings.Contains(err.Error(), "Waiting")) {
				t.Errorf("%s: %v", change, err)
			}
		}
		if err := decode(empty, planOf(next), reflect.New(next).UnsafePointer(), ownCheck{}); err != nil {
			t.Errorf("%s, without data: %v", change, err)
		}
	}
}

func TestCapacities(t *testing.T) {
	type state struct {
		Queues map[string][]int
		Buffer []byte
		Cuts   [][]byte
	}
	s := state{Queues: map[string][]int{"b": make([]int, 1, 5), "a": make([]int, 0, 100_000), "c": {1}}, Buffer: make([]byte, 2, 9)}
	arena := make([]byte, 1<<20)
	s.Cuts = [][]byte{arena[:1], arena[1:2]}

	back := must(through[state](&s))
	got := []int{cap(back.Queues["a"]), cap(back.Queues["b"]), cap(back.Queues["c"]), cap(back.Buffer), cap(back.Cuts[1])}
	if want := []int{100_000, 5, 1, 9, 1}; !slices.Equal(got, want) {
		t.Errorf("the capacities are %d, want %d", got, want)
	}
}

func TestInitialValuesBehindReferences(t *testing.T) {
	type room struct {
		Guests int
		Limit  int `json:"-"`
	}
	type state struct {
		Last, Main, Side *room
		ByName           map[string]*room
		List             []room
	}
	global := &room{Limit: 9}
	main := &room{Guests: 1}
	s := state{main, main, &room{Guests: 2}, map[string]*room{"a": {Guests: 3}}, []room{{Guests: 4}, {Guests: 5}}}
	back := state{nil, global, global, map[string]*room{"a": global, "gone": global}, []room{*global}}

	must(0, Decode(must(encoded(&s)), &back))
	want := state{&room{1, 9}, &room{1, 9}, &room{2, 9}, map[string]*room{"a": {3, 9}}, []room{{4, 9}, {5, 0}}}
	if !reflect.DeepEqual(back, want) || back.Last != back.Main || global.Guests != 0 {
		t.Errorf("restored %s; the program's variable is %v", describe(reflect.ValueOf(back)), global)
	}
}

func TestZonedKeys(t *testing.T) {
	type slot struct{ At time.Time }
	type state struct {
		Zone   *time.Location `json:"-"`
		Booked map[slot]bool
		Order  []slot
	}
	for _, zone := range []*time.Location{must(time.LoadLocation("Europe/Oslo")), time.FixedZone("CET", 3600)} {
		key := slot{time.Unix(1e9, 0).In(zone)}
		s := state{Booked: map[slot]bool{key: true}}
		if _, err := encoded(&s); err == nil || !strings.Contains(err.Error(), "slot.At") {
			t.Errorf("a key in the undeclared zone %s: %v", zone, err)
		}
		s.Zone = zone
		back := state{Zone: zone}
		if err := Decode(must(encoded(&s)), &back); err != nil || !back.Booked[key] {
			t.Errorf("a key in the declared zone %s is not found; error: %v", zone, err)
		}
	}

	// A client can send such times, so they must not prevent a snapshot.
	parsed := func() slot { return slot{time.Unix(1e9, 0).In(time.FixedZone("", 19860))} }
	first := parsed()
	back := must(through[state](&state{Booked: map[slot]bool{first: true, parsed(): true}, Order: []slot{first}}))
	if len(back.Booked) != 2 || !back.Booked[back.Order[0]] {
		t.Errorf("restored %v", back)
	}
}

func TestPrint(t *testing.T) {
	type state struct {
		Ring  *link
		byKey map[[2]int]float64
		Text  string
		At    posting
		Color color
	}
	s := state{&link{Value: 1}, map[[2]int]float64{{2, 1}: math.NaN(), {1, 2}: 0.5}, "\xff", posting{time.Unix(0, 0).UTC(), 7}, 1}
	s.Ring.Next = s.Ring
	const want = `{"Ring":{"$id":1,"$value":{"Previous":null,"Next":{"$ref":1},"Owner":null,"Value":1}},` +
		`"byKey":{"[1,2]":0.5,"[2,1]":"NaN"},"Text":{"$bytes":"/w=="},"At":{"Time":"1970-01-01T00:00:00Z","Amount":7},"Color":"red"}`
	if got := must(Print(&s)); string(got) != want {
		t.Errorf("got %s", got)
	}
}
