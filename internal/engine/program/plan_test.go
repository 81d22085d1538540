package program

import (
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/engine"
)

var test = Test{Package: "example.com/cluster", Name: "TestCluster"}

func TestSeedsDrawValidPlansOfEveryKind(t *testing.T) {
	test := test
	test.Model = Model{With: Optional, TimeScale: TimeScaleMax}
	kinds, aims := slices.Concat(Faults, Optional), slices.Clone(moments)
	for seed := range uint64(100) {
		p := test.Draw(seed)
		if err := p.Check(); err != nil || !reflect.DeepEqual(p, test.Draw(seed)) {
			t.Fatalf("seed %d is invalid (%v), or draws two plans", seed, err)
		}
		for _, s := range p.Steps {
			kinds = slices.DeleteFunc(kinds, func(k engine.Kind) bool { return k == s.Kind })
			aims = slices.DeleteFunc(aims, func(m engine.Moment) bool { return m == s.On })
		}
	}
	if len(kinds)+len(aims) > 0 {
		t.Errorf("no plan has %v or %v", kinds, aims)
	}
}

func TestPlansHaveOnlyTheFaultsOfTheModel(t *testing.T) {
	test := test
	test.Model = Model{With: []engine.Kind{PowerLoss}, Without: []engine.Kind{Kill}}
	for seed := range uint64(100) {
		p := test.Draw(seed)
		for _, s := range p.Steps {
			if s.Kind == Kill || s.Kind == DiskError || s.Kind == Clock || s.For > LongestDefault || p.Skew != 0 {
				t.Fatalf("seed %d has %s, and the skew %v", seed, p.Describe(s), p.Skew)
			}
		}
	}
	if got, want := test.Model.Off(), `these faults were off: kill, disk-error, clock; see w.With("disk-error", "clock")`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestStepsAreDescribedByName(t *testing.T) {
	p := &Plan{Machines: []string{"a", "b", "c"}}
	for want, s := range map[string]engine.Step{
		"partition of c (together with half of the others) for 1s":   {Kind: Partition, Target: 53, Variant: 5},
		"power-loss of all machines for 1s, at the moment synced #2": {Kind: PowerLoss, Variant: 1, On: Synced, Count: 2},
		"clock of the busiest machine (jumps by -4s) for 1s":         {Kind: Clock, Target: engine.Active, Variant: 5},
	} {
		s.For = time.Second
		if got := p.Describe(s); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestEditedPlansAreChecked(t *testing.T) {
	for i, edit := range []func(*Plan){
		func(p *Plan) { p.Format++ },
		func(p *Plan) { p.Name = "" },
		func(p *Plan) { p.Latency = -1 },
		func(p *Plan) { p.LossPercent = 101 },
		func(p *Plan) { p.Skew = -1 },
		func(p *Plan) { p.Steps[0].At = time.Minute },
		func(p *Plan) { p.Steps[0].Kind = "flood" },
		func(p *Plan) { p.Steps[0].On = "dawn" },
		func(p *Plan) { p.Steps[0].Variant = -1 },
		func(p *Plan) { p.Steps[0].Target = -2 },
	} {
		p := test.Draw(1)
		edit(p)
		if p.Check() == nil {
			t.Errorf("edit %d is accepted", i)
		}
	}
}

func TestGoldenPlan1(t *testing.T) {
	saved, err := Load("testdata/plan-1.json")
	if err != nil {
		t.Fatal(err)
	}
	want := Plan{Format: 1, Test: test, Seed: 42, Duration: 10 * time.Second, Latency: time.Millisecond, SyncTime: 2 * time.Millisecond,
		Steps: []engine.Step{{At: time.Second, Kind: Kill, Target: engine.Active, For: time.Second / 2, Variant: 1, On: Synced, Count: 3}}}
	if !reflect.DeepEqual(saved.Plan, want) || saved.Property != "Agreement" || saved.Hash != "0123456789abcdef" {
		t.Errorf("%+v", saved)
	}
}
