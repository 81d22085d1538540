package calls

import (
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/simtest/internal/deep"
)

func TestFieldsThatNeverChangeAreListed(t *testing.T) {
	type counter struct{ count, applied int }
	type machine struct {
		counter
		limits counter
		items  []counter
	}

	var s Subject
	for index := range 3 {
		state := machine{
			counter: counter{count: 1, applied: index},
			limits:  counter{count: 10},
			items:   []counter{{applied: index}},
		}
		_, seen := deep.Digest(&state, deep.Options{})
		s.coverage.add(seen)
	}
	got := s.Coverage()
	if !strings.Contains(got, "never changed: counter.count, limits;") {
		t.Error(got)
	}
}
