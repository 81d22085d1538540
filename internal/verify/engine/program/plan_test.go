package program

import (
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/verify/engine"
)

var test = Test{Package: "example.com/cluster", Name: "TestCluster"}

func TestSeedsDrawValidPlansOfEveryKind(t *testing.T) {
	kinds, aims := slices.Clone(Faults), slices.Clone(moments)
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

func TestEditedPlansAreChecked(t *testing.T) {
	for i, edit := range []func(*Plan){
		func(p *Plan) { p.Format++ },
		func(p *Plan) { p.Name = "" },
		func(p *Plan) { p.Latency = -1 },
		func(p *Plan) { p.Steps[0].At = time.Minute },
		func(p *Plan) { p.Steps[0].Kind = "flood" },
		func(p *Plan) { p.Steps[0].On = "dawn" },
		func(p *Plan) { p.Steps[0].Variant = -1 },
		func(p *Plan) { p.Steps[0].Target = -2 },
	} {
		p := test.Draw(1)
		if edit(p); p.Check() == nil {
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
