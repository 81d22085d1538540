package datadir

import (
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
)

func TestForkIndexWithAWrongClock(t *testing.T) {
	last := core.Index(time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC).UnixMicro())
	for _, year := range []int{1970, 2029, 2400} {
		now := time.Date(year, 1, 1, 0, 0, 0, 0, time.UTC)
		if a, b := forkIndex(last, now), forkIndex(last, now); a == b || a < last+1<<34 || a >= 1<<53 {
			t.Errorf("in %d, %d is followed by %d and %d", year, last, a, b)
		}
	}
}
