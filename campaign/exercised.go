package campaign

import (
	"slices"

	"github.com/seaworthy-raft/seaworthy/internal/exercised"
	"github.com/seaworthy-raft/seaworthy/sim"
)

// fieldSeeds counts the seeds that have set each of exercised.Fields. It returns nil if the hunt does not track them.
func (s *Summary) fieldSeeds() []uint64 {
	if s.Executor != "" || s.scenario != nil || len(s.Reached) == 0 {
		return nil
	}

	seeds := make([]uint64, len(exercised.Fields))
	for i, name := range exercised.Fields {
		seeds[i] = s.Reached[name]
	}
	return seeds
}

// unused returns the fields that no seed has set, and the size constants that no seed has lowered. Both are nil if the
// hunt does not track them.
func (s *Summary) unused() (fields, constants []string) {
	seeds := s.fieldSeeds()
	if seeds == nil {
		return nil, nil
	}

	for i, n := range seeds {
		if n == 0 {
			fields = append(fields, exercised.Fields[i])
		}
	}
	return fields, append(constants, exercised.Constants...)
}

// skippedSteps names the steps of its schedule that a run has not executed.
func skippedSteps(r *sim.Result) []string {
	var names []string
	for i, step := range r.Scenario.Schedule {
		if !slices.Contains(r.FieldsSet, exercised.Step(i)) {
			names = append(names, exercised.Skipped(i, step.String()))
		}
	}
	return names
}

// vacuous reports whether a step of the schedule has run in none of the seeds. A scenario with decisions is exempt,
// because it replays one run.
func (s *Summary) vacuous() bool {
	return s.scenario != nil && s.scenario.Decisions == nil && exercised.SkippedByAll(s.Reached, s.Seeds) != ""
}
