package explore

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"
)

// alwaysLeftOut is what no scope covers.
var alwaysLeftOut = []string{
	"liveness", "forged messages", "wiped disks", "the detection of stalled disks", "clock drift", "changes of settings",
	"every package other than core",
}

// Summary is the result of searching several scopes.
type Summary struct {
	Type string `json:"type"` // always "summary"
	// Outcome is Exhausted only if every scope is.
	Outcome Outcome `json:"outcome"`
	// The names of the scopes, by what became of them.
	Exhausted  []string `json:"exhausted"`
	Violated   []string `json:"violated"`
	Incomplete []string `json:"incomplete"`
	NotRun     []string `json:"not_run"`
	LeftOut    []string `json:"left_out"` // by every scope

	States uint64 `json:"states"`
	// CollisionChance estimates the chance that two states of an exhausted scope have the same fingerprint, so that one
	// of them was not expanded.
	CollisionChance float64 `json:"collision_chance"`
	RealSeconds     float64 `json:"real_seconds"`
	CPUSeconds      float64 `json:"cpu_seconds"`
	ExitCode        int     `json:"exit_code"` // for the caller to set
}

// Summarize sums up the results of the named scopes. A scope without a result has not been run.
func Summarize(scopes []string, results []*Result) *Summary {
	s := &Summary{Type: "summary", Outcome: Exhausted, LeftOut: alwaysLeftOut,
		Exhausted: []string{}, Violated: []string{}, Incomplete: []string{}, NotRun: []string{}}
	for _, name := range scopes {
		i := slices.IndexFunc(results, func(r *Result) bool { return r.Scope == name })
		if i < 0 {
			s.NotRun = append(s.NotRun, name)
			continue
		}
		r := results[i]
		s.States, s.RealSeconds, s.CPUSeconds = s.States+r.States, s.RealSeconds+r.RealSeconds, s.CPUSeconds+r.CPUSeconds
		switch r.Outcome {
		case Exhausted:
			s.Exhausted = append(s.Exhausted, name)
			s.CollisionChance += math.Ldexp(float64(r.States)*float64(r.States), -65)
		case Violated:
			s.Violated = append(s.Violated, name)
		default:
			s.Incomplete = append(s.Incomplete, name)
		}
	}
	switch {
	case len(s.Violated) > 0:
		s.Outcome = Violated
	case len(s.Exhausted) < len(scopes):
		s.Outcome = Incomplete
	}
	return s
}

// Text returns the summary for people.
func (s *Summary) Text() string {
	var b strings.Builder
	list := func(label string, names []string) {
		if len(names) > 0 {
			b.WriteString(wrap(fmt.Sprintf("%-12s", label), strings.Join(names, ", ")))
		}
	}
	total := len(s.Exhausted) + len(s.Violated) + len(s.Incomplete) + len(s.NotRun)
	switch {
	case s.Outcome == Violated:
		b.WriteString("a property is violated\n")
	case s.Outcome == Incomplete:
		fmt.Fprintf(&b, "incomplete: no violation so far, but %d of %s not been searched to the end\n",
			total-len(s.Exhausted), english.Plural(total, "scope has", "scopes have"))
	case total == 0:
		return "no scope to search\n"
	default:
		fmt.Fprintf(&b, "exhausted %s: no violation within the bounds above\n", english.Plural(total, "scope", "scopes"))
	}
	list("  violated", s.Violated)
	list("  stopped", s.Incomplete)
	list("  not run", s.NotRun)
	rate := func(seconds float64) string { return humanize.Comma(int64(float64(s.States) / max(seconds, 1e-3))) }
	fmt.Fprintf(&b, "  states    %s in %.1f s, %s per second", humanize.Comma(int64(s.States)), s.RealSeconds, rate(s.RealSeconds))
	if s.CPUSeconds > 0 {
		fmt.Fprintf(&b, "; %.1f CPU s, %s per CPU second", s.CPUSeconds, rate(s.CPUSeconds))
	}
	b.WriteString("\n")
	if s.Outcome == Exhausted {
		fmt.Fprintf(&b, "  hashing   the chance that a fingerprint collision hid a state is about %.0e\n", s.CollisionChance)
	}
	list("  left out", append([]string{"whatever a scope's bounds do not name"}, s.LeftOut...))
	return b.String()
}

// wrap returns text after label, in lines of at most 120 columns that are indented as far as the label.
func wrap(label, text string) string {
	var b strings.Builder
	line := label
	for i, word := range strings.Fields(text) {
		if i > 0 && len(line)+1+len(word) > 120 {
			b.WriteString(line + "\n")
			line = strings.Repeat(" ", len(label))
		} else if i > 0 {
			line += " "
		}
		line += word
	}
	return b.String() + line + "\n"
}

// Text returns the scope's entry in a list, with its start if that is asked for.
func (d *Description) Text(start bool) string {
	indent := strings.Repeat(" ", 20)
	text := wrap(fmt.Sprintf("%-19s ", d.Scope), d.About) + wrap(indent, strings.Join(d.Covers, " "))
	if start {
		text += "\n" + indent + strings.ReplaceAll(strings.TrimSpace(d.Start), "\n", "\n"+indent) + "\n\n"
	}
	return text
}

// TableHeader is the line above the rows of Result.Text.
const TableHeader = "scope               outcome          states  depth  seconds  bounds\n"

var stopTexts = map[Stop]string{
	StopInterrupted: "interrupted", StopTime: "out of time", StopMemory: "out of memory", StopStates: "at the limit of states",
	StopCapacity: "at the most messages or states that can be numbered",
}

// Text returns a row of the table of results. With details, it adds what the scope leaves out and what it has reached.
func (r *Result) Text(details bool) string {
	text := wrap(fmt.Sprintf("%-19s %-10s %12s %6d %8.1f  ", r.Scope, r.Outcome, humanize.Comma(int64(r.States)), r.Depth, r.RealSeconds),
		strings.Join(r.Covers, " "))
	if r.Outcome == Incomplete {
		text += wrap("  stopped   ", fmt.Sprintf("%s, with %s states not expanded; every path of up to %s was checked",
			stopTexts[r.Stop], humanize.Comma(int64(r.Frontier)), english.Plural(r.Depth, "step", "steps")))
	}
	if details && r.Outcome != Violated {
		text += wrap("  left out  ", strings.Join(r.LeftOut, ", "))
		if len(r.Marks) > 0 {
			text += wrap("  reached   ", strings.Join(r.Marks, ", "))
		}
	}
	return text
}

// Text returns the violation, and the timeline that leads to it.
func (c *Counterexample) Text() string {
	var b strings.Builder
	if c.Steps == 0 {
		b.WriteString("The script that the scope starts with fails:\n\n")
	} else {
		fmt.Fprintf(&b, "A shortest path from the start of the scope, with %s that change a replica:\n\n",
			english.Plural(c.Steps, "step", "steps"))
	}
	for i, e := range c.Timeline {
		lines := e.Output
		// The first line of output names the event, unless the command had no visible effect or is not a step of a core.
		if len(lines) < 2 || !strings.HasPrefix(lines[1], " ") {
			lines = append([]string{e.Command}, lines...)
		}
		fmt.Fprintf(&b, "%3d  %s\n", i+1, strings.Join(lines, "\n     "))
	}
	fmt.Fprintf(&b, "\n%s is violated: %s\n", c.Property, c.Detail)
	b.WriteString(wrap("  ", c.Statement))
	return b.String()
}

// Text returns the progress as one line.
func (p Progress) Text() string {
	return fmt.Sprintf("%s states, %s per second, depth %d, frontier %s, %d MiB", humanize.Comma(int64(p.States)),
		humanize.Comma(int64(float64(p.States)/max(p.Elapsed.Seconds(), 1e-3))), p.Depth, humanize.Comma(int64(p.Frontier)), p.MemoryBytes>>20)
}
