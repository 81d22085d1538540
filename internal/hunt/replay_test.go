package hunt

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/choice"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/linearizability"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim"
)

// theirs is a workload that simrun does not have: kv, and an invariant that it
// breaks.
type theirs struct{ limit uint64 }

type theirMachine struct{ *kv.Machine }

func (theirs) Machine() replica.StateMachine       { return theirMachine{kv.New(kv.DefaultLimits())} }
func (theirs) Model() linearizability.Model        { return linearizability.KV{} }
func (theirs) Caller(int, *sim.Choices) sim.Caller { return theirCaller{} }
func (w theirs) Invariants() []sim.Invariant {
	return []sim.Invariant{{Name: "Few Commands", Check: func(v *sim.View) error {
		for _, r := range v.Replicas {
			if uint64(r.Applied) > w.limit {
				return errors.New("too many")
			}
		}
		return nil
	}}}
}

type theirCaller struct{}

type theirHost struct{ replica.Host }

func (theirCaller) Next(dst []byte) sim.Operation {
	return sim.Operation{Bytes: kv.AppendCommand(dst, &kv.Command{Op: kv.OpPut, Key: []byte("k"), Value: []byte("v")})}
}

func (theirCaller) Done(reply []byte) bool { return reply != nil }

// TestReplayOfAForeignRun: simrun cannot repeat a run of a user's own state
// machine, and says which command can.
func TestReplayOfAForeignRun(t *testing.T) {
	const command = "go test -count=1 -run '^TestSeeds$/^seed=1$' example.com/theirs"
	workload := func() sim.Workload { return theirs{1} }
	host := func(_ core.ReplicaID, next replica.Host) replica.Host { return theirHost{next} }
	o := Options{Workload: workload, Host: host, Dir: t.TempDir(), Command: func(uint64) string { return command }}
	out := o.RunSeed(1)
	if out.Property() != "Few Commands" || out.Folder == "" {
		t.Fatalf("%+v", out)
	}
	s, err := ParseTarget(out.Folder)
	if err != nil {
		t.Fatal(err)
	}
	const what = "used the workload github.com/seaworthy-raft/seaworthy/internal/hunt.theirs and the host github.com/seaworthy-raft/seaworthy/internal/hunt.theirHost"
	if _, err := s.Run(); !errors.Is(err, ErrForeign) || !strings.Contains(err.Error(), what) || !strings.Contains(err.Error(), command) {
		t.Errorf("%v", err)
	}
	s.Workload = workload
	if _, err := s.Run(); !errors.Is(err, ErrForeign) {
		t.Errorf("without the host: %v", err)
	}
	s.Host = host
	again, err := s.Run()
	if err != nil || !again.Repeated() || again.ExitCode != 1 {
		t.Errorf("%+v, %v", again, err)
	}
}

// A replay produces the same report as the original run, byte for byte.
func TestExplainedAgain(t *testing.T) {
	workload := func() sim.Workload { return theirs{60} }
	o := Options{Workload: workload, Dir: t.TempDir(), Command: func(uint64) string { return "go test ./theirs" }}
	first := o.RunSeed(2)
	if first.Folder == "" || len(first.NotWritten) > 0 {
		t.Fatalf("%+v", first)
	}
	s, err := ParseTarget(first.Folder)
	if err != nil {
		t.Fatal(err)
	}
	s.Workload = workload
	out, err := s.Run()
	if err != nil {
		t.Fatal(err)
	}
	was, err := os.ReadFile(filepath.Join(s.Folder, ReportName))
	if err != nil {
		t.Fatal(err)
	}
	var page bytes.Buffer
	if err := s.Explain(&page, out); err != nil || !bytes.Equal(page.Bytes(), was) {
		t.Errorf("%v; the page has %d bytes, and had %d", err, page.Len(), len(was))
	}
	if !bytes.Contains(was, []byte("go test ./theirs")) || bytes.Contains(was, []byte("cmd/simrun")) {
		t.Error("the page does not name the command that repeats the run")
	}
}

// recorded is a run of a scenario that fails, as a folder has it.
func recorded(t *testing.T, limit uint64) (*Repro, func() sim.Workload) {
	t.Helper()
	scenario, workload := sim.Plain(), func() sim.Workload { return theirs{limit} }
	so := &sim.Options{Seed: 7, Scenario: &scenario, Workload: workload, Source: choice.NewRecording(7)}
	r := sim.Run(so)
	if r.Verdict != sim.Safety {
		t.Fatalf("%v: %+v", r.Verdict, r.Failure)
	}
	name := filepath.Join(t.TempDir(), reproName)
	f := folder{dir: filepath.Dir(name), create: createFile}
	if !f.write(reproName, reproOf(OutcomeOf(r, ""), so, r).write) {
		t.Fatal(f.failed)
	}
	p, err := ReadRepro(name)
	if err != nil {
		t.Fatal(err)
	}
	p.Commit = unknownCommit // so that other code may come to something else
	return p, workload
}

// A replay's exit code shows whether the recorded failure still occurs, or is ExitDrift if the replay cannot show that.
func TestReplayExitCodes(t *testing.T) {
	testsize.Slow(t)
	repro, workload := recorded(t, 20)
	fixed := func() sim.Workload { return theirs{1 << 40} }
	other := *repro
	other.Scenario.Replicas = 5
	for _, c := range []struct {
		name     string
		repro    *Repro
		workload func() sim.Workload
		code     int
	}{
		{"the same run", repro, workload, 1},
		{"followed to its end, and no failure there any more", repro, fixed, 0},
		{"another run, with the recorded failure", &other, workload, 1},
		{"another run, without a failure", &other, fixed, ExitDrift},
	} {
		s := &Single{Seed: c.repro.Seed, Repro: c.repro, Workload: c.workload}
		out, err := s.Run()
		if err != nil {
			t.Fatal(err)
		}
		if out.ExitCode != c.code || out.Line().ExitCode != c.code {
			t.Errorf("%s: exit code %d, want %d (%s, drift %v)", c.name, out.ExitCode, c.code, out.Verdict, out.Result.Drift)
		}
	}
	other.Property = "Some Other Property"
	out, err := (&Single{Repro: &other, Workload: workload}).Run()
	if err != nil || out.ExitCode != ExitDrift {
		t.Errorf("another run with another failure: exit code %d, %v; drift %v, repeated %v", out.ExitCode, err, out.Result.Drift, out.Repeated())
	}
}

// An unknown field or focus in repro.json is an error.
func TestReadReproIsStrict(t *testing.T) {
	repro, _ := recorded(t, 20)
	name := filepath.Join(t.TempDir(), reproName)
	repro.Focus = "O"
	f := folder{dir: filepath.Dir(name), create: createFile}
	if !f.write(reproName, repro.write) {
		t.Fatal(f.failed)
	}
	if _, err := ReadRepro(name); err == nil || !strings.Contains(err.Error(), `no feature "O"`) {
		t.Errorf("%v", err)
	}
}
