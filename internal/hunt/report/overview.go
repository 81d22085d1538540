package report

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// share is a position or a length on the page, in hundredths of a percent. Integer arithmetic keeps the page identical
// on every machine.
type share int

func (s share) String() string { return fmt.Sprintf("%d.%02d%%", s/100, s%100) }

const whole share = 10_000

// shareOf returns at as a fraction of end.
func shareOf(at, end uint64) share {
	if end == 0 {
		return 0
	}
	return share(min(at, end) * uint64(whole) / end)
}

// Bounds of the strip.
const (
	faultRowsMax = 8
	narrowest    = share(20) // shorter spans are widened to this, and overlapping ones are dropped
	commitsShown = 500       // points of a curve
)

// strip is the overview of the whole run, with time from left to right.
type strip struct {
	Lanes    []lane
	Faults   []lane
	Marks    []bar // ticks on the time axis
	Failure  *share
	FaultsIn int // number of faults drawn
	Left     int // number of spans omitted
}

// lane is one row of the overview: the spans of one replica, or faults that do not overlap.
type lane struct {
	Name string
	Bars []bar
	// Commits is the commit index over time, as points of a polyline in a box of 1000 by 100.
	Commits string
}

// bar is one span.
type bar struct {
	At, Width share
	Class     string
	Text      string // shown if the bar is wide enough
	Title     string
}

// strip draws the overview of a run that ended at time end. failure is the time of the violation, or 0.
func (r *Recorder) strip(end, failure uint64) strip {
	s := strip{Marks: secondMarks(end)}
	if failure != 0 {
		at := shareOf(failure, end)
		s.Failure = &at
	}
	highest := uint64(1)
	for i := range r.replicas {
		s.Lanes = append(s.Lanes, lane{Name: fmt.Sprintf("r%d", i+1)})
		for _, c := range r.replicas[i].commits {
			highest = max(highest, c.index)
		}
	}
	for i := range r.replicas {
		s.Lanes[i].Commits = curve(r.replicas[i].commits, highest, end)
	}
	spans := r.notes.until(end)
	slices.SortStableFunc(spans, func(a, b span) int { return cmp.Compare(a.from, b.from) })
	free := make([]share, 0, faultRowsMax) // by row of faults
	drawn := make([][]share, len(s.Lanes)) // by replica and kind: where the last narrow span ended
	for i := range drawn {
		drawn[i] = make([]share, spanFault+1)
	}
	for _, x := range spans {
		b := bar{At: shareOf(x.from, end), Class: x.kind.class(), Text: x.text, Title: fmt.Sprintf("%s, %s to %s", x.text, seconds(x.from), seconds(x.to))}
		b.Width = shareOf(x.to, end) - b.At
		if x.kind == spanLeader {
			b.Text = fmt.Sprintf("term %d", x.term)
			b.Class += fmt.Sprintf(" t%d", x.term%termColors)
		}
		if x.kind != spanFault {
			if b.Width < narrowest {
				if last := &drawn[x.replica][x.kind]; b.At < *last {
					continue
				} else {
					*last = b.At + narrowest
				}
				b.Width = min(narrowest, whole-b.At)
			}
			s.Lanes[x.replica].Bars = append(s.Lanes[x.replica].Bars, b)
			continue
		}
		row := slices.IndexFunc(free, func(taken share) bool { return taken <= b.At })
		if row < 0 {
			if row = len(free); row == faultRowsMax {
				s.Left++
				continue
			}
			free = append(free, 0)
			s.Faults = append(s.Faults, lane{})
		}
		b.Width = min(max(b.Width, narrowest), whole-b.At)
		free[row] = b.At + b.Width + narrowest
		s.FaultsIn++
		s.Faults[row].Bars = append(s.Faults[row].Bars, b)
	}
	s.Left += r.notes.left
	return s
}

// termColors is the number of colors that leader terms cycle through.
const termColors = 5

// curve returns the commit index over time as points of a polyline in a box of 1000 by 100.
func curve(commits []commit, highest, end uint64) string {
	var b strings.Builder
	column, height := ^uint64(0), uint64(100)
	for i, c := range commits {
		x, y := min(c.at, end)*1000/max(end, 1), 100-min(c.index, highest)*100/highest
		if i+1 < len(commits) && (x*commitsShown/1000 == column || y == height) {
			continue
		}
		fmt.Fprintf(&b, "%d,%d %d,%d ", x, height, x, y)
		column, height = x*commitsShown/1000, y
	}
	if b.Len() > 0 {
		fmt.Fprintf(&b, "1000,%d", height)
	}
	return b.String()
}

// secondMarks returns round times for the axis: at most nine.
func secondMarks(end uint64) []bar {
	step := uint64(1_000)
	for next := []uint64{2, 5, 10}; end/step > 8; {
		for _, factor := range next {
			if end/(step*factor) <= 8 || factor == 10 {
				step *= factor
				break
			}
		}
	}
	var marks []bar
	for at := uint64(0); at+step/2 <= end; at += step { // Leave space for the last label.
		marks = append(marks, bar{At: shareOf(at, end), Text: shortSeconds(at)})
	}
	return marks
}

// shortSeconds formats a time without trailing zeros.
func shortSeconds(nanos uint64) string {
	text := fmt.Sprintf("%d.%06d", nanos/1e9, nanos%1e9/1e3)
	return strings.TrimRight(strings.TrimRight(text, "0"), ".") + " s"
}
