package plan

import (
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
)

// A check that runs only in some plans would stop running unnoticed if no seed drew those.
func TestSeedsDrawThePlansOfEveryCheck(t *testing.T) {
	testsize.Slow(t)
	for name, c := range map[string]struct {
		applies func(*Plan) bool
		least   int
	}{
		"quiet":                     {(*Plan).Quiet, 10},
		"without pauses":            {func(p *Plan) bool { return !p.Pauses() }, 250},
		"with bounded availability": {(*Plan).BoundsAvailability, 400},
	} {
		count := 0
		for seed := range uint64(1000) {
			if c.applies(New(seed)) {
				count++
			}
		}
		t.Logf("%d of 1,000 plans are %s", count, name)
		if count < c.least {
			t.Errorf("want at least %d", c.least)
		}
	}
}
