package hunt

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/choice"
	"github.com/seaworthy-raft/seaworthy/internal/hunt/report"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim"
	"github.com/seaworthy-raft/seaworthy/sim/scenario"
)

// Single describes one run: a seed, or the replay of a recorded run. If one of the seed's tiny runs fails in a hunt,
// it is that run.
type Single struct {
	Seed  uint64
	Focus string
	// Repro is the run to replay; if nil, Seed is run.
	Repro *Repro
	// Folder is the directory that holds Repro, used in the commands that repeat the run; "" if unknown.
	Folder string
	// Until is the step before which to stop; 0 means to run to the end.
	Until uint64
	// Stop, if not nil, may end the run earlier; see sim.Options.Stop.
	Stop func() bool
	// Scenario, if not nil, is run in place of one drawn from the seed.
	Scenario *sim.Scenario
	// Workload drives a state machine other than kv; nil means kv.
	Workload func() sim.Workload
	// Disk makes the replicas' disks; nil means the simulator's.
	Disk func(core.Configuration) sim.Disk
	// Host wraps the simulator's Host; nil means no wrapper.
	Host func(core.ReplicaID, replica.Host) replica.Host
	// Command repeats the run if simrun cannot; "" means that simrun can.
	Command string
	// Dir is the directory under which a failing seed gets its own directory. If it is empty, nothing is written. A
	// replay writes nothing either, because the run already has a directory.
	Dir string

	// Begin, if not nil, is called with the scenario before the run, and Trace, if not nil,
	// with every event.
	Begin func(*sim.Scenario)
	Trace func(*sim.TraceEvent)
}

// ParseTarget returns the run that a command-line argument names: a repro.json, its directory, or a seed.
func ParseTarget(word string) (*Single, error) {
	if info, err := os.Stat(word); err == nil {
		r, err := ReadRepro(word)
		if err != nil {
			return nil, err
		}
		folder := filepath.Clean(word)
		if !info.IsDir() {
			folder = filepath.Dir(folder)
		}
		return &Single{Seed: r.Seed, Focus: r.Focus, Repro: r, Folder: folder}, nil
	}
	seed, err := strconv.ParseUint(word, 0, 64)
	if err != nil {
		return nil, fmt.Errorf("%s: there is no such file or directory, and it is not a seed", word)
	}
	return &Single{Seed: seed}, nil
}

// Recorded is what the record of a saved run says about it.
type Recorded struct {
	// TraceHash is "" for a record that the user has edited, which is not expected to repeat any run.
	TraceHash         string
	Verdict, Property string
	Code              Code
}

// SingleOutcome is the result of a run outside a hunt.
type SingleOutcome struct {
	*Outcome
	// Result is nil unless Single.Run has made the run.
	Result *sim.Result
	// Recorded describes the run that was replayed, or is nil.
	Recorded *Recorded
	// Inconclusive reports whether the run has passed without checking anything.
	Inconclusive bool
	// Loose reports whether decisions were removed from the tape before the replay, because
	// scenarios are now drawn differently.
	Loose bool
	// Watched reports whether every event was shown.
	Watched bool
	// Stopped reports whether the run ended early, at Until or by Stop, so that its verdict covers
	// only its beginning.
	Stopped bool
	// Fate, if the caller sets it, is included in the report that Explain writes.
	Fate *report.Fate
}

// Run executes the run. An error means that nothing was run.
func (s *Single) Run() (*SingleOutcome, error) {
	o := Options{Focus: s.Focus, Scenario: s.Scenario, Workload: s.Workload, Disk: s.Disk, Host: s.Host, Dir: s.Dir, stop: s.Stop}
	o.setDefaults()
	if err := CheckDir(o.Dir); err != nil {
		return nil, err
	}
	so := o.simOptions(s.Seed)
	searched := &Outcome{Seed: s.Seed, Focus: so.Focus} // says which of the seed's runs to make
	if s.Repro != nil {
		if (s.Workload == nil && s.Repro.Workload != "") || (s.Disk == nil && s.Repro.Disk != "") || (s.Host == nil && s.Repro.Host != "") {
			return nil, s.Repro.errForeign()
		}
		var err error
		if so, err = s.Repro.Options(); err != nil {
			return nil, err
		}
		so.Workload, so.Disk, so.Host = s.Workload, s.Disk, s.Host
		if s.Begin != nil {
			s.Begin(&s.Repro.Scenario)
		}
	} else {
		if err := so.Check(); err != nil {
			return nil, err
		}
		if o.addsTinyRuns() {
			searched = o.search(s.Seed)
		}
		so = o.again(searched)
		if s.Begin != nil {
			scenario := begunWith(so, searched.Recording())
			s.Begin(&scenario)
		}
	}
	so.Until = s.Until
	so.Stop = s.Stop
	so.Trace = s.Trace
	r := o.simulate(so)
	out := &SingleOutcome{Outcome: OutcomeOf(r, so.Focus), Result: r, Watched: s.Trace != nil}
	if p := s.Repro; p != nil {
		out.Recorded = &Recorded{TraceHash: p.TraceHash, Verdict: p.Verdict, Property: p.Property, Code: p.Code}
	}
	out.Loose = s.Repro != nil && !s.Repro.ScenarioGiven && so.Scenario != nil
	out.tinySeed = searched.tinySeed
	out.Command, out.Folder = s.Command, s.Folder
	out.Stopped = r.Abandoned || (s.Until != 0 && r.Steps+1 >= s.Until)
	if out.Repeated() {
		out.Drift = "" // The tape of an earlier release lacks the decisions that were added since, and they are benign.
	}
	switch {
	case s.Repro != nil:
		if !out.Stopped && !out.Repeated() && ThisCode().exact(s.Repro.Code) {
			// The same code made a different run from the same tape.
			out.becomeNondeterministic("trace hash: recorded " + s.Repro.TraceHash + ", replayed " + hashText(out.TraceHash) +
				", unless " + reproName + " was edited, or this program was built from code other than this checkout")
		} else if out.drifted() {
			out.ExitCode = ExitDrift
		}
	case out.Failed() && s.Dir != "" && !out.Stopped:
		o.leaveFolder(out.Outcome)
		return out, nil
	case !out.Failed() && out.Drift != "": // The run diverged from its scenario's decisions.
		out.ExitCode = ExitDrift
		return out, nil
	}
	if out.Failed() && !out.Watched && !out.misused() {
		again := *so
		again.Source = choice.Replay(r.Tape)
		o.addTimeline(out.Outcome, &again)
	}
	return out, nil
}

// begunWith returns the scenario that a run begins with if source makes its decisions.
func begunWith(so *sim.Options, source *choice.Source) (s sim.Scenario) {
	defer func() { _ = recover() }() // drawing the scenario may be what panicked
	if so.Scenario != nil {
		return *so.Scenario
	}
	focus, _ := scenario.ParseFocus(so.Focus)
	return scenario.Draw(source, focus)
}

// Repeated reports whether a replay made the same run as the recorded one.
func (o *SingleOutcome) Repeated() bool {
	return o.Recorded != nil && o.Recorded.TraceHash == hashText(o.TraceHash)
}

// drifted reports whether a replay proves nothing about the recorded run, because it diverged from the tape and did not
// reach the same failure. Running past the end of the tape does not count: the recorded run ended there only because it
// failed.
func (o *SingleOutcome) drifted() bool {
	r := o.Recorded
	if o.Stopped || o.Repeated() || (o.Failed() && o.Verdict == r.Verdict && o.Failure.Property == r.Property) {
		return false
	}
	d := o.Result.Drift
	// If part of the tape was removed, there is no way to know whether the rest was followed.
	return (d != nil && !d.End) || o.Loose
}

// Line returns the outcome as a line of --json.
func (o *SingleOutcome) Line() SeedLine {
	l := o.Outcome.Line()
	if o.Recorded != nil {
		l.ExpectedTraceHash = o.Recorded.TraceHash
	}
	return l
}
