package hunt

import (
	"cmp"
	"time"

	"github.com/seaworthy-raft/seaworthy/core/digest"
	"github.com/seaworthy-raft/seaworthy/internal/choice"
	"github.com/seaworthy-raft/seaworthy/sim"
)

// nondeterminism is the verdict when one seed produces two different runs. Package sim sees only one run at a time, so
// it has no such verdict.
const nondeterminism = "nondeterminism"

// Exit codes of commands that run seeds. Package sim defines the exit codes for the verdicts of a single run.
const (
	ExitPassed         = 0
	ExitUsage          = 2
	ExitInternal       = 4
	ExitNondeterminism = 5
	ExitDrift          = 7 // a replay diverged from its tape and did not reach the recorded failure
	ExitInterrupted    = 130
)

// Outcome is what a hunt keeps of one run: a few kilobytes.
type Outcome struct {
	Seed    uint64
	Focus   string // the focus with which the scenario was drawn
	Verdict string
	// ExitCode is the exit code of a command that runs this seed alone.
	ExitCode int
	// Failure is nil if the run passed.
	Failure *sim.Failure
	// Story is the events that led to the failure, one per line; see report.Recorder.Story. It is empty if the run
	// passed.
	Story []string
	// Folder is the directory of a failing run, or "". NotWritten lists the files that could not be written, each with
	// the reason. The run can be replayed from Folder even if some files are missing.
	Folder     string
	NotWritten []string
	// Command repeats the run if simrun cannot; "" means that simrun can.
	Command string
	// Twice reports whether the seed was run a second time. The two runs were identical unless the verdict is
	// nondeterminism.
	Twice bool
	// Drift describes the first decision that did not match a replay's tape or a scenario's decisions. Unasked is the
	// number of a scenario's decisions that the run never used.
	Drift   string
	Unasked int

	// Options.Execute may set these: the names of its own coverage marks that the run has reached, and the CPU time
	// that the run has spent in other processes. With a schedule, Reached names the steps that a passing run
	// has not executed.
	Reached []string
	CPU     time.Duration
	// Options.Execute may also set Save, which writes the run's directory below parent, and sets Folder and NotWritten.
	// The hunt calls it only for a failure.
	Save func(parent string)

	TraceHash uint64
	sim.Tally
	// tinySeed is zero unless the seed's own run has passed and one of its tiny runs has failed. The outcome then describes
	// that run, whose decisions come from tinySeed.
	tinySeed uint64
	others   runTotals // the seed's other runs
	// abandoned means that an interrupt has ended the seed before it had a verdict.
	abandoned bool
}

// Recording returns a new source that makes and records the decisions of the run.
func (o *Outcome) Recording() *choice.Source { return choice.NewRecording(cmp.Or(o.tinySeed, o.Seed)) }

// Failed reports whether the run has a nonzero exit code.
func (o *Outcome) Failed() bool { return o.ExitCode != ExitPassed }

// recovered reports whether the cluster has recovered from the faults, which takes at least one tick.
func (o *Outcome) recovered() bool {
	return o.RecoveryTicks > 0 && (o.Failure == nil || o.Failure.Property != sim.PropertyRecovery.Name)
}

// misused reports whether the run could not start because of invalid options. There is then nothing to replay, and
// other seeds would fail in the same way.
func (o *Outcome) misused() bool { return o.Verdict == sim.Misuse.String() }

// OutcomeOf extracts the outcome from a run's result.
func OutcomeOf(r *sim.Result, focus string) *Outcome {
	o := &Outcome{
		Seed: r.Seed, Focus: focus, Verdict: r.Verdict.String(), ExitCode: r.Verdict.ExitCode(),
		Failure: r.Failure, TraceHash: r.TraceHash, Tally: r.Tally, Unasked: r.Unasked,
		abandoned: r.Abandoned,
	}
	if r.Drift != nil {
		o.Drift = r.Drift.String()
	}
	if o.Failed() {
		o.Story = r.Story
	} else {
		o.Reached = skippedSteps(r)
	}
	return o
}

// differs describes how two runs of one seed differ, or returns "". The trace hash covers what happened; the verdict
// and the tally cover what was reported about it.
func (o *Outcome) differs(p *Outcome) string {
	switch {
	case o.TraceHash != p.TraceHash:
		return "trace hash " + hashText(o.TraceHash) + " and " + hashText(p.TraceHash)
	case o.Verdict != p.Verdict:
		return "verdicts " + o.Verdict + " and " + p.Verdict
	case o.Tally != p.Tally:
		return "their counts"
	}
	return ""
}

// compare changes the verdict to nondeterminism if a repetition of the run has had another result.
func (o *Outcome) compare(again *sim.Result) {
	if what := o.differs(OutcomeOf(again, o.Focus)); what != "" && o.Verdict != nondeterminism {
		o.becomeNondeterministic(what)
	}
}

// becomeNondeterministic replaces the verdict, because a result means nothing if the same seed can give another.
func (o *Outcome) becomeNondeterministic(what string) {
	detail := "two runs of seed " + seedText(o.Seed) + " differ in " + what
	if f := o.Failure; f != nil {
		detail = "in one of two runs " + f.Property + ": " + f.Detail + "\n" + detail
	}
	o.Verdict, o.ExitCode = nondeterminism, ExitNondeterminism
	o.Failure = &sim.Failure{
		Property: sim.PropertyDeterminism.Name,
		Meaning:  sim.PropertyDeterminism.Meaning,
		Detail:   detail + "\nyour code in the simulator must not range over a map, or use a clock, random numbers, goroutines or globals",
		Replica:  -1,
	}
}

// runsTwice reports whether a seed is among the one in twenty that are run a second time.
// That depends on the seed alone, so that all hunts agree.
func runsTwice(seed uint64) bool {
	return digest.Finish(digest.Word(0x7477696365, seed))%20 == 0
}
