package bugbank

import "testing"

// Each measure has its own order, and an unsuccessful hunt ranks last however soon it gave up.
func TestMedians(t *testing.T) {
	hunts := []*Detection{{Seeds: 1, Deliveries: 1, CPUSeconds: 1}}
	for n := range uint64(9) {
		hunts = append(hunts, &Detection{Found: true, Seeds: 1 + n, Deliveries: 90 - 10*n, CPUSeconds: 0.5})
	}
	if seeds, deliveries := inSeeds.median(hunts), inDeliveries.median(hunts); seeds != "6" || deliveries != "60" {
		t.Errorf("the medians are %s seeds and %s deliveries, want 6 and 60", seeds, deliveries)
	}
}
