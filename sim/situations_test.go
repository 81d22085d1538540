package sim

import (
	"slices"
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

// Marks and abstract states are each reported once, and listening does not change the run.
func TestSituationsAreReportedOnce(t *testing.T) {
	var all []Situation
	r := Run(&Options{Seed: 3, Focus: "rough", Reached: func(s Situation, _ uint64) { all = append(all, s) }})
	slices.Sort(all)
	marks, _ := slices.BinarySearch(all, Situation(len(r.Marks)))
	if marks == 0 || marks == len(all) || len(slices.Compact(slices.Clone(all))) != len(all) {
		t.Errorf("situations: %x", all)
	}
	if Run(&Options{Seed: 3, Focus: "rough"}).TraceHash != r.TraceHash {
		t.Error("listening changes the run")
	}
}
