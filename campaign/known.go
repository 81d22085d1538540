package campaign

import (
	_ "embed"
	"fmt"
	"math"
	"strings"
)

// knownText has one line per bug in the bank: its ID, the number of unfocused hunts that found it, and the total number
// of seeds that all its hunts ran. make bugs generates it, together with docs/results/bugs.md.
//
//go:embed known.txt
var knownText string

// knownFound returns how many of the bank's bugs a hunt of that many seeds finds on average, and the number of bugs in
// the bank. It assumes that each seed finds a bug at the rate recorded in known.txt.
func knownFound(seeds uint64) (found float64, all int) {
	for line := range strings.Lines(knownText) {
		var row string
		var finds, tried float64
		if _, err := fmt.Sscan(line, &row, &finds, &tried); err != nil {
			panic(fmt.Sprintf("campaign: known.txt: %q: %v", line, err))
		}
		all++
		found += 1 - math.Pow(1-finds/tried, float64(seeds))
	}
	return found, all
}

func (s *Summary) knownText() string {
	found, all := knownFound(s.Seeds)
	return fmt.Sprintf("at recorded rates, this many seeds find about %.0f of the %d bugs in the bug bank", found, all)
}
