package statuspage

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node"
)

// chart shows the last minutes. Its coordinates are the number of a sample, and the percent of Top from above.
type chart struct {
	Title, Top string
	Lines      []line
}

type line struct {
	Name, Latest string
	Path         string // in SVG's syntax
	Class        string // selects the color
}

// series is one value of the samples, oldest first.
type series struct {
	name   string
	values []float64
	// alarm draws the values in red, and only where they are not zero, so that a healthy cluster shows nothing red.
	alarm bool
}

// chartsOf adds the rates of all replicas, and takes the highest of their latencies, since quantiles cannot be added.
func chartsOf(all []*node.Status) []chart {
	combine := func(name string, merge func(a, b float64) float64, value func(*node.Sample) float64) series {
		var values []float64 // newest first, because the replicas may have started at different times
		for _, s := range all {
			for age := range min(len(s.Activity), node.SamplesMax) {
				if age == len(values) {
					values = append(values, 0)
				}
				values[age] = merge(values[age], value(&s.Activity[len(s.Activity)-1-age]))
			}
		}
		slices.Reverse(values)
		return series{name: name, values: values}
	}
	sum := func(a, b float64) float64 { return a + b }
	failures := combine("failures", sum, func(s *node.Sample) float64 { return s.Failures })
	failures.alarm = true
	return []chart{
		draw("Requests per second", formatNumber, false,
			combine("reads", sum, func(s *node.Sample) float64 { return s.Reads }),
			combine("writes", sum, func(s *node.Sample) float64 { return s.Writes }),
			failures),
		draw("Read latency", formatSeconds, true,
			combine("p99", math.Max, func(s *node.Sample) float64 { return s.ReadP99.Seconds() })),
		draw("Write latency", formatSeconds, true,
			combine("p50", math.Max, func(s *node.Sample) float64 { return s.WriteP50.Seconds() }),
			combine("p99", math.Max, func(s *node.Sample) float64 { return s.WriteP99.Seconds() })),
		draw("Log fsync latency", formatSeconds, true,
			combine("p99", math.Max, func(s *node.Sample) float64 { return s.SyncP99.Seconds() })),
	}
}

// draw scales the series to one axis. With gaps, a zero means that nothing was measured.
func draw(title string, format func(float64) string, gaps bool, all ...series) chart {
	highest := 0.0
	for _, s := range all {
		highest = max(highest, slices.Max(append(s.values, 0)))
	}
	top := roundUp(highest)
	c := chart{Title: title, Top: format(top)}
	for n, s := range all {
		var path strings.Builder
		latest, gaps := 0.0, gaps || s.alarm
		for i, value := range s.values {
			x, y := node.SamplesMax-len(s.values)+i, 100*(1-value/top)
			switch {
			case gaps && value == 0:
			case i == 0 || (gaps && latest == 0):
				fmt.Fprintf(&path, "M%d %.1fh0", x, y) // h0 makes a single point visible
			default:
				fmt.Fprintf(&path, "L%d %.1f", x, y)
			}
			latest = value
		}
		class := fmt.Sprint("line", n)
		if s.alarm && path.Len() > 0 {
			class = "critical"
		}
		c.Lines = append(c.Lines, line{s.name, format(latest), path.String(), class})
	}
	return c
}

// roundUp returns the lowest of 1, 2 and 5 times a power of ten that is at least x, or 1 if x is zero.
func roundUp(x float64) float64 {
	if x <= 0 {
		return 1
	}
	power := math.Pow(10, math.Floor(math.Log10(x)))
	for _, factor := range []float64{1, 2, 5} {
		if factor*power >= x {
			return factor * power
		}
	}
	return 10 * power
}
