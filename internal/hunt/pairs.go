package hunt

import (
	"fmt"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"

	"github.com/seaworthy-raft/seaworthy/internal/check"
)

// pairs counts, for each pair of coverage marks, the runs that reached both, capped at two. A hunt soon reaches every
// single mark, after which their count shows no progress. The number of pairs keeps growing for as long as the hunt
// finds new behavior.
type pairs [int(check.MarkCount) * (int(check.MarkCount) - 1) / 2]uint8

func (p *pairs) add(marks *check.Marks) {
	at := 0
	for i := range marks {
		row := p[at : at+i] // pairs of mark i with the marks before it
		at += i
		if marks[i] == 0 {
			continue
		}
		for j := range row {
			if marks[j] > 0 && row[j] < 2 {
				row[j]++
			}
		}
	}
}

// merge adds the counts of other runs. Those of a release with fewer marks are shorter, and have the same positions.
func (p *pairs) merge(q []uint8) {
	for i := range q {
		p[i] = min(p[i]+min(q[i], 2), 2)
	}
}

// seen returns the number of pairs that occurred, and how many of them occurred in only one run.
func (p *pairs) seen() (all, once uint64) {
	for _, n := range p {
		if n > 0 {
			all++
		}
		if n == 1 {
			once++
		}
	}
	return all, once
}

// newPairs estimates the number of new pairs in the next run. It uses the Good-Turing estimate (Biometrika 40, 1953):
// the number of pairs seen exactly once, divided by the number of runs.
func (s *Summary) newPairs() float64 {
	if s.Seeds == 0 {
		return 0
	}
	_, once := s.pairs.seen()
	return float64(once) / float64(s.Seeds)
}

// pairsText reports how many pairs a hunt has seen, and how soon to expect a new one.
func (s *Summary) pairsText() string {
	all, once := s.pairs.seen()
	text := humanize.Comma(int64(all)) + " seen together in a run"
	switch {
	case once == 0:
		return text
	case once >= s.Seeds:
		return fmt.Sprintf("%s; the next seed would add about %s", text, humanize.Comma(int64(once/s.Seeds)))
	}
	every := "seed"
	if n := s.Seeds / once; n > 1 {
		every = english.Plural(int(n), "seed", "")
	}
	return fmt.Sprintf("%s; expect a new pair about every %s", text, every)
}
