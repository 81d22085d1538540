package report

import (
	"os"
	"path/filepath"
	"testing"
)

func TestRatioPairsTheRounds(t *testing.T) {
	for _, c := range []struct {
		ours, theirs []float64
		want         string
	}{
		{[]float64{10, 20, 90}, []float64{5, 40, 30}, "2.00 (0.50–3.00)"}, // the ratio of the medians is 0.67
		{[]float64{10, 20, 90}, []float64{5, 0, 30}, "2.50 (2.00–3.00)"},
		{[]float64{0, 20}, []float64{5, 40}, "0.50"},
		{[]float64{10}, nil, None},
	} {
		if got := Ratio(c.ours, c.theirs); got != c.want {
			t.Errorf("%v ÷ %v: got %s, want %s", c.ours, c.theirs, got, c.want)
		}
	}
}

func TestReplaceTableChangesOnlyItsOwnTable(t *testing.T) {
	page := func(second string) string {
		return "<!-- written by a b -->\nfirst\n<!-- end -->\n" +
			"<!-- written by a -->\n" + second + "<!-- end -->\nafter\n"
	}
	path := filepath.Join(t.TempDir(), "page.md")
	if err := os.WriteFile(path, []byte(page("old\n")), 0o600); err != nil {
		t.Fatal(err)
	}

	table := Table{{"load", "ratio"}, {"writes", "2"}}.Markdown(1)
	if err := ReplaceTable(path, "a", table); err != nil {
		t.Fatal(err)
	}
	if err := ReplaceTable(path, "b", table); err == nil {
		t.Error("no error for a table that the page lacks")
	}
	want := page("\n| load | ratio |\n|---|--:|\n| writes | 2 |\n\n")
	if got, _ := os.ReadFile(path); string(got) != want {
		t.Errorf("the page is\n%s\nwant\n%s", got, want)
	}
}
