package hunt

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"regexp"
	"runtime"
	"runtime/debug"
	"strings"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/choice"
	"github.com/seaworthy-raft/seaworthy/internal/hunt/shrink"
	"github.com/seaworthy-raft/seaworthy/internal/input/strictjson"
	"github.com/seaworthy-raft/seaworthy/internal/input/textfile"
	"github.com/seaworthy-raft/seaworthy/sim"
	"github.com/seaworthy-raft/seaworthy/sim/scenario"
)

const (
	reproName    = "repro.json"
	reproVersion = 2
)

// Tape is the record of every random decision in a run, in order. A replay reads its decisions from the tape.
type Tape = choice.Tape

// Repro is the content of repro.json: everything that is needed to replay a run.
type Repro struct {
	Version int    `json:"version"`         // the version of this format
	Seed    uint64 `json:"seed"`            // the run's seed
	Focus   string `json:"focus,omitempty"` // the run's features
	// Forks is set only in runs that v0.10.0 or earlier has saved. A replay needs it only if the tape was removed.
	Forks []sim.Fork `json:"forks,omitempty"`

	Verdict   string `json:"verdict"`            // the run's verdict, as in SeedLine
	Property  string `json:"property,omitempty"` // the violated property
	TraceHash string `json:"trace_hash"`         // the hash of the run's events, as 16 hexadecimal digits
	Steps     uint64 `json:"steps"`              // the number of events

	Code

	// MaxNanos and MaxDecisions are limits that a fuzzer sets in addition to the scenario's; 0 means no limit.
	MaxNanos     uint64 `json:"nanos_max,omitempty"`
	MaxDecisions uint64 `json:"decisions_max,omitempty"`

	Scenario sim.Scenario `json:"scenario"` // the run's scenario
	// ScenarioGiven reports whether the scenario was given, instead of drawn by the first
	// decisions of the tape.
	ScenarioGiven bool  `json:"scenario_given,omitempty"`
	Tape          *Tape `json:"tape"` // every decision of the run; in JSON, a string in base64

	// Workload, Disk and Host name the types that replaced kv and the simulator's disks and hosts. Repeat is the
	// command that replays the run with those types. If all are empty, simrun can replay the run.
	Workload string `json:"workload,omitempty"`
	Disk     string `json:"disk,omitempty"`
	Host     string `json:"host,omitempty"`
	Repeat   string `json:"repeat,omitempty"`
}

// reproOf returns the Repro for the run with options so, outcome out and result r.
func reproOf(out *Outcome, so *sim.Options, r *sim.Result) *Repro {
	p := &Repro{
		Version: reproVersion, Seed: out.Seed, Focus: so.Focus,
		Verdict: out.Verdict, TraceHash: hashText(out.TraceHash), Steps: out.Steps,
		Code: ThisCode(), MaxNanos: so.MaxNanos, MaxDecisions: so.MaxDecisions,
		Scenario: r.Scenario, ScenarioGiven: so.Scenario != nil, Tape: r.Tape,
	}
	if out.Failure != nil {
		p.Property = out.Failure.Property
	}
	if so.Workload != nil {
		p.Workload = typeName(func() any { return so.Workload() })
	}
	if so.Disk != nil {
		p.Disk = typeName(func() any { return so.Disk(core.Configuration{}) })
	}
	if so.Host != nil {
		p.Host = typeName(func() any { return so.Host(1, nil) })
	}
	if p.foreign() {
		p.Repeat = out.Command
	}
	return p
}

// typeName returns the type of the value that made returns, with the path of its package.
func typeName(made func() any) (name string) {
	name = "unknown"
	defer func() { _ = recover() }() // made may be what panicked in the run
	t := reflect.TypeOf(made())
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return t.PkgPath() + "." + t.Name()
}

// foreign reports whether the run used code that simrun does not have.
func (r *Repro) foreign() bool { return r.Workload != "" || r.Disk != "" || r.Host != "" }

// ErrForeign is returned by a replay if the run used a workload, disk or host that this program does not contain.
var ErrForeign = errors.New("this program cannot replay the run")

// errForeign returns an error that says how a foreign run can be replayed.
func (r *Repro) errForeign() error {
	var parts []string
	for _, p := range [...]struct{ what, name string }{{"workload", r.Workload}, {"disks", r.Disk}, {"host", r.Host}} {
		if p.name != "" {
			parts = append(parts, "the "+p.what+" "+p.name)
		}
	}
	what := strings.Join(parts, " and ")
	if r.Repeat == "" {
		return fmt.Errorf("%w, which used %s; replay it with the program that made it", ErrForeign, what)
	}
	more := ""
	if strings.Contains(r.Repeat, "go test ") {
		more = "\nPut SEAWORTHY_TRACE=1 before that command for the trace, or SEAWORTHY_FATE=1 for the analysis of simrun fate."
	}
	return fmt.Errorf("%w, which used %s; replay it with\n  %s%s", ErrForeign, what, r.Repeat, more)
}

// Code identifies the program that made a run.
type Code struct {
	// Commit is the commit hash, with "+dirty" appended if the working tree was modified, or "unknown". For a program
	// installed with go install, it is the module version.
	Commit string `json:"commit"`
	// Overlay is the ID of the bug that bugbank planted in the program, or "".
	Overlay string `json:"overlay,omitempty"`
	Go      string `json:"go"`   // the version of the toolchain
	Arch    string `json:"arch"` // the architecture, as in GOARCH
}

// exact reports whether two programs are certainly the same, so that they must make the
// same run from the same tape.
func (c Code) exact(d Code) bool {
	return c.Commit == d.Commit && c.Overlay == d.Overlay && c.Commit != unknownCommit && !strings.HasSuffix(c.Commit, dirty)
}

const (
	unknownCommit = "unknown"
	dirty         = "+dirty"
	modulePath    = "github.com/seaworthy-raft/seaworthy"
)

// overlay is set by the linker (-X) when bugbank plants a bug.
var overlay string

// Overlay returns the ID of the bug planted in this program, or "". For a build with your own overlay, set the
// environment variable SEAWORTHY_OVERLAY to name it.
func Overlay() string {
	if overlay != "" {
		return overlay
	}
	return os.Getenv("SEAWORTHY_OVERLAY")
}

// overlayName matches the names that are safe to use in a directory name.
var overlayName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]*$`)

// CheckEnvironment returns an error if an environment variable has an invalid value.
func CheckEnvironment() error {
	if name := Overlay(); name != "" && !overlayName.MatchString(name) {
		return fmt.Errorf("SEAWORTHY_OVERLAY=%q: the name of an overlay must start with a letter or digit, and may contain only letters, digits and ._-", name)
	}
	return nil
}

// ThisCode identifies the running program. If the go command has not recorded the commit
// (go run and go test do not), it is the commit of the repository in the current directory,
// if that is a repository of this module.
func ThisCode() Code {
	c := builtCode()
	if c.Commit == unknownCommit {
		c.Commit = cmp.Or(commitHere(), unknownCommit)
	}
	return c
}

// builtCode identifies the running program from its build information alone.
func builtCode() Code {
	c := Code{Commit: unknownCommit, Overlay: Overlay(), Go: runtime.Version(), Arch: runtime.GOARCH}
	if info, ok := debug.ReadBuildInfo(); ok {
		c.Commit = builtCommit(info)
	}
	return c
}

// builtCommit returns the value of Code.Commit for a binary with that build information.
func builtCommit(info *debug.BuildInfo) string {
	var revision, modified string
	for _, s := range info.Settings {
		switch s.Key {
		case "vcs.revision":
			revision = s.Value
		case "vcs.modified":
			modified = s.Value
		}
	}
	switch {
	case revision != "" && modified == "true":
		return revision + dirty
	case revision != "":
		return revision
	case info.Main.Path == modulePath && info.Main.Sum != "":
		// A module download has a version but no revision. The version of a dependency would not do, because it does
		// not identify the user's own workload.
		return info.Main.Version
	}
	return unknownCommit
}

// commitHere returns the commit of the current directory, or "" if that is not in a
// repository of this module.
func commitHere() string {
	git := func(args ...string) (string, bool) {
		out, err := exec.Command("git", args...).Output()
		return strings.TrimSpace(string(out)), err == nil
	}
	top, ok := git("rev-parse", "--show-toplevel")
	if !ok {
		return ""
	}
	mod, err := os.ReadFile(filepath.Join(top, "go.mod"))
	if err != nil || !bytes.HasPrefix(mod, []byte("module "+modulePath+"\n")) {
		return ""
	}
	commit, ok := git("rev-parse", "--verify", "--quiet", "HEAD")
	if !ok {
		return ""
	}
	if changes, ok := git("status", "--porcelain"); !ok || changes != "" {
		commit += dirty
	}
	return commit
}

// ReadRepro reads a repro.json, given its name or its directory. The file may have been edited, so ReadRepro validates
// it and returns an error if it cannot be run. It refuses a file of more than 96 MiB, which is more than any run takes.
func ReadRepro(name string) (*Repro, error) {
	if info, err := os.Stat(name); err == nil && info.IsDir() {
		name = filepath.Join(name, reproName)
	}
	text, err := textfile.ReadRun(name)
	if err != nil {
		return nil, err
	}
	var head struct {
		Version int `json:"version"`
	}
	if err := strictjson.Peek(text, &head); err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	if head.Version != reproVersion {
		return nil, fmt.Errorf("%s: version %d, but this program reads version %d; use the commit named in the file", name, head.Version, reproVersion)
	}
	r := &Repro{}
	if err := strictjson.Unmarshal(text, r); err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	if r.Tape == nil {
		return nil, fmt.Errorf("%s: %w", name, errNoTape)
	}
	if r.Scenario.Decisions != nil {
		return nil, fmt.Errorf("%s: its scenario has decisions, which would take the place of its tape", name)
	}
	if _, err := scenario.ParseFocus(r.Focus); err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	if err := r.Scenario.Check(); err != nil {
		return nil, fmt.Errorf("%s: scenario: %w", name, err)
	}
	return r, nil
}

var errNoTape = errors.New("it has no tape")

func (r *Repro) write(w io.Writer) error { return writeIndented(w, r) }

func writeIndented(w io.Writer, v any) error {
	text, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return err
	}
	_, err = w.Write(append(text, '\n'))
	return err
}

// Options returns the options that replay r.
//
// The first decisions on the tape drew the scenario. If they still draw the same scenario, the whole tape is replayed,
// and a divergence is detected wherever it begins. If the code now draws scenarios differently, the recorded scenario
// is used, and those decisions are removed from the tape.
func (r *Repro) Options() (*sim.Options, error) {
	o := &sim.Options{Seed: r.Seed, Focus: r.Focus, MaxNanos: r.MaxNanos, MaxDecisions: r.MaxDecisions}
	if r.ScenarioGiven {
		o.Scenario = &r.Scenario
		o.Source = choice.Replay(r.Tape)
		return o, nil
	}
	focus, err := scenario.ParseFocus(r.Focus)
	if err != nil {
		return nil, err
	}
	drawn := scenario.Draw(choice.Replay(r.Tape), focus)
	same, err := sameJSON(drawn, r.Scenario)
	if err != nil {
		return nil, err
	}
	tape := r.Tape
	if !same {
		o.Scenario, o.Focus = &r.Scenario, "" // it is already drawn
		o.MaxDecisions = shrink.DecisionsLeft(r.MaxDecisions, tape)
		tape = tape.Clone()
		tape.Delete(0, shrink.ScenarioDecisions(tape))
	}
	o.Source = choice.Replay(tape)
	return o, nil
}

func sameJSON(a, b any) (bool, error) {
	x, err := json.Marshal(a)
	if err != nil {
		return false, err
	}
	y, err := json.Marshal(b)
	return bytes.Equal(x, y), err
}
