package linearizability

import (
	"fmt"
	"maps"
	"strconv"
	"strings"
	"testing"
)

// A violation says what was asked and answered, in which state, and which write the
// answer has missed, also for a model that describes nothing.
func TestViolationIsToldWithoutADescriber(t *testing.T) {
	for _, tt := range []struct{ answer, want string }{
		{"3", `the answer was right until operation 1 of c0, "more" -> "7", called at 0.000000003 s, answered at 0.000000004 s, entry 6`},
		{"8", "no state before it gives this answer\nthe last writes to the same keys, latest first:\n  operation 2 of c0, \"\" -> \"7\""},
	} {
		var h History
		for i, w := range []struct{ input, output string }{{"add", "3"}, {"more", "7"}, {"", "7"}} {
			op := h.Call(0, uint64(2*i+1), []byte(w.input))
			h.Wrote(op, uint64(5+i))
			h.Return(op, uint64(2*i+2), []byte(w.output))
		}
		read := h.Call(1, 9, nil)
		h.Read(read, 7)
		h.Return(read, 10, []byte(tt.answer))
		r, err := NewChecker(counter{}).Points(&h)
		if err != nil || r.Verdict != Illegal {
			t.Fatal(r.Verdict, err)
		}
		for _, part := range []string{`"" -> "` + tt.answer + `"`, "state: 7", tt.want} {
			if !strings.Contains(r.Violation.Text, part) {
				t.Errorf("%q is not in:\n%s", part, r.Violation.Text)
			}
		}
	}
}

// seats is a model whose states == does not compare.
type seats struct{}

func (seats) Init() any { return map[string]bool{} }

func (seats) Step(state any, input, _ []byte) (any, bool, error) {
	next := maps.Clone(state.(map[string]bool))
	next[string(input)] = true
	return next, string(input) != "never", nil
}

// A model of maps needs no Equal.
func TestStatesThatHoldMapsAreCompared(t *testing.T) {
	var h History
	for i, input := range []string{"a", "b", "c", "never"} {
		h.Call(i, uint64(i+1), []byte(input))
	}
	for i := range 4 {
		h.Return(OpID(i), uint64(10+i), nil)
	}
	r, err := NewChecker(seats{}).Whole(&h, WholeStepsMax)
	if err != nil || r.Verdict != Illegal {
		t.Errorf("%v, %v", r.Verdict, err)
	}
	if r.Steps > 30 { // three seats are taken in six orders, but there are eight states
		t.Errorf("%d steps: equal states are not recognised", r.Steps)
	}
}

// demanding is a model that forgets that an output may be nil.
type demanding func(output []byte) (bool, error)

func (demanding) Init() any { return 0 }

func (d demanding) Step(state any, _, output []byte) (any, bool, error) {
	ok, err := d(output)
	return state, ok, err
}

func TestModelIsBlamedForAnUnansweredCall(t *testing.T) {
	for name, model := range map[string]demanding{
		"rejects": func(output []byte) (bool, error) { return string(output) == "1", nil },
		"panics":  func(output []byte) (bool, error) { return output[0] == '1', nil },
		"fails": func(output []byte) (bool, error) {
			n, err := strconv.Atoi(string(output))
			return n == 1, err
		},
	} {
		var h History
		op := h.Call(0, 1, []byte("add"))
		h.Wrote(op, 1)
		h.GiveUp(op, 2)
		r, err := NewChecker(model).Points(&h)
		if text := fmt.Sprint(r.Violation.Text, err); !strings.Contains(text, "must accept") || strings.Contains(text, "wrong answer") {
			t.Errorf("a model that %s: %s", name, text)
		}
	}
}
