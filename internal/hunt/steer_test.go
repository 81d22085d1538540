package hunt

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"reflect"
	"slices"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/check"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/sim"
	"github.com/seaworthy-raft/seaworthy/sim/scenario"
)

var rewriteSituations = flag.Bool("situations", false, "rewrite common.txt")

// situationsOf returns the situations that the rough run of a seed reaches.
func situationsOf(t *testing.T, seed uint64) (all []sim.Situation) {
	r := sim.Run(&sim.Options{Seed: seed, Focus: "rough",
		Reached: func(s sim.Situation, _ uint64) { all = append(all, s) }})
	if r.Failure != nil {
		t.Errorf("seed %d: %+v", seed, *r.Failure)
	}
	return all
}

// If common.txt no longer fits the simulator, every run gets branches, and a hunt sees few scenarios.
func TestFewRunsAreRare(t *testing.T) {
	if *rewriteSituations {
		writeCommonSituations(t)
	}
	seeds, rare := testsize.Scale[uint64](4, 20, 200), uint64(0)
	for seed := range seeds {
		if slices.ContainsFunc(situationsOf(t, seed), func(s sim.Situation) bool { return !common[s] }) {
			rare++
		}
	}
	if rare > seeds/2 || (rare == 0 && testsize.Full()) {
		t.Errorf("%d of %d runs reach a rare situation, want about a fifth; run this test with -situations", rare, seeds)
	}
}

func writeCommonSituations(t *testing.T) {
	const base, seeds, commonFrom = 1 << 40, 1500, 4
	runs := map[sim.Situation]int{}
	for seed := range uint64(seeds) {
		for _, s := range situationsOf(t, base+seed) {
			runs[s]++
		}
	}
	var text []byte
	for _, s := range slices.Sorted(maps.Keys(runs)) {
		switch {
		case runs[s] < commonFrom:
		case s < sim.Situation(check.MarkCount):
			text = fmt.Appendln(text, check.Mark(s))
		default:
			text = fmt.Appendf(text, "%#x\n", s)
		}
	}
	if err := os.WriteFile("common.txt", text, 0o644); err != nil {
		t.Fatal(err)
	}
	common = parseSituations(string(text))
}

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

// branching is a toy in which every third seed reaches a rare situation, and each of its branches another. The
// branches of branches of the seed bad fail.
func branching(bad uint64) func(*sim.Options) *sim.Result {
	return func(o *sim.Options) *sim.Result {
		r := toy(allPass)(o)
		if o.Seed == bad && len(o.Forks) == 2 {
			r = toy(failing(bad))(o)
		}
		r.Scenario.Reflexes = []scenario.Reflex{{On: "leader", Do: "crash"}}
		for _, f := range o.Forks {
			r.TraceHash ^= f.Seed
		}
		if o.Reached != nil && o.Seed%3 == 0 {
			o.Reached(1<<31|sim.Situation(r.TraceHash), 1000*uint64(1+len(o.Forks)))
		}
		return r
	}
}

// Branches are bounded, and give the same result with any number of workers and shards.
func TestBranchesOfShardsMakeTheWhole(t *testing.T) {
	o := Options{Base: 1, Seeds: 30, Jobs: 1, Dir: t.TempDir(), simulate: branching(30)}
	whole := mustRun(t, o)
	if want := uint64(9*branchesMax + branchesEach + 1); whole.Branches != want || whole.Failures != 1 ||
		whole.Steps != 10*(30+want) {
		t.Errorf("%d branches, %d failures and %d steps, want %d branches and one failure",
			whole.Branches, whole.Failures, whole.Steps, want)
	}
	o.Dir, o.Jobs = t.TempDir(), 3
	for i := range uint64(4) {
		o.Shard = Shard{i + 1, 4}
		mustRun(t, o)
	}
	if got, want := result(mustMerge(t, o.Dir)), result(whole); !reflect.DeepEqual(got, want) {
		t.Errorf("shards:\n%+v\nwant\n%+v", got, want)
	}
}

// The directory of a failing branch replays that branch, and not the seed's own run.
func TestFailingBranchReplays(t *testing.T) {
	o := Options{Focus: "rough", Dir: t.TempDir(), simulate: func(o *sim.Options) *sim.Result {
		if o.Reached != nil {
			defer o.Reached(1<<31, 200)
		}
		r := sim.Run(o)
		if len(o.Forks) > 0 {
			r.Verdict, r.Failure = sim.Safety, &sim.Failure{Property: "Election Safety", Replica: -1}
		}
		return r
	}}
	out := o.RunSeed(1)
	if own := sim.Run(o.simOptions(1)); out.Verdict != "safety" || len(out.Forks) != 1 || own.TraceHash == out.TraceHash {
		t.Fatalf("verdict %s, forks %v, hash %x; the seed's own run has %x",
			out.Verdict, out.Forks, out.TraceHash, own.TraceHash)
	}
	s, err := ParseTarget(out.Folder)
	if err != nil {
		t.Fatal(err)
	}
	if again, err := s.Run(); err != nil || !again.Repeated() || !slices.Equal(s.Repro.Forks, out.Forks) {
		t.Errorf("the replay is another run: %v; forks %v", err, s.Repro.Forks)
	}
}
