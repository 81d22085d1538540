package simtest

import (
	"fmt"
	"sync"

	"github.com/seaworthy-raft/seaworthy/internal/hunt"
	"github.com/seaworthy-raft/seaworthy/sim"
)

// tally collects the failures of one test, whose subtests run in parallel.
type tally struct {
	most int // the number of failures after which no more seeds are run

	mu     sync.Mutex
	failed []*hunt.Outcome
	shown  map[string]bool // kinds of failures that were reported in full
}

func newTally(most int) *tally {
	if most == 0 {
		most = hunt.FailuresMax
	}
	return &tally{most: most, shown: map[string]bool{}}
}

// full returns how many seeds have failed, and whether that is enough to stop.
func (y *tally) full() (failed int, ok bool) {
	y.mu.Lock()
	defer y.mu.Unlock()
	return len(y.failed), len(y.failed) >= y.most
}

// add records a failure, and reports whether it is the first of its kind. text is the least that its subtest reports.
func (y *tally) add(out *hunt.Outcome) (text string, first bool) {
	y.mu.Lock()
	defer y.mu.Unlock()
	y.failed = append(y.failed, out)
	if out.Verdict == sim.Misuse.String() {
		y.most = 1 // every other seed would fail in the same way
	}
	kind := out.Fingerprint()
	if y.shown[kind] {
		return out.BriefText(hunt.Style{}), false
	}
	y.shown[kind] = true
	return failureText(out), true
}

// text returns a summary if more than one seed has failed.
func (y *tally) text() string {
	y.mu.Lock()
	defer y.mu.Unlock()
	if len(y.failed) < 2 {
		return ""
	}
	stopped := ""
	if len(y.failed) >= y.most {
		stopped = ", and no more were run"
	}
	return fmt.Sprintf("%d seeds failed%s; by property, with the command that repeats the first seed of each:\n%s",
		len(y.failed), stopped, hunt.GroupsText(hunt.Groups(y.failed), hunt.Style{}))
}
