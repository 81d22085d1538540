package shortage

import "testing"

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
		free := int64(1)
		g := Gate{DiskFree: func() int64 { return free }}
		g.Starve(received)
		free = c.freeAtEnd
		if g.Close(received); g.IsOpen() != c.open {
			t.Errorf("%s: the gate is open: %t", what, !c.open)
		}
		if free = 1 << 30; !g.IsOpen() {
			t.Errorf("%s: the gate stays closed although there is space", what)
		}
	}
}
