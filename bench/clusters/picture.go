package main

import (
	"fmt"
	"html"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/bench/report"
)

// curve is the throughput and latency of one contestant as the number of clients grows.
type curve struct {
	name   string
	points []figures
}

// curves returns the results of the closed loops with small writes in one process, without snapshots. With more than one
// client, only the asynchronous loads count, so that neighbouring points differ only in the number of clients.
func (r *run) curves() (all []curve, clients []string) {
	i := slices.IndexFunc(r.setups, func(s setup) bool { return !s.Shape.takesSnapshots() })
	if i < 0 {
		return nil, nil
	}
	s := r.setups[i]
	loads := slices.DeleteFunc(slices.Clone(s.Loads), func(l load) bool { return l.Read || l.Rate > 0 || (l.Clients > 1 && !l.Async) })
	for _, l := range loads {
		clients = append(clients, report.Thousands(l.Clients))
	}

	for _, c := range r.contestants {
		line := curve{name: c.name}
		for _, l := range loads {
			if f, _ := r.medians(cell{s.title(l), c.name}); f.PerSecond > 0 {
				line.points = append(line.points, f)
			}
		}
		if len(line.points) > 0 {
			all = append(all, line)
		}
	}
	return all, clients
}

// axis maps values to pixels on a logarithmic scale.
type axis struct {
	min, max float64
	from, to float64 // pixels
}

// newAxis returns an axis that holds the values, and ends at ticks.
func newAxis(values []float64, from, to float64) axis {
	a := axis{from: from, to: to}
	for _, tick := range slices.Backward(ticks) {
		if tick >= slices.Max(values) {
			a.max = tick
		}
		if tick < slices.Min(values) && a.min == 0 {
			a.min = tick
		}
	}
	return a
}

var ticks = []float64{0.001, 0.003, 0.01, 0.03, 0.1, 0.3, 1, 3, 10, 30, 100, 300, 1e3, 3e3, 1e4, 3e4, 1e5, 3e5, 1e6, 3e6, 1e7, 3e7}

func (a axis) pixel(value float64) float64 {
	return a.from + (a.to-a.from)*math.Log(value/a.min)/math.Log(a.max/a.min)
}

func (a axis) ticks() []float64 {
	return slices.DeleteFunc(slices.Clone(ticks), func(tick float64) bool { return tick < a.min || tick > a.max })
}

// abbreviate returns a label that is short enough to fit between two ticks.
func abbreviate(tick float64) string {
	switch {
	case tick >= 1e6:
		return fmt.Sprintf("%gM", tick/1e6)
	case tick >= 1e3:
		return fmt.Sprintf("%gk", tick/1e3)
	}
	return fmt.Sprint(tick)
}

// strokes tell the curves apart without relying on color alone.
var strokes = map[string]string{
	seaworthy.name:        `stroke="#2563eb" stroke-width="3"`,
	bare.name:             `stroke="#8c959f" stroke-width="2" stroke-dasharray="2 4"`,
	dragonboatTan.name:    `stroke="#15803d" stroke-width="2"`,
	dragonboatPebble.name: `stroke="#15803d" stroke-width="2" stroke-dasharray="7 4"`,
	hashicorp.name:        `stroke="#c2410c" stroke-width="2" stroke-dasharray="12 3 2 3"`,
}

// picture draws p99 latency against throughput as SVG. It returns false if the run has none of the loads.
func (r *run) picture() (string, bool) {
	curves, clients := r.curves()
	if len(curves) == 0 {
		return "", false
	}
	millis := func(f figures) float64 { return float64(f.P99) / float64(time.Millisecond) }
	var rates, latencies []float64
	for _, c := range curves {
		for _, f := range c.points {
			rates = append(rates, f.PerSecond)
			latencies = append(latencies, millis(f))
		}
	}
	x := newAxis(rates, 70, 720)
	y := newAxis(latencies, 360, 60)

	var b strings.Builder
	line := func(format string, arguments ...any) { fmt.Fprintf(&b, format+"\n", arguments...) }
	line(`<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 760 450" width="760" height="450" role="img" ` +
		`font-family="Helvetica, Arial, sans-serif" font-size="13" fill="#1f2328">`)
	line(`<title>Latency against throughput of three replicas</title>`)
	line(`<rect width="760" height="450" rx="6" fill="#fff"/>`)
	line(`<text x="70" y="26" font-size="15" font-weight="bold">Writes of 16 bytes to three replicas, with fsync</text>`)
	line(`<text x="70" y="46">The points have %s requests in flight. Lower and further right is better.</text>`,
		strings.Join(clients, "; "))

	for _, tick := range x.ticks() {
		line(`<path d="M%.0f %.0fV%.0f" stroke="#e6e8eb"/>`, x.pixel(tick), y.from, y.to)
		line(`<text x="%.0f" y="380" text-anchor="middle">%s</text>`, x.pixel(tick), abbreviate(tick))
	}
	for _, tick := range y.ticks() {
		line(`<path d="M%.0f %.0fH%.0f" stroke="#e6e8eb"/>`, x.from, y.pixel(tick), x.to)
		line(`<text x="62" y="%.0f" text-anchor="end">%g</text>`, y.pixel(tick)+4, tick)
	}
	line(`<text x="395" y="405" text-anchor="middle">writes per second</text>`)
	line(`<text transform="translate(22 210) rotate(-90)" text-anchor="middle">p99 latency, ms</text>`)

	legend := 70
	for _, c := range curves {
		var points []string
		for _, f := range c.points {
			points = append(points, fmt.Sprintf("%.0f,%.0f", x.pixel(f.PerSecond), y.pixel(millis(f))))
		}
		line(`<g fill="none" %s>`, strokes[c.name])
		line(`<polyline points="%s"/>`, strings.Join(points, " "))
		line(`<path d="M%d 430h30"/>`, legend)
		for _, f := range c.points {
			line(`<circle cx="%.0f" cy="%.0f" r="3" fill="#fff" stroke-dasharray="none"/>`, x.pixel(f.PerSecond), y.pixel(millis(f)))
		}
		line(`</g>`)
		line(`<text x="%d" y="434">%s</text>`, legend+35, html.EscapeString(c.name))
		legend += 50 + 7*len(c.name)
	}
	line(`</svg>`)
	return b.String(), true
}
