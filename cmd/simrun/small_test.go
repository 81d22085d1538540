package main

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/hunt"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
)

// hopeless is a scenario in which correct code fails: its links are too slow for any election.
const hopeless = `{"fault_nanos": 300000000, "links": {"bytes_per_second": 10, "queue_bytes": 100000}}`

// fails runs simrun, wants a failure of liveness, and returns what it has printed.
func fails(t *testing.T, args ...string) string {
	t.Helper()
	var said strings.Builder
	if code := run(args, &said, &said); code != 3 {
		t.Fatalf("%v: exit code %d\n%s", args, code, said.String())
	}
	return said.String()
}

func write(t *testing.T, name, text string) string {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	return name
}

// An earlier shrunk run is reused only if it is complete, derives from the same run, and had enough attempts.
func TestSmallRunStays(t *testing.T) {
	testsize.Slow(t)
	dir := t.TempDir()
	huntOnce := func(what, scenario, attempts string, stays bool) {
		t.Helper()
		said := fails(t, "hunt", "--seeds", "1", "--scenario", write(t, filepath.Join(dir, "s.json"), scenario), "--out", dir, "--shrink", attempts)
		if strings.Contains(said, "shrunk: as before") != stays {
			t.Errorf("%s: want that it stays: %t\n%s", what, stays, said)
		}
	}
	huntOnce("none is there", hopeless, "5", false)
	huntOnce("fewer attempts", hopeless, "4", true)
	huntOnce("more attempts", hopeless, "6", false)
	if err := os.Remove(filepath.Join(dir, "seed-1", hunt.SmallName, "origin.json")); err != nil {
		t.Fatal(err)
	}
	huntOnce("its writer was killed", hopeless, "6", false)
	huntOnce("another run of the seed", strings.Replace(hopeless, "3", "4", 1), "6", false)
}

func TestInterruptionKeepsTheSmallerRun(t *testing.T) {
	testsize.Slow(t)
	dir := t.TempDir()
	fails(t, "hunt", "--seeds", "1", "--scenario", write(t, filepath.Join(dir, "s.json"), hopeless), "--out", dir, "--shrink", "20")
	folder := filepath.Join(dir, "seed-1")
	small := filepath.Join(folder, hunt.SmallName)
	c := newCoreCommands(&program{stdout: io.Discard, stderr: io.Discard})
	before := c.failsAgain(t.Context(), small).outcome()
	ctx, interrupt := context.WithCancel(t.Context())
	interrupt()
	got := c.shrinkRun(ctx, c.failsAgain(t.Context(), folder), small, 100, 0)
	if after := c.failsAgain(t.Context(), small).outcome(); after.TraceHash != before.TraceHash || !got.line("run").Interrupted {
		t.Errorf("%d decisions were left, and now %d: %s", before.Result.Tape.Faults(), after.Result.Tape.Faults(), got.size)
	}
}

func TestScenarioByHandStays(t *testing.T) {
	dir := t.TempDir()
	name := write(t, filepath.Join(dir, "seed-1", "scenario.json"), hopeless)
	for range 2 { // the second time the folder is that of a run
		fails(t, "run", "--scenario", name, "--out", dir)
		if text, err := os.ReadFile(name); string(text) != hopeless {
			t.Fatalf("%.100s, %v", text, err)
		}
	}
}

// If a recorded run is edited so that it passes, the commands report that it does not fail.
func TestEditedRunThatPasses(t *testing.T) {
	dir := t.TempDir()
	fails(t, "run", "--scenario", write(t, filepath.Join(dir, "s.json"), hopeless), "--out", dir)
	name := filepath.Join(dir, "seed-1", "repro.json")
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	write(t, name, strings.Replace(string(text), `"bytes_per_second": 10,`, `"bytes_per_second": 10000000,`, 1))
	for _, command := range []string{"shrink", "fate", "report"} {
		var said strings.Builder
		if code := run([]string{command, filepath.Dir(name)}, &said, &said); code != hunt.ExitUsage || !strings.Contains(said.String(), "does not fail") {
			t.Errorf("%s: exit code %d\n%s", command, code, said.String())
		}
	}
}
