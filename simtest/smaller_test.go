package simtest

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/choice"
	"github.com/seaworthy-raft/seaworthy/internal/hunt"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/faulty"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/sim"
)

// A failure of a user's state machine is reported again in shrunk form.
func TestFailureIsMadeSmaller(t *testing.T) {
	if !testsize.Full() {
		t.Skip("it shrinks a long run; TestFailureOfAFuzzerIsMadeSmaller shrinks a short one")
	}
	c := Config{Workload: faulty.Counter}
	o := hunt.Options{Workload: c.Workload, Dir: t.TempDir()}
	for seed := uint64(1); seed < 100; seed++ {
		out := o.RunSeed(seed)
		if !out.Failed() {
			continue
		}
		_, text := (&suite{config: &c}).smaller(t.Context(), out, c.recording(seed))
		if !strings.HasPrefix(text, out.Verdict+": "+out.Property()) {
			t.Error(text)
		}
		small, err := hunt.ReadRepro(filepath.Join(out.Folder, "small"))
		if err != nil || small.Property != out.Property() || small.Steps > out.Steps {
			t.Fatalf("%+v, %v", small, err)
		}
		directed, err := os.ReadFile(filepath.Join(out.Folder, "small", "scenario.json"))
		if err != nil {
			t.Fatal(err)
		}
		o.Scenario, err = sim.ParseScenario(directed)
		if err != nil {
			t.Fatal(err)
		}
		if again := o.RunSeed(1000); again.Property() != small.Property || again.Steps != small.Steps {
			t.Errorf("its scenario violates %q after %d steps, not after %d", again.Property(), again.Steps, small.Steps)
		}
		return
	}
	t.Fatal("no seed fails")
}

// A shrunk fuzzer run has fewer decisions, and its directory records the limits that are needed to replay it.
func TestFailureOfAFuzzerIsMadeSmaller(t *testing.T) {
	testsize.Slow(t)
	c := Config{Workload: faulty.Counter}
	for seed := range uint64(1000) {
		failed := sim.Run(c.fuzzOptions(choice.NewRecording(seed)))
		if failed.Failure == nil {
			continue
		}
		out := hunt.OutcomeOf(failed, "")
		out.Folder = t.TempDir()
		_, text := (&suite{config: &c}).smaller(t.Context(), out, c.fuzzOptions(choice.Replay(failed.Tape)))
		small, err := hunt.ReadRepro(filepath.Join(out.Folder, hunt.SmallName))
		if err != nil {
			t.Fatal(err)
		}
		if small.Property != out.Property() || small.Tape.Faults() > 25 || small.MaxNanos != fuzzNanosMax || small.MaxDecisions >= fuzzDecisionsMax {
			t.Errorf("%s within %d ns and %d decisions: %s", small.Property, small.MaxNanos, small.MaxDecisions, text)
		}
		return
	}
	t.Fatal("no run fails")
}
