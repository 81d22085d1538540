package main

import (
	"fmt"
	"strings"
	"text/tabwriter"

	"github.com/dustin/go-humanize"

	"github.com/seaworthy-raft/seaworthy/bench/logs/trial"
)

type table struct {
	title string
	rows  [][]string // the first one is the head
}

func (t *table) row(cells ...any) {
	list := make([]string, len(cells))
	for i, c := range cells {
		list[i] = fmt.Sprint(c)
		if n, ok := c.(int); ok {
			list[i] = thousands(n)
		}
	}
	t.rows = append(t.rows, list)
}

func thousands(n int) string { return humanize.Comma(int64(n)) }

func (t *table) text(markdown bool) string {
	var b strings.Builder
	if markdown {
		fmt.Fprintf(&b, "%s\n\n", t.title)
		for i, r := range t.rows {
			fmt.Fprintf(&b, "| %s |\n", strings.Join(r, " | "))
			if i == 0 {
				fmt.Fprintf(&b, "|---|%s\n", strings.Repeat("--:|", len(r)-1))
			}
		}
		return b.String()
	}
	fmt.Fprintln(&b, t.title)
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	for _, r := range t.rows {
		fmt.Fprintln(w, strings.Join(r, "\t"))
	}
	_ = w.Flush()
	return b.String()
}

// tables returns a summary, and a table for each kind.
func tables(results []result) []table {
	head := []any{"damage"}
	for _, r := range results {
		head = append(head, r.Log)
	}
	harm := table{title: "Silent failures: without any error, acknowledged entries, the term or the vote are missing, or entries are altered"}
	torn := table{title: "Recoveries that were refused or wrong after a power loss during an unsynced write"}
	harm.row(head...)
	head[0] = "what is left of the write"
	torn.row(head...)
	details := []table{}
	for k := range trial.Kinds {
		cells := []any{kindNames[k]}
		each := table{title: kindNames[k]}
		each.row("log", "tried", "nothing lost", "refused", "reports the loss", "last entry lost", "more lost", "altered", "term or vote lost")
		for _, r := range results {
			c := &r.Kinds[k]
			bad := c.harm()
			if k.Torn() {
				bad += c.Refused + c.Known
			}
			if c.Tried == 0 {
				cells = append(cells, "–")
				continue
			}
			cells = append(cells, thousands(bad)+" of "+thousands(c.Tried))
			each.row(r.Log, c.Tried, c.Fine, c.Refused, c.Known, c.LostLast, c.LostMore, c.Altered, c.Vote)
		}
		if k.Torn() {
			torn.row(cells...)
		} else {
			harm.row(cells...)
		}
		details = append(details, each)
	}
	return append([]table{harm, torn}, details...)
}
