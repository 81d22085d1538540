package sim

import (
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/choice"
)

// A branch repeats its seed's run up to the fork, differs afterwards, and replays from its tape alone.
func TestFork(t *testing.T) {
	run := func(o Options) *Result {
		o.Seed, o.Focus = 3, "rough"
		return Run(&o)
	}
	forks := []Fork{{Step: 300, Seed: 7}}
	if run(Options{Until: 300}).TraceHash != run(Options{Until: 300, Forks: forks}).TraceHash {
		t.Error("the branch differs before its fork")
	}
	branch := run(Options{Forks: forks, Source: choice.NewRecording(3)})
	if branch.TraceHash == run(Options{}).TraceHash {
		t.Error("the branch is the seed's own run")
	}
	if again := run(Options{Source: choice.Replay(branch.Tape)}); again.TraceHash != branch.TraceHash || again.Drift != nil {
		t.Errorf("the replay is another run; drift: %v", again.Drift)
	}
}
