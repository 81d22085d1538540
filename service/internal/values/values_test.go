package values_test

import (
	"encoding/json"
	"math"
	"math/big"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/service/internal/exact"
	"github.com/seaworthy-raft/seaworthy/service/internal/values"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

type posting struct {
	time.Time
	Amount int
}

type everything struct {
	Text string
	Time time.Time
	Big  big.Int
	Next *everything
}

// travels checks that v is refused as an argument with the given words, or arrives; and that it arrives as a result.
func travels[T any](t *testing.T, v T, refusal string) {
	t.Helper()
	var argument, result T
	text, err := values.MarshalArgument(&v)
	if refusal != "" && (err == nil || !strings.Contains(err.Error(), refusal)) {
		t.Errorf("%+v: got %v, want %s", v, err, refusal)
	} else if refusal == "" && (err != nil || json.Unmarshal(text, &argument) != nil || values.CheckArgument(text, &argument) != nil || !exact.Equal(&v, &argument)) {
		t.Errorf("the argument %+v has arrived as %s; error: %v", v, text, err)
	}
	text = append(must(values.MarshalResult(&v)), '\n')
	if err := values.UnmarshalResult(text, &result); err != nil || !exact.Equal(&v, &result) {
		t.Errorf("the result %+v has arrived as %+v; error: %v", v, result, err)
	}
}

func TestArgumentsAndResults(t *testing.T) {
	type accounts struct{ ID int }
	type holds struct{ ID int }
	type both struct {
		accounts
		holds
	}
	type optional struct {
		Rate float64 `json:",omitempty"`
	}
	travels(t, "\ufffd \\ufffd \\ud800 😀", "")
	travels(t, map[string]json.RawMessage{"a": []byte("{\"a\": \"R&D\",\n \"b\": [1, 2]}"), "b": []byte("1")}, "")
	travels(t, map[time.Time]*big.Int{time.Unix(5, 0).UTC(): big.NewInt(3)}, "")
	travels(t, posting{Time: time.Unix(5, 0).UTC()}, "")
	travels(t, []string{"a", "\xff"}, "[1] is not valid UTF-8")
	travels(t, map[string]int{"\xff": 1}, "has keys")
	travels(t, map[string]*string{"\xff": new("\xfe"), "\xfe": nil, "-": new("\xfd"), "a/b": new("")}, "has keys")
	travels(t, map[int][]posting{-1: {{time.Unix(5, 0).In(time.FixedZone("", -17)), 1}}}, "would change")
	travels(t, []json.RawMessage{[]byte("[1, 2]"), []byte("[1,  2]")}, "would lose its spaces")
	travels(t, posting{time.Unix(5, 0).UTC(), 77}, "posting.Amount would change")
	travels(t, both{accounts{1}, holds{2}}, "both.accounts.ID would change")
	travels(t, optional{math.Copysign(0, -1)}, "Rate would change")
	travels(t, time.Unix(5, 0).In(time.FixedZone("", 3617)), "would change")
	travels(t, []*[]int{new([]int)}, "[0] would change")
	travels(t, new(big.Float).SetPrec(200).Quo(big.NewFloat(1), big.NewFloat(3)), "would be rounded")

	// The type asks for these changes.
	usual := struct {
		Now   time.Time
		Tags  []string `json:",omitempty"`
		Raw   json.RawMessage
		Extra map[string]any
	}{time.Now(), []string{}, nil, map[string]any{"n": 1, "at": time.Now(), "list": []accounts{{1}}}}
	if _, err := values.MarshalArgument(&usual); err != nil {
		t.Error(err)
	}
	if _, err := values.MarshalArgument(&[]any{int64(1<<53 + 1)}); err == nil {
		t.Error("an integer that a float64 lacks is accepted in an interface")
	}
	var untyped []any
	err := values.UnmarshalResult(must(values.MarshalResult(&[]any{&struct{ A string }{"\xff"}})), &untyped)
	if err != nil || !reflect.DeepEqual(untyped, []any{map[string]any{"A": "\xff"}}) {
		t.Errorf("a result in an interface has arrived as %q; error: %v", untyped, err)
	}
	if err := values.UnmarshalResult(must(values.MarshalResult(new(strings.Repeat("a", values.BytesMax/2)+"\xff"))), new(string)); err == nil {
		t.Error("a changed result without room for its corrections is accepted")
	}
}

func TestCheckArgument(t *testing.T) {
	for text, ok := range map[string]bool{`{"Text":"\ud83d\ude00 \\ud800\\"}`: true, `{"Time":"2026-01-01T00:00:00+23:59"}`: true,
		"{\"Text\":\"\xff\"}": false, `{"Text":"\ud800"}`: false, `{"Text":"\ude00\ud83d"}`: false,
		`{"Next":{"Time":"2026-01-01T00:00:00+24:00"}}`: false} {
		var v everything
		err := json.Unmarshal([]byte(text), &v)
		if err == nil {
			err = values.CheckArgument([]byte(text), &v)
		}
		if (err == nil) != ok {
			t.Errorf("%s: %v", text, err)
		}
	}
}

type labeled struct {
	time.Time
	Label string
}

func (l labeled) MarshalJSON() ([]byte, error) { return json.Marshal([]string{l.String(), l.Label}) }

func TestCheckEmbedding(t *testing.T) {
	type day struct{ time.Time }
	type wrapped struct{ posting }
	type sum struct {
		*big.Int
		Unit string
	}
	type ledger struct{ Days map[string][]*posting }
	for typ, want := range map[reflect.Type]string{
		reflect.TypeFor[day](): "", reflect.TypeFor[labeled](): "", reflect.TypeFor[everything](): "",
		reflect.TypeFor[wrapped](): "wrapped.posting embeds time.Time", reflect.TypeFor[sum](): "sum embeds *big.Int",
		reflect.TypeFor[ledger](): "ledger.Days embeds time.Time",
	} {
		if err := values.CheckEmbedding(typ, false); (err == nil) != (want == "") || (err != nil && !strings.Contains(err.Error(), want)) {
			t.Errorf("%v: got %v, want %q", typ, err, want)
		}
	}
}
