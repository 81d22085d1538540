package patience

import (
	"slices"
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
)

func TestUndecidedElectionsAreStaggered(t *testing.T) {
	const limit = 270
	for extension, spread := range map[uint32]uint32{130: 130, 200: 70} {
		var e Estimator
		var st core.Status
		status := func() core.Status { return st }

		var delays []uint32
		for st.Term = 1; st.Term < 200; st.Term++ {
			delay := e.stagger(status, extension, limit)
			if e.stagger(status, extension, limit) != delay {
				t.Fatal("the delay changes within a term")
			}
			delays = append(delays, delay)
		}
		shortest, longest := slices.Min(delays), slices.Max(delays)
		if longest-shortest < spread/2 || longest >= spread {
			t.Errorf("the delays range from %d to %d ticks, want 0 to %d", shortest, longest, spread)
		}

		st.Leader = 1
		if e.stagger(status, extension, limit) != 0 {
			t.Error("the detection of a failed leader is delayed")
		}
	}
}
