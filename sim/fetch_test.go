package sim

import (
	"slices"
	"testing"
)

// The seeds of a hunt reach each way in which entries are read back.
func TestRunsReachTheFetchMarks(t *testing.T) {
	var seeds fetchMarks
	for seed := uint64(1); seed <= 1000 && slices.Contains(seeds[:], 0); seed++ {
		r := Run(&Options{Seed: seed})
		if r.Verdict != Passed {
			t.Fatalf("seed %d: %v: %+v", seed, r.Verdict, *r.Failure)
		}
		for m, n := range r.fetchMarks {
			seeds[m] += min(n, 1)
		}
	}
	if slices.Contains(seeds[:], 0) {
		t.Errorf("the number of seeds that reach each mark is %v", seeds)
	}
}
