package main

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/hunt"
	"github.com/seaworthy-raft/seaworthy/sim"
)

// simrun cannot shrink a run with a user's state machine, and prints the command that repeats it.
func TestShrinkOfAForeignRun(t *testing.T) {
	const command = "go test -run '^TestSeeds$/^seed=1$' example.com/theirs"
	o := hunt.Options{Dir: t.TempDir(), Command: func(uint64) string { return command }, Workload: func() sim.Workload { panic("theirs") }}
	out := o.RunSeed(1)
	var said strings.Builder
	if code := run([]string{"shrink", out.Folder}, io.Discard, &said); code != hunt.ExitUsage ||
		!strings.Contains(said.String(), "only for runs of the store") || !strings.Contains(said.String(), command) {
		t.Errorf("exit code %d\n%s", code, said.String())
	}
}

// The scenario of such a run would pass on the store, so simrun prints that command too.
func TestScenarioOfAForeignRun(t *testing.T) {
	const command = "SEAWORTHY_REPLAY=small go test example.com/theirs"
	o := hunt.Options{Dir: t.TempDir(), Command: func(uint64) string { return command },
		Workload: func() sim.Workload { panic("theirs") }}
	name := filepath.Join(o.RunSeed(1).Folder, "scenario.json")
	if err := os.WriteFile(name, []byte(`{"decisions": []}`), 0o644); err != nil {
		t.Fatal(err)
	}
	var said strings.Builder
	code := run([]string{"run", "--scenario", name}, io.Discard, &said)
	if code != hunt.ExitUsage || !strings.Contains(said.String(), command) {
		t.Errorf("exit code %d\n%s", code, said.String())
	}
}

func TestScriptOfAStateMachine(t *testing.T) {
	dir := t.TempDir()
	name := filepath.Join(dir, "script.json")
	err := os.WriteFile(name, []byte(`{"seaworthy_script": 1, "test": "TestLamp/dim", "steps": []}`), 0o644)
	if err != nil {
		t.Fatal(err)
	}

	command := "SEAWORTHY_REPLAY=" + hunt.ShellQuote(name) + " go test -count=1 -run '^TestLamp$/^dim$'\n"
	for _, args := range [][]string{{"replay", name}, {"replay", dir}, {"shrink", name}, {"report", name}} {
		var said strings.Builder
		code := run(args, io.Discard, &said)
		if code != hunt.ExitUsage || !strings.Contains(said.String(), command) {
			t.Errorf("%v: exit code %d\n%s", args, code, said.String())
		}
	}
}
