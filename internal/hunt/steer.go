package hunt

import (
	_ "embed"
	"fmt"
	"slices"
	"strings"

	"github.com/seaworthy-raft/seaworthy/core/digest"
	"github.com/seaworthy-raft/seaworthy/internal/check"
	"github.com/seaworthy-raft/seaworthy/sim"
	"github.com/seaworthy-raft/seaworthy/sim/scenario"
)

// A bug that needs two rare events is hard to find by starting every run afresh. So when the run of a rough scenario
// reaches a rare situation, the hunt runs branches of it: they repeat the run up to about that step, and then make
// other decisions. A branch that reaches another rare situation gets branches of its own.
//
// Which situations are rare is fixed by a table, not learned during the hunt. A seed's branches therefore depend on
// that seed alone, and neither the number of workers nor the division into shards changes any result.

// commonText lists the situations that are not worth a branch, one per line: the name of a mark, or an abstract state
// in hexadecimal. TestFewRunsAreRare with -situations generates it from correct code, so that a state that only a bug can reach is rare.
//
//go:embed common.txt
var commonText string

var common = parseSituations(commonText)

func parseSituations(text string) map[sim.Situation]bool {
	set := map[sim.Situation]bool{}
	for line := range strings.Lines(text) {
		var s sim.Situation
		if m, ok := check.MarkNamed(strings.TrimSpace(line)); ok {
			s = sim.Situation(m)
		} else if _, err := fmt.Sscanf(line, "0x%x", &s); err != nil {
			continue // a mark that no longer exists
		}
		set[s] = true
	}
	return set
}

const (
	branchesEach = 2 // for a run that has reached something rare
	branchesMax  = 6 // for one seed
	// A branch begins up to this many steps before the rare situation, so that it may also meet it in another way.
	branchLeadSteps = 64
)

// steers reports whether the hunt chooses rough scenarios and runs branches. With a user's code or scenario, a seed
// is the single run that sim.Run makes of it.
func (o *Options) steers() bool {
	return o.Scenario == nil && o.Workload == nil && o.Disk == nil && o.Host == nil
}

// One seed in ordinaryOneIn keeps its ordinary scenario. Those runs take almost half of a hunt's time, and are needed
// for what is slow to build up: large logs, long expiries and backoffs, counters that drift.
const ordinaryOneIn = 6

// focusOf returns the focus with which the scenario of a seed is drawn.
func (o *Options) focusOf(seed uint64) string {
	// The ordinary seed has another place in each block, so that no shard gets all of them.
	ordinary := digest.Finish(digest.Word(0x726f756768, seed/ordinaryOneIn))%ordinaryOneIn == seed%ordinaryOneIn
	if f, err := scenario.ParseFocus(o.Focus); err != nil || ordinary || !o.steers() || !f.MayBeRough() {
		return o.Focus
	}
	return strings.TrimSuffix("rough,"+o.Focus, ",")
}

// search runs a seed and its branches. It returns the outcome of the first run that fails, or else of the seed's own
// run.
func (o *Options) search(seed uint64) *Outcome {
	var own *Outcome
	var others branchTotals
	seen := map[sim.Situation]bool{}
	for waiting := [][]sim.Fork{nil}; len(waiting) > 0; waiting = waiting[1:] {
		so, rareStep := o.simOptions(seed), uint64(0)
		so.Forks = waiting[0]
		if o.steers() {
			so.Reached = func(s sim.Situation, step uint64) {
				if !common[s] && !seen[s] {
					seen[s], rareStep = true, step
				}
			}
		}
		r := o.simulate(so)
		out := OutcomeOf(r, so.Focus)
		out.Forks = so.Forks
		if out.abandoned {
			return out
		}
		switch {
		case own == nil:
			own = out
		case out.Failed():
			others.add(&own.Tally)
			own = out
		default:
			others.add(&out.Tally)
		}
		if out.Failed() || len(r.Scenario.Reflexes) == 0 {
			break
		}
		for i := 0; rareStep != 0 && i < branchesEach && int(others.runs)+len(waiting) <= branchesMax; i++ {
			waiting = append(waiting, forkAt(so.Forks, rareStep, digest.Finish(digest.Word(r.TraceHash, uint64(i)))))
		}
	}
	own.others = others
	return own
}

// forkAt returns the forks of a branch that follows a run with the forks before, and leaves it near the given step.
func forkAt(before []sim.Fork, step, seed uint64) []sim.Fork {
	f := sim.Fork{Step: step + 1, Seed: seed}
	if seed&1 != 0 {
		f.Step -= min(step, seed>>1%branchLeadSteps)
	}
	kept := slices.DeleteFunc(slices.Clone(before), func(b sim.Fork) bool { return b.Step >= f.Step })
	return append(kept, f)
}

// branchTotals sums up the runs of a seed other than the one that its Outcome describes.
type branchTotals struct {
	runs uint64
	sim.Tally
	checked Checked // counts the drills and the exemptions, instead of Tally
}

func (b *branchTotals) add(t *sim.Tally) {
	b.runs++
	b.checked.addRun(t)
	b.Steps += t.Steps
	b.Deliveries += t.Deliveries
	b.SimulatedNanos += t.SimulatedNanos
	b.Operations += t.Operations
	b.Acknowledged += t.Acknowledged
	b.UnknownOps += t.UnknownOps
	for i, n := range t.Marks {
		b.Marks[i] += n
	}
	for i, n := range t.Faults {
		b.Faults[i] += n
	}
}
