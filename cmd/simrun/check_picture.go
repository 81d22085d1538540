package main

import (
	"bytes"
	"errors"
	"html/template"
	"io"
	"os"
	"slices"

	"github.com/seaworthy-raft/seaworthy/internal/cli"
	"github.com/seaworthy-raft/seaworthy/linearizability"
	"github.com/seaworthy-raft/seaworthy/linearizability/recorded"
)

// These identify the two kinds of picture, which a later one may replace.
const (
	porcupineTitle     = "<title>Porcupine</title>"
	contradictionTitle = "<title>Not linearizable</title>"
)

func checkPictureFile(name string) error {
	return cli.CheckOutputFile(name, "a picture of a history", func(content []byte) bool {
		return bytes.HasPrefix(content, []byte("<!doctype html>")) &&
			(bytes.Contains(content, []byte(porcupineTitle)) || bytes.Contains(content, []byte(contradictionTitle)))
	})
}

// drawViolation draws the answers that contradict each other. For a violation of log order, which has none, it draws
// the orders that porcupine tries around it.
func drawViolation(name string, line *historyLine, j *recorded.Judgement) error {
	f, err := os.Create(name)
	if err != nil {
		return err
	}
	if len(line.Answers) > 0 {
		err = drawContradiction(f, line, j)
	} else {
		checker := linearizability.NewChecker(j.Part.Model)
		_, err = checker.Picture(f, j.Part.History, j.Violation, linearizability.PictureStepsMax)
	}
	return errors.Join(err, f.Close())
}

// contradictionPage is the data of contradictionTemplate.
type contradictionPage struct {
	File, Claim        string
	Rows               []contradictionRow
	Columns            int
	HasSource, Minimal bool
	Earlier            int // answers that are not shown
}

// contradictionRow is an operation whose bar spans the grid lines From to To.
type contradictionRow struct {
	Place, Text, Class string
	From, To           int
}

// drawContradiction gives each operation a row, and each call and return a column. Only their order matters for
// linearizability, and a true scale would hide short operations.
func drawContradiction(w io.Writer, line *historyLine, j *recorded.Judgement) error {
	c := &j.Contradiction
	ids := slices.Clone(c.Shown())
	if line.Source != nil {
		ids = append(ids, c.Source)
		slices.Sort(ids)
	}
	var events []uint64
	for _, id := range ids {
		op := j.Part.History.Op(id)
		events = append(events, op.Call.Event)
		if op.Outcome == linearizability.OutcomeKnown {
			events = append(events, op.Return.Event)
		}
	}
	slices.Sort(events)
	gridLine := func(event uint64) int { return 1 + slices.Index(events, event) }

	page := contradictionPage{
		File:      line.File,
		Claim:     line.claim(j),
		Columns:   len(events),
		HasSource: line.Source != nil,
		Minimal:   c.Sure,
		Earlier:   len(c.Ops) - len(c.Shown()),
	}
	for _, id := range ids {
		op := j.Part.History.Op(id)
		answer := line.answer(j.Part, id)
		row := contradictionRow{Place: answer.place(), Text: answer.Text, From: gridLine(op.Call.Event)}
		row.To = len(events) + 1 // without an answer
		if op.Outcome == linearizability.OutcomeKnown {
			row.To = gridLine(op.Return.Event)
		}
		switch id {
		case c.Last:
			row.Class = "last"
		case c.Source:
			row.Class = "source"
		}
		page.Rows = append(page.Rows, row)
	}

	t, err := template.New("").Parse(contradictionTemplate)
	if err != nil {
		return err
	}
	return t.Execute(w, page)
}

const contradictionTemplate = `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
` + contradictionTitle + `
<style>
body { font: 16px/1.5 system-ui, sans-serif; margin: 2em auto; max-width: 70em; padding: 0 1em; color: #222; }
h1 { font-size: 1.4em; overflow-wrap: anywhere; }
table { border-collapse: collapse; width: 100%; }
th, td { border-bottom: 1px solid #ddd; padding: .5em 1em .5em 0; text-align: left; }
td:first-child { white-space: nowrap; }
td:last-child { width: 50%; }
code { overflow-wrap: anywhere; }
.track { display: grid; grid-template-columns: repeat({{.Columns}}, 1fr); }
.bar { height: 1.2em; border: 2px solid #2a5d9f; border-radius: 4px; background: #bcd4f2; }
.last .bar { border-color: #b3261e; background: #ffb3b3; }
.source .bar { border: 2px dashed #777; background: none; }
</style>
<h1>{{.File}} is not linearizable</h1>
<p>{{.Claim}}:</p>
<table>
<tr><th>in the file</th><th>operation</th><th>from call to return &rarr;</th></tr>
{{- range .Rows}}
<tr class="{{.Class}}"><td>{{.Place}}</td><td><code>{{.Text}}</code></td>
<td><div class="track"><div class="bar" style="grid-column: {{.From}} / {{.To}}"></div></div></td></tr>
{{- end}}
</table>
<p>Each operation takes effect at one instant within its bar. The bars show the order of calls and returns, and are not
to scale. The red answer completes the contradiction.
{{- if .HasSource}} The dashed operation is the latest write of the value that the red one found.{{end}}
{{- if not .Minimal}} The search ran out of steps, so this list may not be minimal.{{end}}
{{- if .Earlier}} {{.Earlier}} earlier answers are not shown.{{end}}</p>
</html>
`
