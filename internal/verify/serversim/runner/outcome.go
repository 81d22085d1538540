package runner

import (
	"bytes"
	"fmt"

	"github.com/seaworthy-raft/seaworthy/campaign"
	"github.com/seaworthy-raft/seaworthy/internal/verify/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/sim"
)

// Outcome converts a run for package campaign.
func (r *Run) Outcome() *campaign.Outcome {
	verdict := sim.Safety
	switch p := r.Property; {
	case p == "":
		verdict = sim.Passed
	case p == plan.Linearizability:
		verdict = sim.Linearizability
	case p == plan.NoCrash:
		verdict = sim.Panic
	case p.Liveness():
		verdict = sim.Liveness
	}
	o := &campaign.Outcome{Seed: r.Plan.Seed, Verdict: verdict.String(), ExitCode: verdict.ExitCode(), TraceHash: r.Hash,
		Reached: r.reached(), CPU: r.CPU,
		Tally: sim.Tally{Steps: uint64(len(r.Plan.Steps)), Deliveries: r.Writes, SimulatedNanos: uint64(r.Simulated),
			Operations: r.Operations, Acknowledged: r.Acknowledged, UnknownOps: r.Unknown}}
	if r.Property != "" {
		o.Failure = &sim.Failure{Property: string(r.Property), Meaning: r.Property.Meaning(), Detail: r.Detail, Replica: -1}
	}
	if r.Property == plan.Determinism {
		o.Verdict, o.ExitCode = "nondeterminism", campaign.ExitNondeterminism
	}
	return o
}

// Repeat runs a plan again, and turns the first run into a violation of plan.Determinism if the two differ.
func (r *Runner) Repeat(first *Run) {
	second := r.Run(first.Plan)
	if first.CPU += second.CPU; first.Hash == second.Hash && first.Property == second.Property {
		return
	}
	first.Detail = fmt.Sprintf("two runs have the hashes %016x and %016x, and violate %q and %q",
		first.Hash, second.Hash, first.Property, second.Property)
	a, b := bytes.Split(first.Timeline, []byte("\n")), bytes.Split(second.Timeline, []byte("\n"))
	for i := range min(len(a), len(b)) {
		if !bytes.Equal(a[i], b[i]) {
			first.Detail += fmt.Sprintf("\ntheir timelines differ at line %d:\n%s\n%s", i+1, a[i], b[i])
			break
		}
	}
	first.Property = plan.Determinism
}
