package hunt

import (
	"slices"

	"github.com/seaworthy-raft/seaworthy/internal/check/exercised"
	"github.com/seaworthy-raft/seaworthy/sim"
)

// skippedSteps names the steps of its schedule that a run has not executed.
func skippedSteps(r *sim.Result) []string {
	var names []string
	for i, step := range r.Scenario.Schedule {
		if !slices.Contains(r.ScheduleRun, i) {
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
