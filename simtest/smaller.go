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

// smallerRuns is how many attempts are made to find a smaller run that fails in the same way.
const smallerRuns = 300

// smaller tells the story of a smaller run that fails as out did, and leaves its folder in that of out, if there is one. run repeats out, with a
// fresh source that records. It returns "" if that does not fail again.
func smaller(t *testing.T, out *campaign.Outcome, run *sim.Options) string {
	ctx := t.Context()
	if end, ok := t.Deadline(); ok { // what was found must be told before the test is ended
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
	told.Command = out.Command // simrun does not have this workload: it repeats the run that this came from
	campaign.Tell(told, o.Again(small))
	text := fmt.Sprintf("the same with %s, of %d:\n  %s\n", shrink.SizeText(small), failed.Tape.Faults(), strings.Join(told.Story, "\n  "))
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
