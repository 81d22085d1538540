package plan

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "rewrite the tables of steps in README.md")

// The tables are the last part of the page.
func TestReadmeListsTheSteps(t *testing.T) {
	const page = "README.md"
	const first = "## Faults\n"
	want := first + stepTable(func(r *Row) bool { return r.Weight > 0 && r.Class == Fault }) +
		"\n## Procedures\n" + stepTable(func(r *Row) bool { return r.Weight > 0 && r.Class != Fault }) +
		"\n## Steps that need a short plan\n" + stepTable(func(r *Row) bool { return r.ShortOnly }) +
		"\n## Steps that need groups\n" + stepTable(func(r *Row) bool { return r.Weight == 0 && !r.ShortOnly }) +
		"\n## Steps that do not run with groups\n" + noGroupsTable()

	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	before, tables, _ := strings.Cut(string(text), first)
	if *update {
		if err := os.WriteFile(page, []byte(before+want), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if first+tables != want {
		t.Error("the tables of steps in README.md are out of date; run this test with -update")
	}
}

// stepTable returns a Markdown table of the rows for which listed returns true.
func stepTable(listed func(*Row) bool) string {
	table := "\n| kind | what happens | forms |\n|---|---|---|\n"
	for _, row := range Table {
		if !listed(row) {
			continue
		}

		var choices []string
		for _, c := range row.Forms {
			names := c.Names()
			last := len(names) - 1
			choices = append(choices, fmt.Sprintf("`%s` or `%s`", strings.Join(names[:last], "`, `"), names[last]))
		}
		table += fmt.Sprintf("| `%s` | %s | %s |\n", row.Kind, row.About, strings.Join(choices, ";<br>"))
	}
	return table
}

// noGroupsTable returns a Markdown table of the kinds that a plan with groups cannot have, by reason.
func noGroupsTable() string {
	var reasons []string
	kinds := map[string][]string{}
	for _, row := range Table {
		if row.GroupWeight > 0 {
			continue
		}
		if !slices.Contains(reasons, row.NoGroups) {
			reasons = append(reasons, row.NoGroups)
		}
		kinds[row.NoGroups] = append(kinds[row.NoGroups], string(row.Kind))
	}

	table := "\n| kinds | reason |\n|---|---|\n"
	for _, reason := range reasons {
		table += fmt.Sprintf("| `%s` | %s |\n", strings.Join(kinds[reason], "`, `"), reason)
	}
	return table
}
