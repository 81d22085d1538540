package main

import "testing"

func TestTally(t *testing.T) {
	ok := func(n int64) outcome { return outcome{number: n} }
	unknown, refused := outcome{err: "EOF"}, outcome{err: "CLUSTERDOWN no leader, and nothing was done"}
	for name, c := range map[string]struct {
		all               []outcome
		last, lost, twice int64
	}{
		"all is well":                    {[]outcome{ok(1), refused, unknown, unknown, ok(3), unknown}, 4, 0, 0},
		"a resent pipeline":              {[]outcome{ok(3), ok(4)}, 4, 0, 2},
		"a refusal had an effect":        {[]outcome{ok(1), refused}, 2, 0, 1},
		"an old unknown excuses nothing": {[]outcome{unknown, ok(1), ok(3)}, 3, 0, 1},
		"a lost increment":               {[]outcome{ok(1), ok(2)}, 1, 1, 0},
	} {
		var got tally
		for _, o := range c.all {
			got.add(o)
		}
		got.observe(c.last)
		if got.lost != c.lost || got.twice != c.twice {
			t.Errorf("%s: %+v", name, got)
		}
	}
}
