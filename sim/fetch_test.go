package sim

import (
	"slices"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/check"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
)

// The seeds of a hunt reach each way in which entries are read back.
func TestRunsReachTheFetchMarks(t *testing.T) {
	testsize.Slow(t)
	const first, last = check.MarkFetchedEvicted, check.MarkFetchedForeign
	var seeds [last - first + 1]uint32
	for seed := uint64(1); seed <= 1000 && slices.Contains(seeds[:], 0); seed++ {
		r := Run(&Options{Seed: seed})
		if r.Verdict != Passed {
			t.Fatalf("seed %d: %v: %+v", seed, r.Verdict, *r.Failure)
		}
		for m, n := range r.Marks[first : last+1] {
			seeds[m] += min(n, 1)
		}
	}
	if slices.Contains(seeds[:], 0) {
		t.Errorf("the number of seeds that reach each mark is %v", seeds)
	}
}

func TestTraceShowsFetchesAndBoots(t *testing.T) {
	s := slowReplay()
	var boots []uint64
	fetches := 0
	Run(&Options{Seed: 1, Scenario: &s, MaxNanos: s.FaultNanos, Trace: func(e *TraceEvent) {
		if e.Kind == TraceStart && e.Replica == 2 {
			boots = append(boots, e.Field("boot"))
		}
		if e.Kind == TraceSubmit && strings.Contains(e.Text(), "reads up to 100 bytes of the entries") {
			fetches++
		}
	}})
	if !slices.Equal(boots, []uint64{1, 2}) || fetches == 0 {
		t.Errorf("replica 3 has the boots %d, and %d reads are shown", boots, fetches)
	}
}
