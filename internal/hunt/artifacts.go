package hunt

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/choice"
	"github.com/seaworthy-raft/seaworthy/internal/cli"
	"github.com/seaworthy-raft/seaworthy/internal/hunt/report"
	"github.com/seaworthy-raft/seaworthy/internal/input/textfile"
	"github.com/seaworthy-raft/seaworthy/sim"
)

// The directory of a failing run of the simulator has these files, besides those that every directory has (see
// folder.go):
//
//	repro.json    seed, code version, scenario and tape
//	scenario.json the whole run as a scenario; only for a shrunk run or a short run of a given scenario
//	history.json  the clients' requests and answers
//	trace.jsonl   the events, one JSON object per line; of a long run only the last ones
const (
	scenarioName = "scenario.json"
	traceName    = "trace.jsonl"
	historyName  = "history.json"
)

// leaveFolder runs a failing seed again to record it, and writes its directory. If the two runs differ, the verdict
// becomes nondeterminism, whatever else was wrong. Files that could not be written are listed in out.NotWritten. If the
// usual directory must not be overwritten, the new one gets a numbered name.
func (o *Options) leaveFolder(out *Outcome) {
	o.record(out, o.again(out), cli.RunDir(filepath.Join(o.Dir, SeedFolder(out.Seed))))
}

// SeedFolder returns the name of the directory for a failing seed.
func SeedFolder(seed uint64) string {
	name := "seed-" + seedText(seed)
	if row := Overlay(); row != "" {
		name = row + "-" + name
	}
	return name
}

// directedMax is the maximum number of decisions in a generated scenario.json.
const directedMax = 1000

// directed returns a scenario that reproduces r without a seed. It returns nil if r's scenario was drawn from a seed,
// if r has too many decisions, or if r depends on a fuzzer's limit on decisions.
func (o *Options) directed(so *sim.Options, r *sim.Result) *sim.Scenario {
	if so.Scenario == nil || r.Tape == nil || r.Tape.Faults() > directedMax {
		return nil
	}
	s, unbounded := r.Directed(), *so
	unbounded.Scenario, unbounded.Trace, unbounded.MaxDecisions = &s, nil, 0
	if so.MaxDecisions != 0 && o.simulate(&unbounded).TraceHash != r.TraceHash {
		return nil
	}
	return &s
}

// hasOwnScenario reports whether dir has a scenario.json that the user wrote, as opposed to a generated one.
func hasOwnScenario(dir string) bool {
	name := filepath.Join(dir, scenarioName)
	text, err := textfile.ReadScenario(name)
	if err != nil { // A generated one can be read.
		info, err := os.Stat(name)
		return err == nil && info.Mode().IsRegular()
	}
	s, err := sim.ParseScenario(text)
	return err != nil || s.Decisions == nil || !exists(filepath.Join(dir, reproName))
}

// isInputScenario reports whether the scenario.json in dir is the scenario s that is being run.
func isInputScenario(dir string, s *sim.Scenario) bool {
	text, err := textfile.ReadScenario(filepath.Join(dir, scenarioName))
	if err != nil || s == nil {
		return false
	}
	stored, err := sim.ParseScenario(text)
	if err != nil {
		return false
	}
	same, err := sameJSON(stored, s)
	return err == nil && same
}

// WriteArtifacts repeats a failing run and writes its files to dir. It is for runs that a seed alone does not
// determine. so must reproduce the run that out describes, and its Source must be unused and must record. Files that
// could not be written are listed in out.NotWritten.
//
// WriteArtifacts replaces an earlier run in dir. It writes nothing if that run was nondeterministic, or if dir has
// files with the same names that do not belong to a run.
func WriteArtifacts(out *Outcome, so *sim.Options, dir string) {
	var o Options
	o.setDefaults()
	o.record(out, so, dir)
}

// record repeats the run that so describes and writes its files to dir. It executes the run three times: for the tape,
// for the report, and for the trace. The tape comes first because it is quick and suffices for a replay, and the trace
// last because it may fill the disk. If so.Stop or the budget ends a run, the files that need it are left out.
func (o *Options) record(out *Outcome, so *sim.Options, dir string) {
	began := time.Now()
	so.Trace, so.KeepHistory = nil, true
	r := o.simulate(so)
	if r.Abandoned {
		o.recordSummary(out, r, dir)
		return
	}
	out.compare(r)

	replay := *so
	replay.KeepHistory = false
	replay.Stop = stopAfter(explainTime+explainFactor*time.Since(began), so.Stop)
	trace := func(each func(*sim.TraceEvent)) *sim.Result {
		replay.Source, replay.Trace = choice.Replay(r.Tape), each
		return o.simulate(&replay)
	}

	events, count := report.NewRecorder(out.Failure), 0
	traced := trace(func(e *sim.TraceEvent) {
		count++
		events.Add(e)
	})
	if !traced.Abandoned {
		out.compare(traced)
		out.setTimeline(events)
	}

	if err := cli.CheckRunDir(dir); err != nil {
		out.NotWritten = []string{err.Error()}
		return
	}
	repro := reproOf(out, so, r)
	// about selects the description of a file, which depends on whether simrun can repeat the run.
	about := func(builtIn, foreign string) string {
		if out.Command != "" {
			return foreign
		}
		return builtIn
	}
	c := Contents{Code: repro.Code, Sections: sectionsOf(out, r), Record: File{Name: reproName, Write: repro.write,
		About: "the seed, code version, scenario and recorded decisions, for " + about("simrun replay", "the command above")}}

	switch scenario, theirs := o.directed(so, r), hasOwnScenario(dir); {
	case scenario != nil && theirs:
		out.NotWritten = append(out.NotWritten, scenarioName+": the existing file was written by hand")
	case theirs || isInputScenario(dir, so.Scenario): // An earlier run wrote the latter, but the user may have edited it since.
	case scenario != nil:
		c.Others = append(c.Others, File{Name: scenarioName,
			About: "the same run without a seed" + about(": for simrun run --scenario, or to keep as a test",
				", to keep as a test with simtest.ScenarioFile"),
			Write: func(w io.Writer) error { return writeIndented(w, scenario) }})
	default:
		_ = os.Remove(filepath.Join(dir, scenarioName)) // left by an earlier run, if it exists
	}
	if r.History != nil { // A run that panicked early has no history.
		c.Others = append(c.Others, File{Name: historyName,
			About: "the clients' requests and answers" + about(", for simrun check", ""),
			Write: func(w io.Writer) error { return r.History.Write(w, r.Model) }})
	}
	writeReport := func(w io.Writer) error {
		if traced.Abandoned {
			return errOutOfTime
		}
		return explain(w, out, r, events, repro.Code, nil)
	}
	writeTrace := func(w io.Writer) error {
		lines := newTraceLines(w)
		lines.skip = count - traceEventsMax
		if traced.Abandoned || trace(lines.add).Abandoned {
			return errOutOfTime
		}
		return lines.flush()
	}
	c.Others = append(c.Others, ReportFile(writeReport),
		File{Name: traceName, About: "the events, one per line; of a long run, the last 200,000", Write: writeTrace})
	out.writeFolder(&folder{dir: dir, create: o.create}, &c)
}

// recordSummary saves a failure whose tape there was no time to record. The summary has the command that runs the seed
// again. It gets a directory of its own, because it must not be mixed with the files of an earlier run.
func (o *Options) recordSummary(out *Outcome, begun *sim.Result, dir string) {
	dir, err := cli.NewDir(dir)
	if err != nil {
		out.NotWritten = []string{err.Error()}
		return
	}
	out.writeFolder(&folder{dir: dir, create: o.create}, &Contents{Code: ThisCode(), Sections: sectionsOf(out, begun)})
	out.NotWritten = append(out.NotWritten, "all but "+filepath.Join(dir, summaryName)+": interrupted")
}

// sectionsOf returns what summary.txt says about a run of the simulator.
func sectionsOf(o *Outcome, r *sim.Result) []Section {
	return []Section{
		{"Scenario", r.Scenario.String()},
		{"Statistics", fmt.Sprintf("%d steps, %d message deliveries in %s\n%d operations, %d acknowledged, %d with unknown outcome\n%d leader changes, %d snapshots installed, %d losses of unsynced writes",
			o.Steps, o.Deliveries, nanosText(o.SimulatedNanos),
			o.Operations, o.Acknowledged, o.UnknownOps, o.LeaderChanges, o.SnapshotsInstalled, o.UnsyncedLost)},
		{"Rarest coverage marks", markText(rareMarks(&o.Marks))},
	}
}

// traceLines writes events as JSON lines. After the first error it writes nothing more;
// flush returns that error.
type traceLines struct {
	buf  *bufio.Writer
	enc  *json.Encoder
	err  error
	skip int // the number of events that are still to be left out
}

func newTraceLines(w io.Writer) *traceLines {
	l := &traceLines{buf: bufio.NewWriterSize(w, 1<<16)}
	l.enc = json.NewEncoder(l.buf)
	return l
}

func (l *traceLines) add(e *sim.TraceEvent) {
	if l.skip > 0 {
		l.skip--
	} else if l.err == nil {
		l.err = l.enc.Encode(e)
	}
}

func (l *traceLines) flush() error {
	if l.err == nil {
		l.err = l.buf.Flush()
	}
	return l.err
}
