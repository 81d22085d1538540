package hunt

import (
	"reflect"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/sim"
)

// A plain hunt mixes rough and ordinary scenarios, in every shard. A focus or a user's code turns that off.
func TestMixOfScenarios(t *testing.T) {
	for _, tt := range []struct {
		o     Options
		rough string // the focus of the rough seeds, or "" if there are none
	}{
		{Options{}, "rough"},
		{Options{Focus: "-clock"}, "rough,-clock"},
		{Options{Focus: "-rough"}, ""},
		{Options{Focus: "power"}, ""},
		{Options{Workload: func() sim.Workload { return theirs{} }}, ""},
	} {
		for shard := range uint64(ordinaryOneIn) {
			seen := map[string]int{}
			for n := range uint64(100) {
				seen[tt.o.focusOf(n*ordinaryOneIn+shard)]++
			}
			ordinary := seen[tt.o.Focus]
			if (tt.rough == "" && ordinary != 100) || (tt.rough != "" && (ordinary < 5 || seen[tt.rough] != 100-ordinary)) {
				t.Errorf("focus %q, shard %d: %v", tt.o.Focus, shard, seen)
			}
		}
	}
}

// Only a hunt without a focus or a user's code adds tiny runs.
func TestWhichHuntsAddTinyRuns(t *testing.T) {
	plain := sim.Plain()
	for i, tt := range []struct {
		o    Options
		each uint64
	}{
		{Options{}, 2},
		{Options{Focus: "-clock"}, 0},
		{Options{Focus: "tiny"}, 0},
		{Options{Scenario: &plain}, 0},
		{Options{Workload: func() sim.Workload { return theirs{} }}, 0},
	} {
		tt.o.Seeds, tt.o.tinyRuns, tt.o.simulate = 3, 2, toy(allPass)
		if s := mustRun(t, tt.o); s.TinyRuns != 3*tt.each {
			t.Errorf("hunt %d has %d tiny runs, want %d for each of 3 seeds", i, s.TinyRuns, tt.each)
		}
	}
}

// Tiny runs give the same result with any number of workers and shards.
func TestTinyRunsOfShardsMakeTheWhole(t *testing.T) {
	onlyTiny := func(o *sim.Options) *sim.Result {
		if o.Focus == "tiny" {
			return sim.Run(o)
		}
		return toy(allPass)(o)
	}
	o := Options{Base: 1, Seeds: 4, Jobs: 1, Dir: t.TempDir(), tinyRuns: 3, simulate: onlyTiny}
	whole := mustRun(t, o)
	if whole.TinyRuns != 12 || whole.Steps < 100*whole.TinyRuns {
		t.Errorf("%d steps in all, of %d tiny runs", whole.Steps, whole.TinyRuns)
	}

	o.Dir, o.Jobs = t.TempDir(), 3
	for i := range uint64(2) {
		o.Shard = Shard{i + 1, 2}
		mustRun(t, o)
	}
	if got, want := result(mustMerge(t, o.Dir)), result(whole); !reflect.DeepEqual(got, want) {
		t.Errorf("shards:\n%+v\nwant\n%+v", got, want)
	}
}

// The directory of a seed whose tiny run has failed replays that run, and not the seed's own.
func TestFailingTinyRunReplays(t *testing.T) {
	o := Options{Dir: t.TempDir(), tinyRuns: 1, simulate: func(o *sim.Options) *sim.Result {
		r := sim.Run(o)
		if r.Scenario.Tiny {
			r.Verdict, r.Failure = sim.Safety, &sim.Failure{Property: "Election Safety", Replica: -1}
		}
		return r
	}}
	out := o.RunSeed(1)
	if out.Verdict != "safety" || out.Seed != 1 || len(out.NotWritten) > 0 {
		t.Fatalf("seed %d has the verdict %s; not written: %v", out.Seed, out.Verdict, out.NotWritten)
	}

	s, err := ParseTarget(out.Folder)
	if err != nil {
		t.Fatal(err)
	}
	again, err := s.Run()
	if err != nil || !again.Repeated() || !again.Result.Scenario.Tiny {
		t.Errorf("the replay is another run: %v", err)
	}

	// Without a directory, only the seed's search finds that run again.
	out.Folder = ""
	if command := out.Repeat(); !strings.HasSuffix(command, "run --seed 1") {
		t.Errorf("the command to repeat it is %q", command)
	}
}
