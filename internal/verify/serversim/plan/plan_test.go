package plan

import (
	"reflect"
	"slices"
	"testing"
)

func TestSeedsDrawValidPlansOfEveryKind(t *testing.T) {
	missing := kinds(func(*Row) bool { return true })
	for seed := range uint64(1000) {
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
		func(p *Plan) { p.Steps[0].Variant = 1 },
		func(p *Plan) { p.Steps[0].Form = "sideways" },
		func(p *Plan) { p.Steps[0] = Step{Kind: Isolate, Form: "inbound outbound"} },
		func(p *Plan) { p.Steps[0].Target = -2 },
	} {
		p := New(1)
		if edit(p); p.Check() == nil {
			t.Errorf("edit %d is accepted", i)
		}
	}
}

func TestRowsAreComplete(t *testing.T) {
	for _, row := range Table {
		if RowOf(row.Kind) != row || row.About == "" || (row.GroupWeight == 0) == (row.NoGroups == "") {
			t.Errorf("%s needs its own name, a description, and either GroupWeight or NoGroups", row.Kind)
		}
		for i, c := range row.Forms {
			for _, name := range c.Names() {
				if row.choiceOf(name) != i {
					t.Errorf("%s has the form %s twice", row.Kind, name)
				}
			}
		}
	}
}

func TestEveryVariantBecomesAValidForm(t *testing.T) {
	for kind := range variants {
		for variant := range 30 {
			p := &Plan{Format: 2, Steps: Steps{{Kind: kind, Variant: variant}}}
			p.Migrate()
			if err := RowOf(kind).checkForm(p.Steps[0].Form); err != nil {
				t.Error(err)
			}
		}
	}
}

// simrun repeats a plan with groups through the flag --groups.
func TestGroupPlansDoNotDependOnTheFlag(t *testing.T) {
	for seed := range uint64(50) {
		if p := Draw(seed); p.Groups > 0 && !reflect.DeepEqual(p, NewGroups(seed)) {
			t.Errorf("seed %d has two plans with groups", seed)
		}
	}
}

func TestMutationsAreValidAndLeaveTheirParentAlone(t *testing.T) {
	for seed := range uint64(100) {
		parent := Draw(seed)
		p := parent
		for next := range uint64(20) {
			p = p.Mutate(next)
		}
		if err := p.Check(); err != nil || !reflect.DeepEqual(parent, Draw(seed)) {
			t.Fatalf("the mutation of seed %d is invalid (%v), or has changed its parent", seed, err)
		}
	}
}
