// Package fate finds out when a run was lost: it follows a failing run for a while, and then lets other things happen. The decision after which most
// of these runs fail as well is the one to look at.
package fate

import (
	"cmp"
	"context"
	"slices"

	"github.com/seaworthy-raft/seaworthy/campaign/pool"
	"github.com/seaworthy-raft/seaworthy/campaign/shrink"
	"github.com/seaworthy-raft/seaworthy/internal/choice"
	"github.com/seaworthy-raft/seaworthy/sim"
)

// Place is a decision of the failing run.
type Place struct {
	Decisions int `json:"decisions"` // how many were taken before the runs went their own ways
	Failed    int `json:"failed"`    // how many of Tries runs failed in the same way
}

// Tries is how many runs leave the failing one at each place.
const Tries = 24

// places is how many there are at first, at equal distances. Others follow where they matter.
const places = 12

// Result is what became of a run that could have gone another way.
type Result struct {
	Places []Place // in their order
	// Lost is the number of the decision, from 0, with which the share of runs that fail rises most, from Before to After; -1 if all
	// fail that were tried.
	Lost          int
	Before, After Place
	// Step is when that decision was taken, and Nanos at what virtual time.
	Step, Nanos uint64
}

// Options says which run it is.
type Options struct {
	// Run has the workload, disks and hosts of the run, and its seed.
	Run sim.Options
	// Progress, if not nil, is called after each place.
	Progress func(places int)
}

// Find returns when a failed run with a complete tape was lost, or nil if ctx ends before that is known.
func Find(ctx context.Context, failed *sim.Result, o Options) *Result {
	f := finder{Options: o, ctx: ctx, failed: failed}
	tape := failed.Tape
	first := shrink.ScenarioDecisions(tape) // these stay as they are: another scenario is another story
	for i := range places {
		f.try(first + (tape.Len()-first)*i/places)
	}
	f.all = append(f.all, Place{tape.Len(), Tries}) // the run itself
	if ctx.Err() == nil && !slices.ContainsFunc(f.all, func(p Place) bool { return p.Failed < Tries }) {
		return &Result{Places: f.all, Lost: -1}
	}
	for ctx.Err() == nil {
		i := f.steepest()
		before, after := f.all[i], f.all[i+1]
		if after.Decisions-before.Decisions == 1 {
			r := &Result{Places: f.all, Lost: before.Decisions, Before: before, After: after}
			r.Step, r.Nanos = f.when(r.Lost)
			return r
		}
		f.try((before.Decisions + after.Decisions) / 2)
	}
	return nil
}

type finder struct {
	Options
	ctx    context.Context
	failed *sim.Result
	all    []Place
}

// steepest returns the place after which the share of failures rises most, the last one of equals.
func (f *finder) steepest() (at int) {
	rise := -1
	for i := range len(f.all) - 1 {
		if d := f.all[i+1].Failed - f.all[i].Failed; d >= rise {
			at, rise = i, d
		}
	}
	return at
}

// try has runs leave the failing one after so many decisions.
func (f *finder) try(decisions int) {
	run := f.Run
	run.Until = 2*f.failed.Steps + 10_000 // one that takes much longer is another story too
	p := Place{decisions, branch(f.ctx, run, f.failed.Tape, decisions, func(r *sim.Result) bool { return shrink.Same(f.failed, r) })}
	at, there := slices.BinarySearchFunc(f.all, decisions, func(p Place, n int) int { return p.Decisions - n })
	if !there {
		f.all = slices.Insert(f.all, at, p)
	}
	if f.Progress != nil {
		f.Progress(len(f.all))
	}
}

// branch has Tries runs leave a tape after so many decisions, and counts those that fail. Their faults end at about twice its length.
// All places have the same seeds, so that what differs between two is due to the decisions between them.
func branch(ctx context.Context, run sim.Options, tape *choice.Tape, decisions int, fails func(*sim.Result) bool) (failed int) {
	pool.Run(ctx, pool.Options{Jobs: Tries}, func(job uint64) bool {
		o := run
		o.MaxDecisions = cmp.Or(o.MaxDecisions, 2*uint64(tape.Len())+1000)
		o.Source = choice.Branch(tape, decisions, job+1)
		return fails(sim.Run(&o))
	}, func(_ uint64, fails bool) bool {
		if fails {
			failed++
		}
		return true
	})
	return failed
}

// when returns in which step, and when, a decision was taken.
func (f *finder) when(decision int) (step, nanos uint64) {
	o := f.Run
	source := choice.Replay(f.failed.Tape)
	o.Source = source
	o.Trace = func(e *sim.TraceEvent) {
		if source.Decisions() <= uint64(decision) {
			step, nanos = e.Step, e.At
		}
	}
	sim.Run(&o)
	return step, nanos
}
