package bugbank

import (
	"strings"
	"testing"
)

// The table of layers has the medians of each layer's bugs, and ranks a bug that was not found as the hardest.
func TestLayers(t *testing.T) {
	var table Table
	add := func(layer string, hunt Detection) { table.Add(&Bug{ID: hunt.Bug, Layer: layer}, []*Detection{&hunt}) }
	add("election", Detection{Bug: "B1", Found: true, Seeds: 19, CPUSeconds: 0.4})
	add("election", Detection{Bug: "B2", Found: true, Seeds: 1, CPUSeconds: 0.9})
	add("election", Detection{Bug: "B3", Found: true, Seeds: 6, CPUSeconds: 0.1})
	add("lease", Detection{Bug: "B4", Seeds: 2, CPUSeconds: 10.2})
	add("lease", Detection{Bug: "B5", Found: true, Seeds: 55, CPUSeconds: 5.3})
	add("lease", Detection{Bug: "B6", Found: true, Seeds: 13, CPUSeconds: 1})
	const want = "| election | 3 | 3 | 6 | 0.4 | B1: 19, 0.4 |\n| lease | 3 | 2 | 55 | 5.3 | B4: >2, >10.2 |\n"
	if got := layerTable(table.took()); !strings.HasSuffix(got, want) {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

// Each measure has its own order, and an unsuccessful hunt ranks last however soon it gave up.
func TestPercentiles(t *testing.T) {
	hunts := []*Detection{{Seeds: 1, Deliveries: 1, CPUSeconds: 1}}
	for n := range uint64(9) {
		hunts = append(hunts, &Detection{Found: true, Seeds: 1 + n, Deliveries: 90 - 10*n, CPUSeconds: 0.5})
	}
	if got, want := cells(hunts), "9/10 | 6, >1 | 60, >1 | 0.5, >1.0"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// One hunt has no percentiles.
func TestSingleHunt(t *testing.T) {
	hunts := []*Detection{{Found: true, Seeds: 3, Deliveries: 40, CPUSeconds: 0.5}}
	if got, want := cells(hunts), "1/1 | 3 | 40 | 0.5"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestShrunkColumn(t *testing.T) {
	var table Table
	for _, id := range []string{"B1", "B2"} {
		table.Add(&Bug{ID: id}, []*Detection{{Bug: id, Found: true}})
	}
	if err := table.ReadSmall(strings.NewReader(`{"row":"B2","decisions":3,"steps":77} {"row":"B3"}`)); err != nil {
		t.Fatal(err)
	}
	var page strings.Builder
	if err := table.WriteMarkdown(&page); err != nil || !strings.Contains(page.String(), "| - |\n| B2 |") || !strings.HasSuffix(page.String(), "| 3, 77 |\n") {
		t.Errorf("error %v, page:\n%s", err, &page)
	}
	if table.ReadSmall(strings.NewReader(`{"row":"B1","base":1}`)) == nil {
		t.Error("the result of a hunt is taken for a shrunk run")
	}
}
