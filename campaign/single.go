package campaign

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"github.com/seaworthy-raft/seaworthy/campaign/report"
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/choice"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim"
)

// Single is one run to be watched: the run of a seed, or the replay of a recorded run.
type Single struct {
	Seed  uint64
	Focus string
	// Repro is the run to replay; if nil, Seed is run.
	Repro *Repro
	// Folder is where Repro is, for the commands that repeat it; "" if it is not known.
	Folder string
	// Until is the step before which to stop; 0 means to run to the end.
	Until uint64
	// Scenario, if not nil, is run in place of one drawn from the seed.
	Scenario *sim.Scenario
	// Workload drives a state machine other than kv; nil means kv.
	Workload func() sim.Workload
	// Disk makes the replicas' disks; nil means the simulator's.
	Disk func(core.Configuration) sim.Disk
	Host func(core.ReplicaID, replica.Host) replica.Host
	// Command repeats the run if simrun cannot; "" means that simrun can.
	Command string
	// Dir is the folder in which a failing seed leaves a folder of its own; with "" none is
	// written. A replay writes none: the run already has one.
	Dir string

	// Begin, if not nil, is called with the scenario before the run, and Trace, if not nil,
	// with every event.
	Begin func(*sim.Scenario)
	Trace func(*sim.TraceEvent)
}

// ParseTarget returns the run that a command-line argument names: a repro.json, its
// folder, or a seed.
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
		return nil, fmt.Errorf("%s: there is no such file or folder, and it is not a seed", word)
	}
	return &Single{Seed: seed}, nil
}

// SingleOutcome is the result of Single.Run.
type SingleOutcome struct {
	*Outcome
	Result *sim.Result
	// Repro is the run that was replayed, or nil.
	Repro *Repro
	// Loose reports whether decisions were removed from the tape before the replay, because
	// scenarios are now drawn differently.
	Loose bool
	// Watched reports whether every event was shown.
	Watched bool
	// Stopped reports whether the run ended early, at Until, so that its verdict covers
	// only its beginning.
	Stopped bool
	// Fate may be set by the caller, for Explain to show.
	Fate *report.Fate
}

// Run does the run. An error means that nothing was run.
func (s *Single) Run() (*SingleOutcome, error) {
	o := Options{Focus: s.Focus, Scenario: s.Scenario, Workload: s.Workload, Disk: s.Disk, Host: s.Host, Dir: s.Dir}
	o.setDefaults()
	if err := CheckDir(o.Dir); err != nil {
		return nil, err
	}
	so := o.simOptions(s.Seed)
	if s.Repro != nil {
		if s.Workload == nil && s.Repro.Workload != "" || s.Disk == nil && s.Repro.Disk != "" || s.Host == nil && s.Repro.Host != "" {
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
		so.Source = choice.NewRecording(s.Seed)
		if s.Begin != nil {
			scenario := begunWith(so, choice.New(s.Seed))
			s.Begin(&scenario)
		}
	}
	so.Until = s.Until
	so.Trace = s.Trace
	r := o.simulate(so)
	out := &SingleOutcome{Outcome: OutcomeOf(r, so.Focus), Result: r, Repro: s.Repro, Watched: s.Trace != nil}
	out.Loose = s.Repro != nil && !s.Repro.ScenarioGiven && so.Scenario != nil
	out.Command, out.Folder = s.Command, s.Folder
	out.Stopped = s.Until != 0 && r.Steps+1 >= s.Until
	switch {
	case s.Repro != nil:
		if !out.Stopped && !out.Repeated() && ThisCode().exact(s.Repro.Code) {
			// The same code made a different run from the same tape.
			out.becomeNondeterministic("trace hash: recorded " + s.Repro.TraceHash + ", replayed " + hashText(out.TraceHash) +
				", unless " + reproName + " was edited, or this program was built from other code than is here")
		} else if out.drifted() {
			out.ExitCode = ExitDrift
		}
	case out.Failed() && s.Dir != "" && !out.Stopped:
		o.leaveFolder(out.Outcome)
		return out, nil
	case !out.Failed() && out.Drift != "": // the decisions of its scenario
		out.ExitCode = ExitDrift
		return out, nil
	}
	if out.Failed() && !out.Watched && !out.misused() {
		again := *so
		again.Source = choice.Replay(r.Tape)
		o.tell(out.Outcome, &again)
	}
	return out, nil
}

// begunWith returns the scenario that a run begins with if source makes its decisions.
func begunWith(so *sim.Options, source *choice.Source) (s sim.Scenario) {
	defer func() { _ = recover() }() // drawing the scenario may be what panicked
	if so.Scenario != nil {
		return *so.Scenario
	}
	focus, _ := sim.ParseFocus(so.Focus)
	return sim.Draw(source, focus)
}

// Repeated reports whether a replay made the same run as the recorded one.
func (o *SingleOutcome) Repeated() bool {
	return o.Repro != nil && o.Repro.TraceHash == hashText(o.TraceHash)
}

// drifted reports whether a replay says nothing about the recorded run, because it left the
// tape before its end and did not reach the same failure. Continuing beyond the end of the
// tape is no drift: the recorded run ended there because it had failed.
func (o *SingleOutcome) drifted() bool {
	r := o.Repro
	if o.Stopped || o.Repeated() || o.Failed() && o.Verdict == r.Verdict && o.Failure.Property == r.Property {
		return false
	}
	d := o.Result.Drift
	// If a part of the tape was removed, nobody can tell whether the tape was followed.
	return d != nil && !d.End || o.Loose
}

// Line returns the outcome as a line of --json.
func (o *SingleOutcome) Line() SeedLine {
	l := o.Outcome.Line()
	if o.Repro != nil {
		l.ExpectedTraceHash = o.Repro.TraceHash
	}
	return l
}
