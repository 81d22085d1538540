package simtest

import (
	"context"
	"fmt"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/campaign"
	"github.com/seaworthy-raft/seaworthy/campaign/shrink"
	"github.com/seaworthy-raft/seaworthy/internal/choice"
	"github.com/seaworthy-raft/seaworthy/sim"
)

// smallerRuns is the number of attempts to find a smaller run that fails in the same way.
const smallerRuns = 300

// smaller shrinks the failing run out, and returns the timeline of the result. If out has a directory, the shrunk run
// is written into it. run must reproduce out with a fresh recording source; smaller returns "" if it does not.
func smaller(t *testing.T, out *campaign.Outcome, run *sim.Options) string {
	ctx := t.Context()
	if end, ok := t.Deadline(); ok { // leave time to report the result before go test times out
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(end)/2)
		defer cancel()
	}
	failed := sim.Run(run)
	if shrink.Fingerprint(failed.Verdict.String(), failed.Failure) != out.Fingerprint() {
		return ""
	}
	o := shrink.Options{Run: *run, Runs: smallerRuns, Workers: runtime.GOMAXPROCS(0)}
	o.Run.MaxDecisions = shrink.DecisionsLeft(run.MaxDecisions, failed.Tape)
	small := shrink.Run(ctx, failed, o)
	told := campaign.OutcomeOf(small, "")
	told.Command = out.Command // simrun lacks this workload, so name the command of the original run
	campaign.Tell(told, o.Again(small))
	text := fmt.Sprintf("the same with %s, of %d:\n  %s\n", shrink.SizeText(small), failed.Tape.Faults(),
		strings.Join(told.Story, "\n  "))
	if ctx.Err() != nil {
		text += "  that took half of the time that the test had left; with a longer -timeout it may get smaller\n"
	}
	if out.Folder != "" {
		dir := filepath.Join(out.Folder, campaign.SmallName)
		campaign.WriteArtifacts(told, o.Again(small), dir)
		text += "  written to " + dir + "; a scenario.json there is this run alone, for simtest.ScenarioFile\n"
	}
	return text
}

// recording returns the options with which the run of a seed records its decisions.
func (c *Config) recording(seed uint64) *sim.Options {
	o := c.options()
	o.Seed, o.Source = seed, choice.NewRecording(seed)
	return o
}
