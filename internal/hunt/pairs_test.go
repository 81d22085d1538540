package hunt

import (
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/check"
)

// The count of mark pairs does not depend on sharding, and the pairs seen once predict the new ones.
func TestPairsOfMarks(t *testing.T) {
	runs := []check.Marks{{1: 5, 3: 1, 7: 1}, {3: 1, 7: 2}, {}, {0: 1, 1: 1}}
	var whole, first, second pairs
	for i := range runs {
		whole.add(&runs[i])
		if i < 2 {
			first.add(&runs[i])
		} else {
			second.add(&runs[i])
		}
	}
	first.merge(second[:8*7/2]) // as a release with only eight marks would have saved them
	if all, once := whole.seen(); all != 4 || once != 3 || first != whole {
		t.Errorf("%d pairs, %d of them once, and merged %v", all, once, first == whole)
	}
	for seeds, want := range map[uint64]string{
		1: "4 seen together in a run; the next seed would add about 3",
		4: "4 seen together in a run; expect a new pair about every seed",
		9: "4 seen together in a run; expect a new pair about every 3 seeds",
	} {
		if got := (&Summary{Seeds: seeds, pairs: whole}).pairsText(); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
