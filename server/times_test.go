package server

import (
	"testing"
	"time"
)

// Each duration is counted once, in the right bucket, also beyond both ends of the range.
func TestTimes(t *testing.T) {
	var all Times
	for _, took := range []time.Duration{-time.Second, 0, timeBounds[0], timeBounds[0] + 1, timeBounds[1], time.Second, 64 * time.Second, 64*time.Second + 1, time.Hour} {
		all.Add(took, 2)
	}
	r := all.Read()
	if last := len(r.Counts) - 1; r.Count != 18 || r.Counts[0] != 6 || r.Counts[1] != 4 || r.Counts[80] != 2 || r.Counts[last-1] != 2 || r.Counts[last] != 4 {
		t.Errorf("counted %d: %v", r.Count, r.Counts)
	}
}

func BenchmarkTimes(b *testing.B) {
	var all Times
	for i := range b.N {
		all.Add(time.Duration(i), 1)
	}
}
