package shrink

import (
	"reflect"

	"github.com/seaworthy-raft/seaworthy/sim"
	"github.com/seaworthy-raft/seaworthy/sim/scenario"
)

// Most steps of a small run are those of its clients. A client without a leader retries, and the benign decision is its
// shortest backoff, so removing decisions adds traffic. Only the scenario can remove it.

// quietClients reduces the clients' retries and operations, as long as that makes the run smaller.
func (s *shrinker) quietClients() {
	for _, change := range []func(*scenario.TrafficScenario){
		func(t *scenario.TrafficScenario) { t.RetriesMax, t.OperationsMax = 0, 1 },
		func(t *scenario.TrafficScenario) { t.RetriesMax = 0 },
		func(t *scenario.TrafficScenario) { t.RetriesMax /= 2 },
		func(t *scenario.TrafficScenario) { t.RatePerSecond = max(1, t.RatePerSecond/8) },
		func(t *scenario.TrafficScenario) { t.OperationsMax = max(1, s.best.Operations/2) },
		func(t *scenario.TrafficScenario) { t.RatePerSecond = max(1, t.RatePerSecond/2) },
	} {
		s.each(2, func(from, most int) []attempt { return cut(s.quieter(change), from, most) },
			func(r *sim.Result) bool { return Bulk(r) < Bulk(s.best) && r.Steps < s.best.Steps })
	}
}

// quieter returns the attempts that repeat the best run with changed traffic: with its decisions in their order, and at
// their times.
func (s *shrinker) quieter(change func(*scenario.TrafficScenario)) []attempt {
	one := s.best.Scenario
	change(&one.Traffic)
	if !fair(&s.best.Scenario, &one) || reflect.DeepEqual(&one, &s.best.Scenario) {
		return nil
	}

	timed := s.timedAttempt()
	timed.scenario = one
	return []attempt{{scenario: one, tape: s.best.Tape.Clone()}, timed}
}
