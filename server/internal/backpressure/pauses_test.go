package backpressure

import (
	"testing"
	"time"
)

func TestPauses(t *testing.T) {
	var p Pauses
	for _, step := range []struct {
		what               string
		at                 time.Duration
		committed, waiting bool
		want               time.Duration
	}{
		{what: "an entry waits", at: 5000 * ms, waiting: true},
		{what: "it still waits", at: 5500 * ms, waiting: true},
		{what: "it is committed", at: 5800 * ms, committed: true, waiting: true, want: 800 * ms},
		{what: "a shorter pause", at: 5900 * ms, committed: true, want: 800 * ms},
		{what: "a commit after idleness", at: 9000 * ms, committed: true, waiting: true, want: 800 * ms},
		{what: "a wait that ends without a commit", at: 12000 * ms, want: 800 * ms},
		{what: "the pause is forgotten", at: 15800 * ms, waiting: true},
		{what: "a short pause counts again", at: 15810 * ms, committed: true, want: 10 * ms},
	} {
		p.Note(step.at, step.committed, step.waiting)
		if got := p.Longest(step.at); got != step.want {
			t.Errorf("%s: the longest pause is %v, want %v", step.what, got, step.want)
		}
	}
}
