package sim

import "testing"

// Slices from an arena do not overlap.
func TestArenaDoesNotShare(t *testing.T) {
	var a arena
	var kept [][]byte
	for i := range 5000 {
		b := a.keep([]byte{byte(i), byte(i >> 8), byte(i)})
		_ = append(b, 0xff) // must not reach the next one
		kept = append(kept, b)
	}
	for i, b := range kept {
		if len(b) != 3 || b[0] != byte(i) || b[1] != byte(i>>8) {
			t.Fatalf("bytes %d are %v", i, b)
		}
	}
	if b := a.take(10 * arenaBlockBytes); len(b) != 10*arenaBlockBytes {
		t.Fatalf("%d bytes", len(b))
	}
}
