package simtest

import (
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/seaworthy-raft/seaworthy/campaign"
)

// evidence is what the seeds of a test have verified.
type evidence struct {
	verified string
	vacuous  string // the reason why that is nothing, or ""
}

// conclude ends a test in which no seed has failed. It logs the evidence, and fails the test if there is none.
func (s *suite) conclude(t *testing.T, seedsRun uint64, e evidence) {
	switch {
	case t.Failed():
	case e.vacuous == "":
		t.Log(e.verified)
	case s.chosen || seedsRun == 0: // The user has asked for one seed, or with -run for other subtests.
		t.Logf("%s\n%s", e.vacuous, e.verified)
	default:
		t.Errorf("%s\n%s", e.vacuous, e.verified)
	}
}

// seedTotals adds up the runs of a test, whose subtests run in parallel.
type seedTotals struct {
	seeds, steps, operations, acknowledged atomic.Uint64
}

func (s *seedTotals) add(out *campaign.Outcome) {
	s.seeds.Add(1)
	s.steps.Add(out.Steps)
	s.operations.Add(uint64(out.Operations))
	s.acknowledged.Add(uint64(out.Acknowledged))
}

// evidence is never vacuous, because a run passes only if the cluster serves its clients after the faults.
func (s *seedTotals) evidence() evidence {
	return evidence{verified: fmt.Sprintf("checked %d steps in %d seeds, with %d operations, of which %d were acknowledged",
		s.steps.Load(), s.seeds.Load(), s.operations.Load(), s.acknowledged.Load())}
}
