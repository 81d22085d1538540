package runner

import (
	_ "embed"
	"html/template"
	"io"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/campaign"
)

//go:embed report.html
var reportText string

// reportLinesMax is the number of lines, from the end of the timeline, that a report shows.
const reportLinesMax = 5000

// A bar is a step on the report's time axis. Left and Width are percentages.
type bar struct {
	At          time.Duration
	Text        string
	Left, Width float64
}

// A reportLine is a line of the timeline. Own marks those of the simulation, as opposed to the machines' logs.
type reportLine struct {
	Text string
	Own  bool
}

// WriteReport writes a self-contained HTML page with the run's verdict, steps and timeline. command repeats the run.
func (r *Run) WriteReport(w io.Writer, command string) error {
	page, err := template.New("").Parse(reportText)
	if err != nil {
		return err
	}

	seed, steps := r.Plan.Schedule()
	end := time.Millisecond
	for _, s := range steps {
		end = max(end, s.At+s.For)
	}
	var bars []bar
	for _, s := range steps {
		bars = append(bars, bar{
			At:    s.At.Round(time.Millisecond),
			Text:  r.Plan.Describe(s),
			Left:  100 * s.At.Seconds() / end.Seconds(),
			Width: 100 * s.For.Seconds() / end.Seconds(),
		})
	}

	var lines []reportLine
	for text := range strings.Lines(string(r.Timeline)) {
		_, rest, _ := strings.Cut(strings.TrimSpace(text), "  ")
		lines = append(lines, reportLine{text, strings.HasPrefix(rest, "-- ") || strings.HasPrefix(rest, "VIOLATION")})
	}
	omitted := max(0, len(lines)-reportLinesMax)

	return page.Execute(w, struct {
		Run              *Run
		Seed             uint64
		Meaning, Command string
		Bars             []bar
		Omitted          int
		Lines            []reportLine
		Code             campaign.Code
	}{r, seed, r.Plan.Meaning(r.Property), command, bars, omitted, lines[omitted:], campaign.ThisCode()})
}
