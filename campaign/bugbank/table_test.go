package bugbank

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

// readTook parses the median hunts from a page that WriteMarkdown wrote.
func readTook(t *testing.T, page string) []took {
	t.Helper()
	var all []took
	layer := ""
	median := func(cell string) string { return strings.Split(cell, ", ")[0] }
	for _, line := range strings.Split(page, "\n") {
		if title, ok := strings.CutPrefix(line, "## "); ok {
			layer = title
		}
		cells := strings.Split(strings.Trim(line, "| "), " | ")
		if len(cells) < 7 || cells[0] == "bug" || layer == controls {
			continue
		}
		r := took{layer: layer, row: cells[0]}
		found, bases, _ := strings.Cut(cells[2], "/")
		r.always = found == bases
		seeds, more := strings.CutPrefix(median(cells[3]), ">")
		r.found = !more
		var err1, err2 error
		r.seeds, err1 = strconv.ParseUint(seeds, 10, 64)
		r.cpuSeconds, err2 = strconv.ParseFloat(strings.TrimPrefix(median(cells[5]), ">"), 64)
		if err1 != nil || err2 != nil {
			t.Fatalf("%q: %v, %v", line, err1, err2)
		}
		all = append(all, r)
	}
	return all
}

// The layer table in docs/results/bugs.md summarizes the rows on that page.
func TestLayersAgreeWithRows(t *testing.T) {
	root := filepath.Join("..", "..")
	page, err := os.ReadFile(filepath.Join(root, "docs", "results", "bugs.md"))
	if err != nil {
		t.Fatal(err)
	}
	rows := readTook(t, string(page))
	if len(rows) < 50 {
		t.Fatalf("%d rows", len(rows))
	}
	if want := layerTable(rows); !strings.Contains(string(page), want) {
		t.Errorf("the layer table in docs/results/bugs.md does not match its rows; it should be:\n%s", want)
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
