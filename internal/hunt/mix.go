package hunt

import (
	"strings"

	"github.com/seaworthy-raft/seaworthy/core/digest"
	"github.com/seaworthy-raft/seaworthy/internal/choice"
	"github.com/seaworthy-raft/seaworthy/sim"
	"github.com/seaworthy-raft/seaworthy/sim/scenario"
)

// This file decides which runs a seed gets: its own, which is rough or ordinary, and then some tiny ones. They depend on
// that seed alone, so neither the machine, the number of workers nor the division into shards changes any result.

// builtIn reports whether the hunt has neither a user's code nor a user's scenario. With those, a seed is the single run
// that sim.Run makes of it.
func (o *Options) builtIn() bool {
	return o.Scenario == nil && o.Workload == nil && o.Disk == nil && o.Host == nil
}

// tinyRunsEach is the number of tiny runs that take about as much CPU time as the own run of an average seed.
const tinyRunsEach = 16

// addsTinyRuns reports whether seeds get tiny runs. A focus turns that off, because tiny runs would ignore it.
func (o *Options) addsTinyRuns() bool { return o.builtIn() && o.Focus == "" }

// One seed in ordinaryOneIn keeps its ordinary scenario. Those runs take as long as all rough ones, and are needed
// for what is slow to build up: large logs, long expiries and backoffs, counters that drift.
const ordinaryOneIn = 6

// focusOf returns the focus with which the scenario of a seed is drawn.
func (o *Options) focusOf(seed uint64) string {
	// The ordinary seed has another place in each block, so that no shard gets all of them.
	ordinary := digest.Finish(digest.Word(0x726f756768, seed/ordinaryOneIn))%ordinaryOneIn == seed%ordinaryOneIn
	if f, err := scenario.ParseFocus(o.Focus); err != nil || ordinary || !o.builtIn() || !f.MayBeRough() {
		return o.Focus
	}
	return strings.TrimSuffix("rough,"+o.Focus, ",")
}

// search makes the runs of a seed. It returns the outcome of the first that fails, or else of the seed's own run.
func (o *Options) search(seed uint64) *Outcome {
	so := o.simOptions(seed)
	own := OutcomeOf(o.simulate(so), so.Focus)
	if own.Failed() || own.abandoned || !o.addsTinyRuns() {
		return own
	}

	for n := range o.tinyRuns {
		tinySeed := digest.Finish(digest.Word(digest.Word(0x74696e79, seed), n)) | 1 // zero would mean none
		so.Focus = scenario.FocusTiny
		so.Source = choice.New(tinySeed)
		out := OutcomeOf(o.simulate(so), so.Focus)
		if out.Failed() || out.abandoned {
			out.tinySeed = tinySeed
			out.others = own.others
			out.others.add(&own.Tally)
			return out
		}
		own.others.add(&out.Tally)
	}
	return own
}

// runTotals sums up several runs.
type runTotals struct {
	runs uint64
	sim.Tally
	checked Checked // counts the drills and the exemptions, instead of Tally
}

func (b *runTotals) add(t *sim.Tally) {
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
