package hunt

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math"
	"runtime"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/cli"
	"github.com/seaworthy-raft/seaworthy/internal/hunt/pool"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim"
)

const (
	// openEndedSeeds is how many seeds must remain after the first one if Options.Seeds is 0. No hunt can use up
	// that many.
	openEndedSeeds = 1 << 40

	// FailuresMax is the number of failing seeds after which a hunt stops by default.
	FailuresMax = 10

	// graceInterrupted is how long an interrupted command waits for the runs in progress.
	graceInterrupted = 2 * time.Second
)

// Options configures a hunt. With neither Seeds nor For it runs until it is interrupted
// or enough seeds have failed.
type Options struct {
	// Base is the first seed. The hunt runs consecutive seeds from there.
	Base uint64
	// Seeds is the number of seeds to run; 0 means no limit.
	Seeds uint64
	// Shard selects a part of these seeds; the zero Shard selects all. A shard saves a Checkpoint under Dir and resumes
	// from it when it is run again.
	Shard Shard
	// For is how long new seeds are started; 0 means no limit.
	For time.Duration
	// Jobs is the number of workers; 0 means one per core that Go may use.
	Jobs int
	// FailuresMax is the number of failing seeds after which to stop; 0 means the
	// constant FailuresMax.
	FailuresMax int
	// Focus names features that every scenario must have (see scenario.ParseFocus). If it is empty, each seed picks its own,
	// and gets tiny runs too. Unless it requires a feature, most seeds get the feature "rough". Neither holds if Scenario,
	// Workload, Disk or Host is set.
	Focus string
	// Scenario, if not nil, is run with every seed, in place of one drawn from the seed.
	Scenario *sim.Scenario
	// Workload drives a state machine other than kv; nil means kv.
	Workload func() sim.Workload
	// Disk makes the replicas' disks (see sim.Options); nil means the simulator's.
	Disk func(core.Configuration) sim.Disk
	// Host wraps the simulator's Host (see sim.Options); nil means no wrapper.
	Host func(core.ReplicaID, replica.Host) replica.Host
	// OnCall is sim.Options.OnCall. Run calls it from several goroutines.
	OnCall func(sim.Call)
	// Execute, if not nil, runs a seed in place of the simulator, and is called from several goroutines. The hunt
	// then repeats no seed, and leaves the directory of a failure to Outcome.Save. Execute may return nil if ctx is
	// done before the run has a verdict.
	Execute func(ctx context.Context, seed uint64) *Outcome
	// Executor identifies the program that Execute runs. Shards resume and merge only if they agree on it.
	Executor string
	// Dir is the directory under which each failing seed gets its own directory. If it is empty, nothing is written.
	Dir string

	// Command, if not nil, returns the command that repeats a seed. Set it when simrun cannot repeat the run, as in a
	// test or with another state machine.
	Command func(seed uint64) string

	// Found, if not nil, is called with a failing outcome before its directory is written, which may take a while. Each
	// follows on the same goroutine.
	Found func(*Outcome)
	// Each, if not nil, is called with every outcome, in seed order, on the goroutine that called Run.
	Each func(*Outcome)
	// GoesOn, if not nil, is called when a shard resumes from a checkpoint, with the results so far.
	GoesOn func(*Summary)
	// Progress, if not nil, is called a few times a second on the same goroutine.
	Progress func(*Summary)

	stop func() bool // sim.Options.Stop

	// Tests replace simulate, which defaults to sim.Run, and create, which defaults to os.Create. With another
	// simulate, tinyRuns does not default to tinyRunsEach.
	simulate func(*sim.Options) *sim.Result
	tinyRuns uint64
	create   func(name string) (io.WriteCloser, error)
}

// Default returns the options that simrun uses when it is given no command. That hunt finishes within half a
// minute, even if seeds fail.
func Default(dir string) Options {
	return Options{Base: 1, For: 25 * time.Second, Dir: dir}
}

// String describes the hunt that is about to run.
func (o *Options) String() string {
	d := *o
	d.setDefaults()
	what := "seeds"
	switch {
	case d.Shard.Of > 0:
		what = fmt.Sprintf("%s of %s", humanize.Comma(int64(d.Shard.seeds(d.Seeds))), english.Plural(int(d.Seeds), "seed", ""))
	case d.Seeds > 0:
		what = english.Plural(int(d.Seeds), "seed", "")
	}
	text := fmt.Sprintf("%s from %d on %s", what, d.Base, english.Plural(d.Jobs, "worker", ""))
	if d.For > 0 {
		text += fmt.Sprintf(" for %s", d.For)
	}
	if d.Focus != "" {
		text += ", focus " + d.Focus
	}
	return text + "; Ctrl-C stops and prints a summary"
}

// Check returns an error if the options are invalid.
func (o *Options) Check() error {
	switch {
	case o.For < 0:
		return fmt.Errorf("for %s: a time must not be negative", o.For)
	case o.Jobs < 0:
		return fmt.Errorf("%d workers: must be at least 1, or 0 for one per core", o.Jobs)
	case o.Jobs > pool.Window:
		return fmt.Errorf("%d workers: must be at most %d", o.Jobs, pool.Window)
	case o.FailuresMax < 0:
		return fmt.Errorf("stop after %d failures: must be at least 1, or 0 for the default of %d", o.FailuresMax, FailuresMax)
	case o.Seeds > 0 && o.Base > math.MaxUint64-(o.Seeds-1):
		return fmt.Errorf("%d seeds from %d on go beyond the largest seed", o.Seeds, o.Base)
	case o.Seeds == 0 && o.Base > math.MaxUint64-openEndedSeeds:
		return fmt.Errorf("seeds from %d on, without a number of seeds: only %d are left, too few for an open-ended hunt",
			o.Base, math.MaxUint64-o.Base+1)
	}
	return cmp.Or(CheckEnvironment(), o.Shard.check(o), o.simOptions(0).Check())
}

func (o *Options) setDefaults() {
	if o.Jobs <= 0 {
		o.Jobs = runtime.GOMAXPROCS(0)
	}
	if o.FailuresMax <= 0 {
		o.FailuresMax = FailuresMax
	}
	if o.simulate == nil {
		o.simulate = sim.Run
		o.tinyRuns = tinyRunsEach
	}
	if o.create == nil {
		o.create = createFile
	}
}

// Run runs the hunt and returns its summary. Canceling ctx stops the hunt early and marks the summary as
// interrupted.
//
// An error means that no seed was run: the options are invalid, in which case the summary is nil, or Dir is not
// writable (see CheckDir), or a shard cannot use its checkpoint. If a failing seed's files cannot be written later, the
// hunt continues, and Outcome.NotWritten lists them.
func Run(ctx context.Context, o Options) (*Summary, error) {
	if err := o.Check(); err != nil {
		return nil, err
	}
	o.setDefaults()
	if err := CheckDir(o.Dir); err != nil {
		return newSummary(&o), err
	}
	s := newSummary(&o)
	defer s.finish()
	var kept *keeper
	if o.Shard.Of > 0 {
		var err error
		if kept, err = o.keep(s); err != nil {
			return s, err
		}
		o.Dir = kept.dir
		if s.Seeds > 0 && o.GoesOn != nil {
			o.GoesOn(s)
		}
		if s.Seeds == s.Wanted || s.Failures >= o.FailuresMax {
			return s, nil
		}
	}

	done := s.Seeds
	p := pool.Options{Workers: o.Jobs, Jobs: s.Wanted - done, For: o.For, Grace: graceInterrupted}
	if o.Seeds == 0 {
		p.Jobs = math.MaxUint64
	}
	if o.Progress != nil {
		p.Tick = func() { o.Progress(s) }
	}

	// An interrupt ends the runs at once, and leaves the failures that were found some time to be saved.
	running, endRuns := context.WithCancel(ctx)
	defer endRuns()
	workers := o
	workers.stop = func() bool { return running.Err() != nil }
	o.stop = cli.GraceOver(ctx, graceInterrupted)

	run := func(n uint64) *Outcome {
		seed := o.Shard.seed(o.Base, done+n)
		if o.Execute == nil {
			return workers.runSeed(seed)
		}
		return cmp.Or(o.Execute(running, seed), &Outcome{Seed: seed, abandoned: true})
	}
	gap := false // an earlier seed was abandoned
	s.Interrupted = pool.Run(ctx, p, run, func(_ uint64, out *Outcome) (more bool) {
		// Beyond a gap only failures matter. A shard finds them again, because it resumes at the gap.
		gap = gap || out.abandoned
		if out.abandoned || (gap && (!out.Failed() || kept != nil)) {
			return true
		}

		if out.Failed() && !out.misused() && o.Dir != "" {
			if o.Found != nil {
				o.Found(out)
			}
			// The workers keep running meanwhile.
			if o.Execute == nil {
				o.leaveFolder(out)
			} else if out.Save != nil {
				out.Save(o.Dir)
			}
		}
		out.Save = nil // It holds the whole run, and the summary keeps the outcome.
		s.add(out)
		if o.Each != nil {
			o.Each(out)
		}
		if kept != nil && !out.misused() {
			kept.add(out, s)
		}
		// Deciding here, in seed order, makes the summary end with the same seed on every machine.
		more = s.Failures < o.FailuresMax && !s.misused()
		if !more {
			endRuns()
		}
		return more
	})
	s.Interrupted = s.Interrupted || gap
	if kept != nil && !s.misused() {
		s.NotSaved = kept.save(s)
	}
	return s, nil
}

// RunSeed runs one seed of the simulator as a hunt would, and writes its directory if it fails.
func (o Options) RunSeed(seed uint64) *Outcome {
	o.setDefaults()
	out := o.runSeed(seed)
	switch {
	case !out.Failed() || out.misused():
	case o.Dir != "":
		o.leaveFolder(out)
	default:
		o.addTimeline(out, o.again(out))
	}
	return out
}

// runSeed runs one seed with its tiny runs. It runs one seed in twenty a second time, to detect nondeterminism.
func (o *Options) runSeed(seed uint64) *Outcome {
	first := o.search(seed)
	if o.Command != nil {
		first.Command = o.Command(seed)
	}
	if !runsTwice(seed) || first.abandoned {
		return first
	}
	second := o.simulate(o.again(first))
	if second.Abandoned {
		first.abandoned = !first.Failed()
		return first
	}
	first.Twice = true
	first.compare(second)
	return first
}

func (o *Options) simOptions(seed uint64) *sim.Options {
	return &sim.Options{Seed: seed, Focus: o.focusOf(seed), Scenario: o.Scenario, Workload: o.Workload, Disk: o.Disk,
		Host: o.Host, OnCall: o.OnCall, Stop: o.stop}
}

// again returns the options that repeat and record the run that out describes.
func (o *Options) again(out *Outcome) *sim.Options {
	so := o.simOptions(out.Seed)
	so.Focus = out.Focus
	so.Source = out.Recording()
	return so
}
