package plan

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "rewrite the manual's table of steps")

func TestManualListsTheSteps(t *testing.T) {
	const page = "../../../../docs/simulating-the-server.md"
	table := "| kind | what happens | forms | with groups |\n|---|---|---|---|\n"
	for _, row := range Table {
		var choices []string
		for _, c := range row.Forms {
			choices = append(choices, strings.Join(c.Names(), ", "))
		}
		groups := "yes"
		if row.Weight == 0 {
			groups = "only"
		} else if row.GroupWeight == 0 {
			groups = "no: " + row.NoGroups
		}
		table += fmt.Sprintf("| `%s` | %s | %s | %s |\n", row.Kind, row.About, strings.Join(choices, "; "), groups)
	}

	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	if *update {
		text = regexp.MustCompile(`\| kind \|.*\n(\|.*\n)*`).ReplaceAllLiteral(text, []byte(table))
		if err := os.WriteFile(page, text, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if !bytes.Contains(text, []byte(table)) {
		t.Error("the manual's table of steps is out of date; run this test with -update")
	}
}
