package runner

import (
	"github.com/seaworthy-raft/seaworthy/campaign"
	"github.com/seaworthy-raft/seaworthy/internal/verify/engine"
	"github.com/seaworthy-raft/seaworthy/sim"
)

// These are in the Reached of an outcome that proves less than it seems to.
const (
	Unchecked    = "unchecked"    // its history was too hard to check for linearizability
	Inconclusive = "inconclusive" // see engine.Result
	Vacuous      = "vacuous"      // likewise
)

// ProvesNothing reports whether all seeds of a hunt were inconclusive or vacuous.
func ProvesNothing(s *campaign.Summary) bool {
	return s.Seeds > 0 && s.Reached[Inconclusive]+s.Reached[Vacuous] == s.Seeds
}

// Outcome converts a run for package campaign.
func (r *Run) Outcome() *campaign.Outcome {
	verdict := sim.Safety
	switch p := r.Property; {
	case p == "":
		verdict = sim.Passed
	case p == engine.Linearizability:
		verdict = sim.Linearizability
	case p == engine.NoCrash:
		verdict = sim.Panic
	case p == engine.ValidTest:
		verdict = sim.Misuse
	case p.Liveness():
		verdict = sim.Liveness
	}
	seed, steps := r.Plan.Schedule()
	o := &campaign.Outcome{Seed: seed, Verdict: verdict.String(), ExitCode: verdict.ExitCode(), TraceHash: r.Hash,
		Reached: r.Reached, CPU: r.CPU, Twice: r.Twice,
		Tally: sim.Tally{Steps: uint64(len(steps)), Deliveries: r.Writes, SimulatedNanos: uint64(r.Simulated),
			Operations: r.Operations, Acknowledged: r.Acknowledged, UnknownOps: r.Unknown}}
	if r.Unchecked {
		o.Reached = append([]string{Unchecked}, o.Reached...)
	}
	switch {
	case r.Property != "":
	case r.Inconclusive != "":
		o.Reached = append([]string{Inconclusive}, o.Reached...)
	case r.Vacuous != "":
		o.Reached = append([]string{Vacuous}, o.Reached...)
	}
	if r.Property != "" {
		o.Failure = &sim.Failure{Property: string(r.Property), Meaning: r.Plan.Meaning(r.Property), Detail: r.Detail, Replica: -1}
	}
	if r.Property == engine.Determinism {
		o.Verdict, o.ExitCode = "nondeterminism", campaign.ExitNondeterminism
	}
	return o
}
