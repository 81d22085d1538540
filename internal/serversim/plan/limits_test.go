package plan

import "testing"

func TestSavedPlanLowersALimitWhosePackageHasMoved(t *testing.T) {
	const saved = "service/internal/worker.pauseMax" // as in the plans of v0.10.0
	p := Plan{Limits: map[string]int64{saved: 1}}
	if !p.Lowers(saved) {
		t.Errorf("the plan no longer lowers %s", saved)
	}

	dir, _ := Limit{Name: saved}.Constant()
	if dir != "internal/servicekit/worker" {
		t.Errorf("the constant is sought in %s", dir)
	}
}
