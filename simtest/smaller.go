package simtest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/campaign"
	"github.com/seaworthy-raft/seaworthy/campaign/shrink"
	"github.com/seaworthy-raft/seaworthy/internal/choice"
	"github.com/seaworthy-raft/seaworthy/sim"
)

// smallerRuns is the number of attempts to find a smaller run that fails in the same way.
const smallerRuns = 300

// A smallRun is a shrunk run.
type smallRun struct {
	again   *sim.Options // replays it once
	command string       // replays it in the user's shell; "" if it could not be written
}

// smaller shrinks the failing run out, writes the result to a directory, and returns it with its timeline. run must
// reproduce out with a fresh recording source; smaller returns nil if it does not.
func (s *suite) smaller(ctx context.Context, out *campaign.Outcome, run *sim.Options) (*smallRun, string) {
	defer s.shrinks()()
	failed := sim.Run(run)
	if shrink.Fingerprint(failed.Verdict.String(), failed.Failure) != out.Fingerprint() {
		return nil, ""
	}
	o := shrink.Options{Run: *run, Runs: smallerRuns, Workers: runtime.GOMAXPROCS(0)}
	o.Run.MaxDecisions = shrink.DecisionsLeft(run.MaxDecisions, failed.Tape)
	small := shrink.Run(ctx, failed, o)
	// In a run that does not recover, the operations are the probes that go unanswered.
	if run.Workload != nil && small.Verdict != sim.Liveness {
		small = fewerOperations(ctx, small, o)
	}
	told := campaign.OutcomeOf(small, "")
	campaign.Tell(told, o.Again(small))
	text := fmt.Sprintf("the same with %s, of %d, and %d of %d operations:\n  %s\n", shrink.SizeText(small),
		failed.Tape.Faults(), small.Operations, failed.Operations, strings.Join(told.Story, "\n  "))
	if ctx.Err() != nil {
		text += "  that took half of the time that the test had left; with a longer -timeout it may get smaller\n"
	}
	result := &smallRun{again: o.Again(small)}
	dir, err := smallDir(out.Folder)
	if err != nil {
		return result, text + "  not written: " + err.Error() + "\n"
	}
	if run.Workload != nil || run.Disk != nil || run.Host != nil { // otherwise simrun can replay it
		told.Command = s.replayCommand(dir)
	}
	campaign.WriteArtifacts(told, o.Again(small), dir)
	if told.Folder == "" {
		return result, text + "  not written: " + strings.Join(told.NotWritten, "; ") + "\n"
	}
	result.command = told.Repeat()
	return result, text + "repeat that run, which is written to " + dir + ":\n  " + result.command + "\n"
}

// smallDir returns the absolute name of the directory for a shrunk run: within that of the original run or, if there is
// none, in a new temporary directory.
func smallDir(original string) (dir string, err error) {
	if original == "" {
		if original, err = os.MkdirTemp("", "simtest-"); err != nil {
			return "", err
		}
	}
	return filepath.Abs(filepath.Join(original, campaign.SmallName))
}

// fewerOperations looks for a run that fails like best with fewer client operations. Package shrink cannot remove one,
// because its decisions only say what a client asks, not whether. So this tries other seeds with little traffic.
func fewerOperations(ctx context.Context, best *sim.Result, o shrink.Options) *sim.Result {
	const (
		stepsMax   = 4_000_000
		setUpSteps = 200 // what a run costs besides its steps
		few        = 4
		timeMax    = 20 * time.Second // matters only for a slow state machine
	)
	deadline := time.Now().Add(timeMax)
	first, random := best, rand.New(rand.NewPCG(1, 2))
	for steps := uint64(0); steps < stepsMax && best.Operations > few && ctx.Err() == nil &&
		time.Now().Before(deadline); {
		scenario := best.Scenario
		t := &scenario.Traffic
		t.OperationsMax = 1 + random.IntN(min(best.Operations-1, few<<random.IntN(6)))
		t.Clients = 1 + random.IntN(min(4, first.Scenario.Traffic.Clients+1))
		t.RatePerSecond = 1 << random.IntN(7)
		if needs := uint64(t.OperationsMax+1) * 1e9 / t.RatePerSecond; scenario.Faults == 0 || needs > scenario.FaultNanos {
			scenario.FaultNanos = needs + 1e9
		}
		if scenario.SnapshotBytes > 0 && random.IntN(2) == 0 {
			scenario.SnapshotBytes = 32 << random.IntN(5)
		}
		run := o.Run
		run.Focus, run.Scenario, run.Source = "", &scenario, choice.NewRecording(random.Uint64())
		r := sim.Run(&run)
		if steps += r.Steps + setUpSteps; shrink.Same(best, r) && r.Operations < best.Operations {
			best = r
		}
	}
	if best != first {
		if r := shrink.Run(ctx, best, o); r.Operations <= best.Operations {
			return r
		}
	}
	return best
}

// recording returns the options with which the run of a seed records its decisions.
func (c *Config) recording(seed uint64) *sim.Options {
	o := c.options()
	o.Seed, o.Source = seed, choice.NewRecording(seed)
	return o
}
