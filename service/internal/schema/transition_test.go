package schema

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/service/internal/values"
)

type (
	checked[T any]  struct{ In T }
	optional[T any] struct{ value *T }
)

func (c *checked[T]) UnmarshalJSON(text []byte) error {
	return json.Unmarshal(text, &struct{ In *T }{&c.In})
}
func (o *optional[T]) UnmarshalJSON(text []byte) error { return json.Unmarshal(text, &o.value) }

// cart and envelope hold a type within a map or a struct that their shapes omit.
type (
	cart[T any]     struct{ lines map[string]T }
	envelope[T any] struct{ body struct{ Lines []T } }
)

func (c *cart[T]) UnmarshalJSON(text []byte) error     { return json.Unmarshal(text, &c.lines) }
func (e *envelope[T]) UnmarshalJSON(text []byte) error { return json.Unmarshal(text, &e.body) }

// basket is like cart, but has no type arguments, and a marshaller.
type basket struct{ lines map[string]a }

func (b basket) MarshalJSON() ([]byte, error)     { return json.Marshal(b.lines) }
func (b *basket) UnmarshalJSON(text []byte) error { return json.Unmarshal(text, &b.lines) }

// shouted is upper under another name.
type shouted string

func (s *shouted) UnmarshalText(text []byte) error { return (*upper)(s).UnmarshalText(text) }

type upper string

func (u *upper) UnmarshalText(text []byte) error {
	*u = upper(strings.ToUpper(string(text)))
	return nil
}

// change is a transition with the next build's decoder.
type change struct {
	*Transition
	decode Decoder
}

func edit[Old, Next any]() change {
	of := func(version uint32, t reflect.Type) *Schema {
		return &Schema{Version: version, Commands: map[string]Command{"put": {Argument: *DescribeArgument(t)}}}
	}
	return change{NewTransition(of(1, reflect.TypeFor[Old]()), of(2, reflect.TypeFor[Next]())), func(text []byte) (values.Pointer, error) {
		argument := new(Next)
		return argument, json.Unmarshal(text, argument)
	}}
}

type (
	a           struct{ A int64 }
	b           struct{ B int64 }
	with[T any] struct {
		A int64
		B T
	}
)

// Each edit is harmless for some arguments, and refused for others.
func TestLoggedArguments(t *testing.T) {
	const large = "9007199254740993"
	for i, c := range []struct {
		edit       change
		kept, lost string
	}{
		{edit[with[string], a](), `{"A":1} {"B":""} {"C":1}`, `{"B":"secret"} {"b":"0"}`},
		{edit[with[*bool], a](), `{"B":null}`, `{"B":false}`},
		{edit[with[time.Time], a](), `{"B":"0001-01-01T00:00:00Z"}`, `{"B":"2030-01-01T00:00:00Z"}`},
		{edit[with[with[[2]int]], a](), `{"B":{"A":0,"B":[0,0]}}`, `{"B":{"B":[0,1]}}`},
		{edit[with[[]int], a](), `{"B":[]}`, `{"B":[0]}`},
		{edit[with[map[string]int], a](), `{"B":{}}`, `{"B":{"secret":0}}`},
		{edit[map[string]int64, a](), `{"A":1}`, `{"secret":1}`},
		{edit[map[string][]a, map[string][]*b](), `{"secret":[{"A":0}]}`, `{"secret":[{},{"A":1}]}`},
		{edit[int64, float64](), `7 -9007199254740992`, large},
		{edit[map[string]int64, map[string]any](), `{"secret":7}`, `{"secret":` + large + `}`},
		{edit[float32, float64](), `0.5`, `0.1`},
		{edit[[]int, [2]int](), `[1] [1,2]`, `[1,2,3]`},
		{edit[[2]int, []int](), `[1,2]`, `[1,2,3]`},
		{edit[checked[a], checked[b]](), `{"In":{"A":0},"Other":1}`, `{"In":{"A":1}}`},
		{edit[optional[a], optional[b]](), `null {"A":0}`, `{"A":1}`},
		{edit[optional[int64], optional[float64]](), `7`, large},
		{edit[map[string]string, map[string]any](), `{"a":"b"}`, ``},
		{edit[a, json.RawMessage](), `null`, `{"A":1}`},
		{edit[[]byte, string](), `"" null`, `"c2VjcmV0" "0000"`},
		{edit[string, upper](), `"" "A"`, `"secret"`},
		{edit[upper, string](), `null`, `"secret"`},
		{edit[string, time.Time](), `"2030-01-31T12:00:00Z"`, `"2030-01-31T12:00:00.50Z"`},
		{edit[map[int]bool, map[string]bool](), `{"1":true}`, `{"01":true}`},
		{edit[struct{ ID int }, struct{ ID, Id int }](), `{"ID":1} {"id":1}`, `{"Id":1}`},
		{edit[cart[a], cart[with[int]]](), `{"k":{"A":1}} {"B":{"A":1}}`, `{"secret":{"B":1}}`},
		{edit[cart[with[int]], cart[a]](), `{"k":{"A":1}} {"B":{"A":1}}`, `{"secret":{"B":1}} {"B":{"B":1}}`},
		{edit[envelope[a], envelope[with[int]]](), `{"Lines":[{"A":1}]}`, ``},
		{edit[map[string]cart[a], cart[a]](), `{} {"k":null}`, `{"secret":{"k":{"A":1}}}`},
		{edit[map[string]cart[a], cart[optional[a]]](), `{}`, `{"secret":{"k":{"A":1}}}`},
		{edit[map[upper]a, optional[a]](), `{}`, `{"secret":{"A":1}}`},
		{edit[map[upper]a, optional[map[upper]a]](), `{"k":{"A":1}}`, ``},
		{edit[float32, price](), `7`, `16777217`},
		{edit[map[string]basket, basket](), `{}`, `{"secret":{"k":{"A":1}}}`},
		{edit[map[string]cart[a], cart[cart[a]]](), `{"k":{"k":{"A":1}}}`, ``},
		{edit[with[time.Time], optional[with[time.Time]]](), `{"B":"2030-01-31T12:00:00Z"}`, ``},
		{edit[upper, shouted](), `"a"`, ``},
		{edit[optional[float32], json.RawMessage](), `null`, `16777217`},
		{edit[struct {
			A upper
			B shouted
		}, map[string]shouted](), `{"B":"b"}`, `{"A":"secret"}`},
		{change{Transition: NewTransition(nil, edit[a, with[checked[a]]]().Next)}, `{"C":0} {"B":{"C":1}}`, `{"C":1}`},
	} {
		for text := range strings.FieldsSeq(c.kept) {
			if err := c.edit.CheckLogged("put", []byte(text), 0, c.edit.decode); err != nil {
				t.Errorf("edit %d, %s: %v", i, text, err)
			}
		}
		for text := range strings.FieldsSeq(c.lost) {
			if err := c.edit.CheckLogged("put", []byte(text), 0, c.edit.decode); err == nil || strings.Contains(err.Error(), "secret") {
				t.Errorf("edit %d, %s: %v", i, text, err)
			}
			if err := c.edit.CheckLogged("put", []byte(text), 3, c.edit.decode); err != nil {
				t.Errorf("edit %d, %s from a later build: %v", i, text, err)
			}
		}
	}
}

func TestCallsDuringAnUpgrade(t *testing.T) {
	for i, c := range []struct {
		edit             change
		allowed, refused string
	}{
		{edit[int32, int64](), `-2147483648 null`, `2147483648`},
		{edit[uint8, float64](), `255`, `256 -1 0.5`},
		{edit[float32, float64](), `0.5`, `0.1`},
		{edit[map[string]string, map[string]any](), `{"a":"b"}`, `{"a":1} {"a":true} {"a":[]} {"a":{}}`},
		{edit[map[int8]bool, map[string]bool](), `{"7":true}`, `{"a":true}`},
		{edit[with[int8], with[int64]](), `{"B":"7"}`, `{"B":"777"}`}, // with the option "string"
		{edit[with[[]byte], with[string]](), `{"B":""}`, `{"B":"YQ=="}`},
		{edit[a, with[string]](), `{"A":1,"B":""}`, `{"A":1,"B":"new"}`},
		{edit[a, with[*int]](), `{"B":null}`, `{"B":0}`},
		{edit[a, with[[2]time.Time]](), `{"B":["0001-01-01T00:00:00Z",null]}`, `{"B":["2030-01-31T12:00:00Z"]}`},
		{edit[optional[int8], optional[int64]](), `7`, ``},
		{edit[cart[a], cart[with[int]]](), `{"k":{"A":1,"B":0}} {"B":{"A":1}}`, `{"k":{"B":1}}`},
		{edit[envelope[a], envelope[with[int]]](), `{"Lines":[{"A":1}]}`, ``},
		{edit[a, capped](), `{"A":1}`, `{"Max":0}`},
		{edit[capped, bounded](), `{"A":1} {"Max":0,"Min":0}`, `{"Min":1}`},
	} {
		for allowed, texts := range map[bool]string{true: c.allowed, false: c.refused} {
			for text := range strings.FieldsSeq(texts) {
				if err := c.edit.CheckCall("put", []byte(text), c.edit.decode); (err == nil) != allowed {
					t.Errorf("edit %d, %s: %v", i, text, err)
				}
			}
		}
	}
	if edit[a, a]().CheckCall("new", nil, nil) == nil {
		t.Error("a new command is allowed")
	}
}

// With a codec of its own, only the decoded value shows what an absent build would miss.
func TestCallsWithAnotherCodec(t *testing.T) {
	of := func(version uint32, t reflect.Type) *Schema {
		return &Schema{Version: version, OwnCodec: true, Commands: map[string]Command{"put": {Argument: *DescribeCommand(t, true)}}}
	}
	upgrade := NewTransition(of(1, reflect.TypeFor[[]struct{ A int8 }]()), of(2, reflect.TypeFor[[]with[string]]()))

	for value, allowed := range map[with[string]]bool{{A: 127}: true, {A: 128}: false, {B: "new"}: false} {
		err := upgrade.CheckCall("put", nil, func([]byte) (values.Pointer, error) { return &[]with[string]{value}, nil })
		if (err == nil) != allowed {
			t.Errorf("%v: %v", value, err)
		}
	}
}
