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
		_, seen := deep.Digest(&machine{counter: counter{applied: index}, items: []counter{{applied: index}}}, deep.Options{})
		s.coverage.add(seen)
	}
	got := s.Coverage()
	if !strings.Contains(got, "never changed: counter.count, limits;") {
		t.Error(got)
	}
}
