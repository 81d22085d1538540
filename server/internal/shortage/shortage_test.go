package shortage

import (
	"testing"
	"time"
)

// A transfer whose chunk has not fit fails only at its last chunk, and the free space may change in between.
func TestReceiveGateCountsSpaceFromTheFailedChunk(t *testing.T) {
	const received = 50 << 20
	for what, c := range map[string]struct {
		freeAtEnd int64
		open      bool
	}{
		"nothing is freed":                 {1, false},
		"only the transfer's file is gone": {1 + received, false},
		"an operator has freed space":      {1 << 30, true},
	} {
		var g Gate
		g.NoteFree(1+received, time.Time{})
		g.Begin()
		g.Starve(received)
		g.NoteFree(1, time.Time{})
		g.Close(received)
		g.NoteFree(1, time.Time{}) // it began while the transfer's file was there

		later := time.Now().Add(time.Second)
		g.NoteFree(c.freeAtEnd, later)
		if g.IsOpen() != c.open {
			t.Errorf("%s: the gate is open: %t", what, !c.open)
		}
		g.NoteFree(1<<30, later)
		if !g.IsOpen() {
			t.Errorf("%s: the gate stays closed although there is space", what)
		}
	}
}
