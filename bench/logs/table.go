package main

import (
	"fmt"

	"github.com/seaworthy-raft/seaworthy/bench/logs/trial"
	"github.com/seaworthy-raft/seaworthy/bench/report"
)

type table struct {
	title string
	rows  report.Table
}

func (t *table) row(cells ...any) {
	list := make([]string, len(cells))
	for i, c := range cells {
		list[i] = fmt.Sprint(c)
		if n, ok := c.(int); ok {
			list[i] = report.Thousands(n)
		}
	}
	t.rows = append(t.rows, list)
}

func (t *table) text(markdown bool) string {
	if markdown {
		return t.title + "\n\n" + t.rows.Markdown(1)
	}
	return t.title + "\n" + t.rows.Text()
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
			cells = append(cells, report.Thousands(bad)+" of "+report.Thousands(c.Tried))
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
