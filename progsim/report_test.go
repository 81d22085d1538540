package progsim

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

func TestAnExcerptHasTheOnsetAndTheEnd(t *testing.T) {
	var lines []string
	for second := range 200 {
		lines = append(lines, fmt.Sprintf("%8.3f  --     an event\n", float64(second)))
	}
	for _, onset := range []int{0, 3, 100, 195} {
		shown := excerpt(lines, time.Duration(onset)*time.Second)
		hasOnset := onset == 0 || (slices.Contains(shown, lines[onset-1]) && slices.Contains(shown, lines[onset]))
		if !hasOnset || !slices.Contains(shown, lines[199]) || len(shown) > shownLines+1 {
			t.Errorf("with the onset at %d s: %v", onset, shown)
		}
	}
}
