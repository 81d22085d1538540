package runner

import (
	_ "embed"
	"html/template"
	"io"
	"strings"

	"github.com/seaworthy-raft/seaworthy/internal/hunt"
)

//go:embed report.html
var reportText string

// reportLinesMax is the number of lines, from the end of the timeline, that a report shows.
const reportLinesMax = 5000

// A reportStep is a step of the plan, at its time in the timeline.
type reportStep struct {
	At   float64 // seconds
	Text string
}

// A reportLine is a line of the timeline. Own marks those of the simulation, as opposed to the machines' logs and
// the many pauses of single goroutines.
type reportLine struct {
	Text string
	Own  bool
}

// WriteReport writes a self-contained HTML page with the run's verdict, a chart of its faults, its steps and its
// timeline. command repeats the run.
func (r *Run) WriteReport(w io.Writer, command string) error {
	page, err := template.New("").Parse(reportText)
	if err != nil {
		return err
	}

	seed, steps := r.Plan.Schedule()
	var planned []reportStep
	for _, s := range steps {
		planned = append(planned, reportStep{(r.StepsBegan + s.At).Seconds(), r.Plan.Describe(s)})
	}

	var lines []reportLine
	for text := range strings.Lines(string(r.Timeline)) {
		_, rest, _ := strings.Cut(strings.TrimSpace(text), "  ")
		own := (strings.HasPrefix(rest, "-- ") && !strings.Contains(rest, " a goroutine of ")) || strings.HasPrefix(rest, "VIOLATION")
		lines = append(lines, reportLine{text, own})
	}
	omitted := max(0, len(lines)-reportLinesMax)

	return page.Execute(w, struct {
		Run              *Run
		Seed             uint64
		Meaning, Command string
		Chart            chart
		Steps            []reportStep
		Omitted          int
		Lines            []reportLine
		Code             hunt.Code
	}{r, seed, r.Plan.Meaning(r.Property), command, r.chart(), planned, omitted, lines[omitted:], hunt.ThisCode()})
}
