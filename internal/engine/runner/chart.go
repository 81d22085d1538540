package runner

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/engine"
)

// A chart shows a run from its beginning to its end, in one lane for each machine and kind of fault.
type chart struct {
	Lanes []lane
	Ticks []bar
	// Planned means that the worker has recorded no spans, so that the lanes show the plan.
	Planned bool
}

type lane struct {
	Name    string
	Running bool
	Bars    []bar
}

// A bar is a period on the time axis. Left and Width are percentages.
type bar struct {
	Text        string
	Left, Width float64
}

// ticksMax bounds the labels of the time axis.
const ticksMax = 10

func (r *Run) chart() chart {
	c := chart{Planned: len(r.Spans) == 0}
	spans, end := slices.Clone(r.Spans), r.Simulated
	if c.Planned {
		_, steps := r.Plan.Schedule()
		for _, s := range steps {
			from := r.StepsBegan + s.At
			spans = append(spans, engine.Span{Kind: s.Kind, Text: r.Plan.Describe(s), From: from, To: from + s.For})
			if r.Simulated == 0 { // the worker has crashed
				end = max(end, from+s.For)
			}
		}
	}
	end = max(end, time.Millisecond)
	percent := func(d time.Duration) float64 { return 100 * d.Seconds() / end.Seconds() }

	order := func(s engine.Span) engine.Kind {
		if s.Kind == engine.Running {
			return ""
		}
		return s.Kind
	}
	slices.SortStableFunc(spans, func(a, b engine.Span) int {
		return cmp.Or(cmp.Compare(a.Machine, b.Machine), cmp.Compare(order(a), order(b)))
	})
	for _, s := range spans {
		if s.From > end {
			continue
		}
		if s.To < 0 || s.To > end {
			s.To = end
		}
		if name := laneName(s); len(c.Lanes) == 0 || c.Lanes[len(c.Lanes)-1].Name != name {
			c.Lanes = append(c.Lanes, lane{Name: name, Running: s.Kind == engine.Running})
		}
		l := &c.Lanes[len(c.Lanes)-1]
		text := fmt.Sprintf("%.3f to %.3f: %s", s.From.Seconds(), s.To.Seconds(), s.Text)
		l.Bars = append(l.Bars, bar{Text: text, Left: percent(s.From), Width: percent(s.To - s.From)})
	}

	step := tickStep(end)
	for at := time.Duration(0); at+step/2 < end; at += step {
		c.Ticks = append(c.Ticks, bar{Text: fmt.Sprintf("%g s", at.Seconds()), Left: percent(at)})
	}
	return c
}

func laneName(s engine.Span) string {
	if s.Machine == "" {
		return string(s.Kind)
	}
	return s.Machine + ": " + string(s.Kind)
}

// tickStep returns a round distance between the labels of an axis.
func tickStep(end time.Duration) time.Duration {
	for unit := time.Millisecond; ; unit *= 10 {
		for _, step := range []time.Duration{unit, 2 * unit, 5 * unit} {
			if end <= ticksMax*step {
				return step
			}
		}
	}
}
