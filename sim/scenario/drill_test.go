package scenario

import (
	"slices"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/choice"
	"github.com/seaworthy-raft/seaworthy/sim/internal/plan"
)

func TestDrawnDrillsFitTheirScenarios(t *testing.T) {
	var drawn [plan.DrillCount]int
	for seed := range uint64(1000) {
		s := Draw(choice.New(seed), []Focus{0, focusRough}[seed%2])
		kind := plan.Drill(slices.Index(plan.DrillNames[:], s.Drill))
		drawn[kind]++
		if kind != plan.DrillNone && !s.allowsDrill(kind) {
			t.Fatalf("seed %d draws the drill %s for\n%v", seed, s.Drill, &s)
		}
	}
	for kind := range plan.DrillCount {
		if kind.InCalm() != (drawn[kind] == 0) {
			t.Errorf("the drill %q is drawn %d times", plan.DrillNames[kind], drawn[kind])
		}
	}
}
