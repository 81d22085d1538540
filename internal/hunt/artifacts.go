package campaign

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/choice"
	"github.com/seaworthy-raft/seaworthy/internal/cli/output"
	"github.com/seaworthy-raft/seaworthy/internal/hunt/report"
	"github.com/seaworthy-raft/seaworthy/internal/input/textfile"
	"github.com/seaworthy-raft/seaworthy/sim"
)

// The files in the directory of a failing seed. They are written in this order, the smallest and most important first:
//
//	repro.json    seed, code version, scenario and tape
//	summary.txt   the failure, its timeline, and the command that repeats it
//	scenario.json the whole run as a scenario; only for a shrunk run or a short run of a given scenario
//	history.json  the clients' requests and answers
//	report.html   a page that explains the run
//	trace.jsonl   the events, one JSON object per line; of a long run only the last ones
const (
	summaryName  = "summary.txt"
	scenarioName = "scenario.json"
	traceName    = "trace.jsonl"
	historyName  = "history.json"
	reportName   = "report.html"
)

// CheckDir returns an error if the directories of failing seeds could not be written under dir, so that a caller can
// find out before any seed runs. It removes everything that it creates.
func CheckDir(dir string) error {
	if dir == "" {
		return nil
	}
	// missing is the topmost directory that does not exist yet; it and those below it are removed again. A dangling
	// symbolic link counts as existing, and must not be removed.
	missing := ""
	for d := filepath.Clean(dir); ; d = filepath.Dir(d) {
		if _, err := os.Lstat(d); !errors.Is(err, fs.ErrNotExist) || d == filepath.Dir(d) {
			break
		}
		missing = d
	}
	err := os.MkdirAll(dir, 0o755)
	if err == nil {
		var f *os.File
		if f, err = os.CreateTemp(dir, ".writable-"); err == nil {
			_, err = f.WriteString("can this directory be written to?\n")
			err = errors.Join(err, f.Close(), os.Remove(f.Name()))
		}
	}
	for d := filepath.Clean(dir); missing != ""; d = filepath.Dir(d) {
		if os.Remove(d) != nil || d == missing { // Another process may have created files there.
			break
		}
	}
	if err != nil {
		return fmt.Errorf("the output of failing seeds cannot be written to %s: %w", dir, err)
	}
	return nil
}

// leaveFolder runs a failing seed again to record it, and writes its directory. If the two runs differ, the verdict
// becomes nondeterminism, whatever else was wrong. Files that could not be written are listed in out.NotWritten. If the
// usual directory must not be overwritten, the new one gets a numbered name.
func (o *Options) leaveFolder(out *Outcome) {
	so := o.again(out)
	so.Source = choice.NewRecording(out.Seed)
	o.record(out, so, output.RunDir(filepath.Join(o.Dir, SeedFolder(out.Seed))))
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

	if err := output.CheckRunDir(dir); err != nil {
		out.NotWritten = []string{err.Error()}
		return
	}
	repro := reproOf(out, so, r)
	f := folder{dir: dir, create: o.create}
	theirs := hasOwnScenario(dir)
	if f.write(reproName, repro.write) {
		out.Folder = dir
	}
	has := r.History != nil // A run that panicked early has no history.
	others := []string{reproName}
	scenario := o.directed(so, r)
	if scenario != nil && theirs {
		scenario, f.failed = nil, append(f.failed, scenarioName+": the existing file was written by hand")
	}
	if scenario != nil {
		others = append(others, scenarioName)
	}
	if isInputScenario(dir, so.Scenario) { // An earlier run wrote it, but the user may have edited it since.
		scenario, theirs = nil, true
	}
	if has {
		others = append(others, historyName)
	}
	others = append(others, reportName, traceName)
	f.write(summaryName, func(w io.Writer) error {
		_, err := io.WriteString(w, summaryFileText(out, r, repro.Code, others))
		return err
	})
	if scenario != nil {
		f.write(scenarioName, func(w io.Writer) error { return writeIndented(w, scenario) })
	} else if !theirs {
		_ = os.Remove(filepath.Join(dir, scenarioName)) // left by an earlier run, if it exists
	}
	if has {
		f.write(historyName, func(w io.Writer) error { return r.History.Write(w, r.Model) })
	}
	f.write(reportName, func(w io.Writer) error {
		if traced.Abandoned {
			return errOutOfTime
		}
		return explain(w, out, r, events, repro.Code, nil)
	})
	f.write(traceName, func(w io.Writer) error {
		lines := newTraceLines(w)
		lines.skip = count - traceEventsMax
		if traced.Abandoned || trace(lines.add).Abandoned {
			return errOutOfTime
		}
		return lines.flush()
	})
	out.NotWritten = f.failed
}

// recordSummary saves a failure whose tape there was no time to record. The summary has the command that runs the seed
// again. It gets a directory of its own, because it must not be mixed with the files of an earlier run.
func (o *Options) recordSummary(out *Outcome, begun *sim.Result, dir string) {
	dir, err := output.NewDir(dir)
	if err != nil {
		out.NotWritten = []string{err.Error()}
		return
	}
	f := folder{dir: dir, create: o.create}
	f.write(summaryName, func(w io.Writer) error {
		_, err := io.WriteString(w, summaryFileText(out, begun, ThisCode(), nil))
		return err
	})
	out.NotWritten = append(f.failed, "all but "+filepath.Join(dir, summaryName)+": interrupted")
}

// folder writes files into a directory, each completely or not at all.
type folder struct {
	dir    string
	create func(name string) (io.WriteCloser, error)
	failed []string // what could not be written, and why
}

// createFile creates a file on a real disk.
func createFile(name string) (io.WriteCloser, error) { return os.Create(name) }

// write writes a file and reports whether that succeeded. If not, it removes the incomplete
// file, because the other files need the space, and keeps an older file of that name.
func (f *folder) write(name string, content func(io.Writer) error) bool {
	err := f.tryWrite(name, content)
	if err != nil {
		f.failed = append(f.failed, fmt.Sprintf("%s: %v", name, err))
	}
	return err == nil
}

func (f *folder) tryWrite(name string, content func(io.Writer) error) (err error) {
	if err := os.MkdirAll(f.dir, 0o755); err != nil {
		return err
	}
	essential := name == reproName
	name = filepath.Join(f.dir, name)
	part := name + ".part"
	file, err := f.create(part)
	if err != nil {
		return err
	}
	defer func() {
		// A model may panic when it describes its operations.
		if p := recover(); p != nil {
			err = fmt.Errorf("panic: %v", p)
		}
		err = errors.Join(err, file.Close())
		if err == nil {
			err = os.Rename(part, name)
		}
		if err != nil {
			_ = os.Remove(part)
		}
	}()
	if essential {
		return content(file)
	}
	return content(&limitedWriter{file, fileBytesMax})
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
