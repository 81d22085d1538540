package schema

import (
	"crypto/rand"
	"encoding/json"
	"maps"
	"math/big"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
)

// defaulted has a default for each field that its type has.
type defaulted[T any] struct{ In T }

func (d *defaulted[T]) UnmarshalJSON(text []byte) error {
	_ = json.Unmarshal([]byte(`{"B":60}`), &d.In)
	return json.Unmarshal(text, &d.In)
}

// colour numbers its constants from the length of Skipped on.
type colour[Skipped ~[1]bool | ~[2]bool] int

var colours = []string{"red", "green"}

func (c colour[Skipped]) MarshalText() ([]byte, error) {
	return []byte(colours[int(c)-len(*new(Skipped))]), nil
}

func (c *colour[Skipped]) UnmarshalText(text []byte) error {
	*c = colour[Skipped](slices.Index(colours, string(text)) + len(*new(Skipped)))
	return nil
}

// ring has a cycle once it is decoded.
type ring struct{ Next *ring }

func (r *ring) UnmarshalJSON([]byte) error {
	r.Next = r
	return nil
}

type tree struct{ Left, Right *tree }

// amount keeps its data to itself, as a decimal does. It is set if the text has any number.
type amount[Units any] struct {
	units *Units
	given bool
}

func (a *amount[Units]) UnmarshalJSON(text []byte) error {
	a.given = string(text) != "null"
	return json.Unmarshal(text, &a.units)
}

type price struct{ cents *big.Int }

func (p *price) UnmarshalJSON(text []byte) error { return json.Unmarshal(text, &p.cents) }

// renamed fills a field from a member of another name.
type renamed struct{ A, TTL int64 }

func (r *renamed) UnmarshalJSON(text []byte) error {
	return json.Unmarshal(text, &struct{ A, Seconds *int64 }{&r.A, &r.TTL})
}

type (
	justA struct{ A int }
	alsoB struct{ A, B int }
	// hidden has a struct beside its type argument.
	hidden[T any] struct {
		value *T
		other *justA
	}
)

func (h *hidden[T]) UnmarshalJSON(text []byte) error {
	h.other = &justA{1}
	return json.Unmarshal(text, &h.value)
}

// union has its variant in an interface, beside a member.
type union[T any] struct {
	Kind    string
	variant any
}

func (u union[T]) MarshalJSON() ([]byte, error) { return json.Marshal(u.variant) }

func (u *union[T]) UnmarshalJSON(text []byte) error {
	*u = union[T]{"some", new(T)}
	return json.Unmarshal(text, u.variant)
}

// set fills a list from a map, so the order differs between decodings. It also points to a table that has a cycle.
type set struct {
	items []string
	table *table
}

type table struct {
	Self *table
	Uses int
}

var sharedTable = func() *table {
	t := new(table)
	t.Self = t
	return t
}()

func (s set) MarshalJSON() ([]byte, error) {
	return json.Marshal(slices.Sorted(slices.Values(s.items)))
}

func (s *set) UnmarshalJSON(text []byte) error {
	var all map[string]bool
	err := json.Unmarshal(text, &all)
	*s = set{slices.Collect(maps.Keys(all)), sharedTable}
	sharedTable.Uses++
	return err
}

// sealed writes another text each time, as encryption does, and masked always writes the same.
type (
	sealed        struct{ key, text string }
	masked[T any] struct{ secret T }
)

func (s sealed) MarshalText() ([]byte, error) { return []byte(rand.Text()), nil }

func (s *sealed) UnmarshalText(text []byte) error {
	*s = sealed{"key", string(text)}
	return nil
}

func (masked[T]) MarshalJSON() ([]byte, error)       { return []byte(`"***"`), nil }
func (m *masked[T]) UnmarshalJSON(text []byte) error { return json.Unmarshal(text, &m.secret) }

// laterPrice has the text of a price, and other private fields. It rounds amounts above 100.
type laterPrice struct {
	units  int64
	digits []byte
}

func (p price) MarshalJSON() ([]byte, error)      { return json.Marshal(p.cents) }
func (p laterPrice) MarshalJSON() ([]byte, error) { return json.Marshal(min(p.units, 100)) }

func (p *laterPrice) UnmarshalJSON(text []byte) error {
	p.digits = slices.Clone(text)
	return json.Unmarshal(text, &p.units)
}

type (
	Limit  struct{ Max int }
	Limits struct{ Max, Min int }
	capped struct {
		A int64
		*Limit
	}
	bounded struct {
		A int64
		*Limits
	}
)

// namesakes has fields whose names differ only in case.
type namesakes[T any] struct {
	Id price
	ID T
}

func readingOf[T any](text string) Reading {
	var v [2]T
	for i := range v {
		if err := json.Unmarshal([]byte(text), &v[i]); err != nil {
			panic(err)
		}
	}
	return Read(&v[0], &v[1], false)
}

func TestReadings(t *testing.T) {
	for i, c := range []struct {
		ours, theirs    func(string) Reading
		same, different string
	}{
		{readingOf[a], readingOf[with[*int]], `{"A":1} {"B":null}`, `{"B":0}`},
		{readingOf[a], readingOf[with[json.RawMessage]], `{"B":null}`, `{"B":"secret"}`},
		{readingOf[a], readingOf[with[time.Time]], `{"B":"0001-01-01T00:00:00Z"}`, `{"B":"2030-01-31T12:00:00Z"}`},
		{readingOf[struct{ A int8 }], readingOf[struct{ A *float64 }], `{"A":0} {"A":-7}`, ``},
		{readingOf[struct{ Id int }], readingOf[struct{ ID int }], `{"id":7}`, ``},
		{readingOf[map[string]float32], readingOf[map[string]float64], `{"secret":0.5}`, `{"secret":0.1}`},
		{readingOf[[]string], readingOf[[]upper], `["A","B"]`, `["A","secret"]`},
		{readingOf[defaulted[a]], readingOf[defaulted[with[int]]], `{"A":1}`, `{"B":7}`},
		{readingOf[colour[[1]bool]], readingOf[colour[[2]bool]], `"red" "green"`, ``},
		{readingOf[optional[a]], readingOf[optional[with[int]]], `null {"A":1}`, `{"B":1}`},
		{readingOf[a], readingOf[with[price]], `{"B":null}`, `{"B":7}`},
		{readingOf[a], readingOf[with[amount[int]]], `{"B":null}`, `{"B":0}`},
		{readingOf[price], readingOf[price], `7`, ``},
		{readingOf[a], readingOf[with[[]string]], `{"B":null}`, `{"B":[]}`},
		{readingOf[a], readingOf[renamed], `{"A":1}`, `{"seconds":7}`},
		{readingOf[hidden[justA]], readingOf[hidden[alsoB]], `{"A":1}`, `{"B":1}`},
		{readingOf[ring], readingOf[ring], `{}`, ``},
		{readingOf[int], readingOf[amount[int]], `0 7`, ``},
		{readingOf[union[justA]], readingOf[union[alsoB]], `{"A":1} {"A":1,"B":0}`, `{"B":1}`},
		{readingOf[set], readingOf[set], `{"a":true,"b":true,"c":true,"d":true,"e":true,"f":true,"g":true,"h":true,"i":true}`, ``},
		{readingOf[sealed], readingOf[sealed], `"secret"`, ``},
		{readingOf[masked[string]], readingOf[masked[upper]], `"A"`, `"secret"`},
		{readingOf[price], readingOf[laterPrice], `7`, `700`},
		{readingOf[namesakes[price]], readingOf[namesakes[laterPrice]], `{"Id":7,"ID":7}`, `{"Id":7,"ID":700}`},
		{readingOf[a], readingOf[capped], `{"A":1}`, `{"Max":0}`},
		{readingOf[[]capped], readingOf[[]bounded], `[{}] [{"Max":0,"Min":0}]`, `[{"Min":0}] [{"Max":1},{"Min":0}] [{"Max":1,"Min":1}]`},
	} {
		for same, texts := range map[bool]string{true: c.same, false: c.different} {
			for text := range strings.FieldsSeq(texts) {
				for _, err := range []error{c.ours(text).Differs(c.theirs(text)), c.theirs(text).Differs(c.ours(text))} {
					if (err == nil) != same || (err != nil && strings.Contains(err.Error(), "secret")) {
						t.Errorf("pair %d, %s: %v", i, text, err)
					}
				}
			}
		}
	}
}

func TestMissingReadingIsNotAgreement(t *testing.T) {
	var long *tree
	for range readDepthMax {
		long = &tree{Left: long}
	}
	missing := Read(long, long, false)
	if missing != nil || missing.Differs(missing) == nil || readingOf[a]("{}").Differs(missing) == nil {
		t.Error("a value that is too deep to be read counts as equal")
	}
}

func TestReadingIsSmall(t *testing.T) {
	const depth = 5000
	deepTree := strings.Repeat(`{"Left":{"Right":`, depth/2) + "{}" + strings.Repeat("}", depth)
	deepList := strings.Repeat("[", depth) + strings.Repeat("]", depth)
	for _, reading := range []Reading{readingOf[tree](deepTree), readingOf[any](deepList)} {
		if len(reading) == 0 || len(reading) > pathBytesMax {
			t.Errorf("a reading has %d places", len(reading))
		}
	}
}

// Builds with different releases of the library compare their readings.
func TestGoldenReading(t *testing.T) {
	got := readingOf[with[map[string][]float32]](`{"A":7,"B":{"k":[0.5,0]}}`)
	data := func(sum uint64) Place { return Place{Values: sum, Names: sum, Data: true} }
	want := Reading{"$": {Data: true, Struct: true}, "$.A": data(0xe85b6f4118584768), "$.B": data(0x88b8ab45a244a8da), "$.B[]": data(0x7e4ef740ec85f874),
		"$.B[][]": data(0x76ae8a8f8eb771ae)}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %#v", got)
	}
}
