package hunt

import (
	"io"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
)

func TestDiff(t *testing.T) {
	for _, c := range []struct {
		a, b string
		want string // the events that are the same, and what follows in each
	}{
		{"", "", "the same"},
		{"1\n2\n", "1\n2\n", "the same"},
		{"1\n2\n3\n", "1\n2\n4\n5\n", "1 2 | 3 | 4 5"},
		{"1\n", "1\n2\n", "1 |  | 2"},
		{"0\n1\n2\n3\n4\n5\n6\n7\n", "0\n1\n2\n3\n4\n5\n6\n", "1 2 3 4 5 6 | 7 | "},
	} {
		p, err := Diff(strings.NewReader(c.a), strings.NewReader(c.b))
		got := "the same"
		if p != nil {
			got = strings.Join(p.Before, " ") + " | " + strings.Join(p.After[0], " ") + " | " + strings.Join(p.After[1], " ")
		}
		if got != c.want || err != nil {
			t.Errorf("%q and %q: %q, %v, want %q", c.a, c.b, got, err, c.want)
		}
	}
}

// A trace that is truncated within a line is reported as damaged, not as a different run.
func TestDiffOfADamagedTrace(t *testing.T) {
	if _, err := Diff(strings.NewReader("1\n{\"step\":"), strings.NewReader("1\n2\n")); err == nil || !strings.Contains(err.Error(), "line 2 ") {
		t.Error(err)
	}
	if _, err := Diff(strings.NewReader("1\n\n2\n"), strings.NewReader("1\n\n3\n")); err == nil {
		t.Error("a blank line is taken for the end")
	}
}

// A run has the same events each time, and another seed does something else.
func TestEventsOfRuns(t *testing.T) {
	events := func(seed uint64) io.Reader {
		r := (&Single{Seed: seed, Until: testsize.Pick[uint64](2000, 0)}).Events()
		t.Cleanup(func() { r.Close() })
		return r
	}
	same, err := Diff(events(7), events(7))
	if same != nil || err != nil {
		t.Errorf("%+v, %v", same, err)
	}
	other, err := Diff(events(7), events(8))
	if other == nil || err != nil {
		t.Error("two seeds are the same run: ", err)
	}
	if _, err := Diff((&Single{Focus: "?"}).Events(), strings.NewReader("")); err == nil {
		t.Error("a run that is not possible has no error")
	}
}

func TestEventText(t *testing.T) {
	for line, want := range map[string]string{
		`{"step":7,"kind":"call","read":false}`: "step=7 kind=call read=false",
		"no JSON":                               "no JSON",
		`{"step":`:                              `{"step":`,
	} {
		if got := EventText(line); got != want {
			t.Errorf("%s: %q, want %q", line, got, want)
		}
	}
}
