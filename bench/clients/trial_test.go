package main

import "testing"

// The increments that took effect follow from the values that callers received and from the final value.
func TestJudge(t *testing.T) {
	ok := func(n int64) outcome { return outcome{number: n} }
	failed := outcome{err: "EOF"}
	for _, c := range []struct {
		name           string
		all            []outcome
		last           int64
		counted, twice int64
	}{
		{"all is well", []outcome{ok(1), ok(2)}, 2, 0, 0},
		{"one failed and had not counted", []outcome{ok(1), failed, ok(2)}, 2, 0, 0},
		{"one failed and had counted", []outcome{ok(1), failed, failed, ok(3)}, 3, 1, 0},
		{"the last one failed and had counted", []outcome{ok(1), failed}, 2, 1, 0},
		{"one counted twice", []outcome{ok(1), ok(3), ok(4)}, 4, 0, 1},
		{"one failed and counted, another counted twice", []outcome{failed, ok(3)}, 3, 1, 1},
	} {
		if r := judge(c.all, c.last); r.counted != c.counted || r.twice != c.twice {
			t.Errorf("%s: %d had counted, and %d twice; want %d and %d", c.name, r.counted, r.twice, c.counted, c.twice)
		}
	}
}
