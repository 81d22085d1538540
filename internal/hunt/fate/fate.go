// Package fate performs causality analysis on a failing run: it finds the decision after which the failure is likely.
// It replays the run up to a branch point, continues from there with different random choices, and counts how many of
// these runs still fail. The decision at which that share rises most is where to start debugging.
package fate

import (
	"cmp"
	"context"
	"slices"

	"github.com/seaworthy-raft/seaworthy/internal/choice"
	"github.com/seaworthy-raft/seaworthy/internal/hunt/pool"
	"github.com/seaworthy-raft/seaworthy/internal/hunt/shrink"
	"github.com/seaworthy-raft/seaworthy/sim"
)

// Place is a branch point in the failing run.
type Place struct {
	Decisions int `json:"decisions"` // number of decisions replayed before the runs branch off
	Failed    int `json:"failed"`    // how many of the Tries runs failed in the same way
}

// Tries is the number of runs that branch off at each branch point.
const Tries = 24

// places is the initial number of branch points, evenly spaced. Find adds more where the failure rate rises.
const places = 12

// Result is the result of Find.
type Result struct {
	Places []Place // in the order of the run
	// Lost is the number, from 0, of the critical decision: the one at which the failure rate rises most, from Before
	// to After. It is -1 if every run that was tried failed.
	Lost          int
	Before, After Place
	// Step and Nanos are the step and the virtual time of that decision.
	Step, Nanos uint64
}

// Options configures Find and TryFix.
type Options struct {
	// Run holds the seed, workload, disks and hosts of the failing run.
	Run sim.Options
	// Progress, if not nil, is called after each branch point.
	Progress func(places int)
}

// Find returns the critical decision of a failed run, whose tape must be complete. It returns nil if ctx is done first.
func Find(ctx context.Context, failed *sim.Result, o Options) *Result {
	f := finder{Options: o, ctx: ctx, failed: failed}
	tape := failed.Tape
	first := shrink.ScenarioDecisions(tape) // Keep these: runs of another scenario are not comparable.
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

// steepest returns the branch point after which the failure rate rises most. The last one wins a tie.
func (f *finder) steepest() (at int) {
	rise := -1
	for i := range len(f.all) - 1 {
		if d := f.all[i+1].Failed - f.all[i].Failed; d >= rise {
			at, rise = i, d
		}
	}
	return at
}

// try adds the branch point after that many decisions.
func (f *finder) try(decisions int) {
	run := f.Run
	run.Until = 2*f.failed.Steps + 10_000 // A much longer run is not comparable either.
	p := Place{decisions, branch(f.ctx, run, f.failed.Tape, decisions, func(r *sim.Result) bool { return shrink.Same(f.failed, r) })}
	at, there := slices.BinarySearchFunc(f.all, decisions, func(p Place, n int) int { return p.Decisions - n })
	if !there {
		f.all = slices.Insert(f.all, at, p)
	}
	if f.Progress != nil {
		f.Progress(len(f.all))
	}
}

// branch starts Tries runs that follow tape for that many decisions, and counts those that fail. Fault injection stops
// at about twice the tape's length. All branch points use the same seeds, so that a difference between two points is
// caused by the decisions between them.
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

// when returns the step and the virtual time at which a decision was taken.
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
