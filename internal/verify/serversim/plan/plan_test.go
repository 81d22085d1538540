package plan

import (
	"reflect"
	"slices"
	"testing"
)

func TestSeedsDrawValidPlansOfEveryKind(t *testing.T) {
	missing := slices.Concat(Faults, Procedures, GroupProcedures)
	for seed := range uint64(400) {
		p := Draw(seed)
		if err := p.Check(); err != nil || !reflect.DeepEqual(p, Draw(seed)) {
			t.Fatalf("seed %d is invalid (%v), or draws two plans", seed, err)
		}
		for _, s := range p.Steps {
			missing = slices.DeleteFunc(missing, func(k Kind) bool { return k == s.Kind })
		}
	}
	if len(missing) > 0 {
		t.Errorf("no plan has %v", missing)
	}
}

func TestEditedPlansAreChecked(t *testing.T) {
	for i, edit := range []func(*Plan){
		func(p *Plan) { p.Format++ },
		func(p *Plan) { p.Replicas = 6 },
		func(p *Plan) { p.Pause = 0 },
		func(p *Plan) { p.Groups = -1 },
		func(p *Plan) { p.Steps[0].Kind = Drain },
		func(p *Plan) { p.Steps[0].Kind = "flood" },
		func(p *Plan) { p.Steps[0].Variant = -1 },
		func(p *Plan) { p.Steps[0].Target = -2 },
	} {
		p := New(1)
		if edit(p); p.Check() == nil {
			t.Errorf("edit %d is accepted", i)
		}
	}
}
