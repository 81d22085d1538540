package simtest

import (
	"fmt"
	"sync"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/check/exercised"
	"github.com/seaworthy-raft/seaworthy/internal/hunt"
)

// evidence is what the seeds of a test have verified.
type evidence struct {
	verified string
	vacuous  string // the reason why that is nothing, or ""
}

// conclude ends a test in which no seed has failed. It logs the evidence, and fails the test if there is none, or if
// a scheduled step has never run.
func (s *suite) conclude(t *testing.T, e evidence) {
	if skipped := exercised.SkippedByAll(s.totals.reached, s.totals.seeds); skipped != "" {
		if s.config.Scenario.Decisions != nil { // It replays one run.
			e.verified += "\n" + skipped
		} else {
			e.vacuous = skipped
		}
	}

	switch {
	case t.Failed():
	case e.vacuous == "":
		t.Log(e.verified)
	case s.chosen || s.totals.seeds == 0: // The user has asked for one seed, or with -run for other subtests.
		t.Logf("%s\n%s", e.vacuous, e.verified)
	default:
		t.Errorf("%s\n%s", e.vacuous, e.verified)
	}
}

// seedTotals adds up the runs of a test, whose subtests run in parallel. It is read after they have ended.
type seedTotals struct {
	mu                                     sync.Mutex
	seeds, steps, operations, acknowledged uint64
	reached                                map[string]uint64 // the number of seeds for each name in Outcome.Reached
}

func (s *seedTotals) add(out *hunt.Outcome) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.seeds++
	s.steps += out.Steps
	s.operations += uint64(out.Operations)
	s.acknowledged += uint64(out.Acknowledged)

	if s.reached == nil {
		s.reached = map[string]uint64{}
	}
	for _, name := range out.Reached {
		s.reached[name]++
	}
}

// evidence is never vacuous, because a run passes only if the cluster serves its clients after the faults.
func (s *seedTotals) evidence() evidence {
	return evidence{verified: fmt.Sprintf("checked %d steps in %d seeds, with %d operations, of which %d were acknowledged",
		s.steps, s.seeds, s.operations, s.acknowledged)}
}
