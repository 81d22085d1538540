package simtest

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/choice"
	"github.com/seaworthy-raft/seaworthy/internal/hunt"
	"github.com/seaworthy-raft/seaworthy/internal/hunt/fate"
	"github.com/seaworthy-raft/seaworthy/sim"
	"github.com/seaworthy-raft/seaworthy/simtest/internal/watchdog"
)

// These variables give a test the commands of simrun, which does not contain the user's code.
const (
	envReplay = "SEAWORTHY_REPLAY"
	envTrace  = "SEAWORTHY_TRACE"
	envFate   = "SEAWORTHY_FATE"
)

func isSet(variable string) bool { return os.Getenv(variable) != "" && os.Getenv(variable) != "0" }

// replayCommand returns the command that replays the run or the script at that path.
func (s *suite) replayCommand(path string) string {
	return envReplay + "=" + hunt.ShellQuote(path) + " " + testCommand(s.pkg, s.test)
}

// seedCommand returns the command that runs one seed.
func (s *suite) seedCommand(seed uint64) string {
	return testCommand(s.pkg, fmt.Sprintf("%s/seed=%d", s.test, seed))
}

// inspected returns the one run that the environment asks for, or nil if the test should run its seeds. scenario is
// that of the first seed.
func (s *suite) inspected(t *testing.T, scenario *sim.Scenario) *hunt.Single {
	t.Helper()
	c := s.config
	single := &hunt.Single{Workload: c.Workload, Disk: c.Disk, Host: c.Host}
	switch name := os.Getenv(envReplay); {
	case name != "":
		if _, err := os.Stat(name); err != nil {
			t.Fatalf("%s: %v; a relative path starts at the directory of the package", envReplay, err)
		}
		if isScript(scriptAt(name)) {
			t.Skipf("%s names a script of another test", envReplay)
		}
		target, err := hunt.ParseTarget(name)
		if err != nil {
			t.Fatalf("%s: %v", envReplay, err)
		}
		r := target.Repro
		// The command of a seed or of a fuzzer's input names a subtest.
		own, _, _ := strings.Cut(testCommand(s.pkg, s.test), "' ")
		if (r.Repeat != "" && !strings.Contains(r.Repeat, own)) || (r.Workload != "") != (c.Workload != nil) {
			t.Skipf("%s names a run of another test: %s", envReplay, r.Repeat)
		}
		single.Seed, single.Focus, single.Repro, single.Folder = r.Seed, r.Focus, r, target.Folder
		single.Command = s.replayCommand(name)
	case !isSet(envTrace) && !isSet(envFate):
		return nil
	case s.seeds.n > 1 || len(s.named) > 1:
		t.Fatalf("%s and %s need a single run: set %s, or name a seed, as in -run '%s/seed=1'",
			envTrace, envFate, envReplay, s.test)
	default:
		single.Seed, single.Scenario = s.seeds.first, scenario
		single.Command = s.seedCommand(single.Seed)
		if scenario == nil {
			single.Focus = c.Focus
		}
	}
	return single
}

// inspectWorkload inspects a run of Seeds, and explains its failure.
func (s *suite) inspectWorkload(t *testing.T, single *hunt.Single) {
	t.Helper()
	var in inspection
	ctx := t.Context()
	s.watch(t, "the replayed run", func(dog *watchdog.Dog) {
		// A Single has no OnCall, so a call that never returns has to be met here first.
		if o, err := optionsOf(single); err == nil {
			o.OnCall = announceTo(dog)
			sim.Run(o)
		}
		if in = inspect(ctx, dog, single); in.out != nil && in.out.Failed() {
			if o, err := optionsOf(single); err == nil {
				in.cause = diagnose(dog, in.out.Outcome, o)
			}
		}
	})
	in.report(t)
}

// optionsOf returns the options that repeat a run once.
func optionsOf(single *hunt.Single) (o *sim.Options, err error) {
	o = &sim.Options{Seed: single.Seed, Focus: single.Focus, Scenario: single.Scenario, Source: choice.New(single.Seed)}
	if single.Repro != nil {
		if o, err = single.Repro.Options(); err != nil {
			return nil, err
		}
	}
	o.Workload, o.Disk, o.Host = single.Workload, single.Disk, single.Host
	return o, nil
}

// An inspection is the result of inspect.
type inspection struct {
	out      *hunt.SingleOutcome
	err      error
	cause    string // the failure in the user's terms, if it is known
	analysis string
	unfixed  bool // the run passes, but runs near it fail
}

// inspect executes one run, with its trace and its analysis if the environment asks for them.
func inspect(ctx context.Context, dog *watchdog.Dog, single *hunt.Single) (in inspection) {
	viewer := hunt.NewViewer(os.Stdout, hunt.ViewOptions{Events: true})
	if isSet(envTrace) {
		single.Begin = viewer.Begin
		single.Trace = func(e *sim.TraceEvent) {
			dog.Rest() // A pager may block the output for any time.
			viewer.Event(e)
		}
	}
	in.out, in.err = single.Run()
	if err := viewer.End(); in.err == nil {
		in.err = err
	}
	if in.err != nil || !isSet(envFate) {
		return in
	}
	dog.Leave()
	o := fate.Options{Run: hunt.RunOf(single, in.out)}
	o.Run.OnCall = announceTo(dog)
	if kept := hunt.KeptFate(single); in.out.Result.Failure != nil {
		if found := fate.Find(ctx, in.out.Result, o); found != nil {
			line := hunt.FateOf(in.out.Result, found)
			in.analysis = line.Text()
			if in.out.Repeated() {
				line.TraceHash = single.Repro.TraceHash
				in.err = line.Write(single.Folder)
			}
		}
	} else if kept == nil || in.out.Loose {
		in.analysis = "The run does not fail, so there is nothing to analyze.\n"
	} else if fix := fate.TryFix(ctx, single.Repro.Tape, kept.Places, o); fix != nil {
		in.analysis, in.unfixed = hunt.FixText(fix), fix.Now > 0
	}
	return in
}

func (in *inspection) report(t *testing.T) {
	t.Helper()
	if in.out == nil {
		t.Fatal(in.err)
	}
	var b strings.Builder
	if in.cause != "" {
		b.WriteString(in.cause + "\n")
		in.out.Story = nil
	}
	_ = in.out.WriteText(&b, hunt.Style{}) // a Builder never fails
	b.WriteString(in.analysis)
	if in.err != nil {
		b.WriteString(in.err.Error())
	}
	t.Log(b.String())
	if in.out.Failure != nil || in.unfixed || in.err != nil {
		t.Fail()
	} else if in.out.ExitCode == hunt.ExitDrift {
		t.Skip("the run passes, but it has left the recorded decisions, so that proves nothing")
	}
}
