package hunt

import (
	"fmt"
	"io"
	"regexp"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"

	"github.com/seaworthy-raft/seaworthy/internal/check"
	"github.com/seaworthy-raft/seaworthy/internal/check/exercised"
	"github.com/seaworthy-raft/seaworthy/internal/cli"
	"github.com/seaworthy-raft/seaworthy/internal/host/buildinfo"
	"github.com/seaworthy-raft/seaworthy/internal/hunt/story"
	"github.com/seaworthy-raft/seaworthy/sim"
	"github.com/seaworthy-raft/seaworthy/sim/scenario"
)

// Style says how text output looks. The zero Style is plain.
type Style struct {
	Color bool
}

func (s Style) paint(code, text string) string {
	if !s.Color {
		return text
	}
	return "\x1b[" + code + "m" + text + "\x1b[0m"
}

func (s Style) good(text string) string  { return s.paint("32", text) }
func (s Style) bad(text string) string   { return s.paint("1;31", text) }
func (s Style) warn(text string) string  { return s.paint("33", text) }
func (s Style) faint(text string) string { return s.paint("2", text) }

// WriteText writes the outcome of a failed run in a few lines: what was wrong, where, and
// the command that repeats it.
func (o *Outcome) WriteText(w io.Writer, st Style) error {
	var b strings.Builder
	o.headline(&b, st)
	if o.Folder != "" {
		fmt.Fprintf(&b, "  written to %s\n", o.Folder)
	}
	for _, missing := range o.NotWritten {
		fmt.Fprintf(&b, "  %s\n", st.warn("not written: "+missing))
	}
	fmt.Fprintf(&b, "  %s\n", o.Repeat())
	_, err := io.WriteString(w, b.String())
	return err
}

// headline writes which property was violated, the evidence, and where in the run it happened.
func (o *Outcome) headline(b *strings.Builder, st Style) {
	fmt.Fprintf(b, "seed %d  %s", o.Seed, st.bad(o.Verdict))
	f := o.Failure
	if f == nil {
		b.WriteByte('\n')
		return
	}
	fmt.Fprintf(b, ": %s\n", f.Property)
	if m := f.Meaning; m != "" {
		fmt.Fprintf(b, "  %s\n", m)
	}
	detail := firstLines(story.WithoutDump(f.Detail), detailLines)
	fmt.Fprintf(b, "  %s\n", strings.ReplaceAll(detail, "\n", "\n  "))
	if at := whereText(f); at != "" {
		fmt.Fprintf(b, "  %s\n", st.faint(at))
	}
	if atSign.MatchString(detail) {
		fmt.Fprintf(b, "  %s\n", st.faint("("+notation+")"))
	}
}

// notation explains the two uses of @ in the evidence of a failure. It is printed only with text that atSign matches.
const notation = "6@1 is the log entry with index 6 and term 1; after a key or its value, @12 is the key's version"

var atSign = regexp.MustCompile(`@[0-9]+\b`)

// Repeat returns the command that repeats the run.
func (o *Outcome) Repeat() string { return o.repeat("") }

// Watch returns the command that repeats the run and shows every event up to a step.
func (o *Outcome) Watch(until uint64) string {
	return o.repeat(fmt.Sprintf("--trace --until %d", until)) + " | tail -n 40"
}

// repeat returns that command with flags of simrun replay added, if there are any.
func (o *Outcome) repeat(flags string) string {
	var command string
	switch {
	case o.Command != "":
		return o.Command
	case o.Folder != "":
		command = ReplayCommand(Overlay(), o.Folder)
		if flags != "" && Overlay() != "" {
			flags = "-- " + flags
		}
	default:
		command = SimrunCommand() + fmt.Sprintf("run --seed %d", o.Seed)
		if o.Focus != "" && o.tinySeed == 0 {
			command += " --focus " + o.Focus
		}
	}
	return strings.TrimSpace(command + " " + flags)
}

// ReplayCommand returns the command that replays a directory written by a program with that overlay. Commands for an
// overlay use go run, because bugbank works only in a checkout.
func ReplayCommand(overlay, folder string) string {
	if overlay != "" {
		return "go run ./cmd/bugbank replay " + ShellQuote(folder)
	}
	return cli.Program("simrun") + " replay " + ShellQuote(folder)
}

// SimrunCommand returns the command that runs simrun with this program's overlay, followed by a space. It names the
// installed binary, unless this program runs under go run or go test or has an overlay.
func SimrunCommand() string {
	if row := Overlay(); row != "" {
		return "go run ./cmd/bugbank build " + row + " && ./simrun-" + row + " "
	}
	return cli.Program("simrun") + " "
}

// ShellQuote quotes s, if necessary, so that a shell reads it as one word.
func ShellQuote(s string) string { return cli.Quote(s) }

// detailLines is how many lines of a failure's detail are shown: enough for a wrong answer and the writes before it.
const detailLines = 16

func firstLines(text string, n int) string {
	lines := strings.Split(strings.TrimRight(text, "\n"), "\n")
	if len(lines) > n {
		lines = append(lines[:n], fmt.Sprintf("(%d more lines)", len(lines)-n))
	}
	return strings.Join(lines, "\n")
}

func whereText(f *sim.Failure) string {
	if f.Step == 0 && f.At == 0 {
		return ""
	}
	if f.To != 0 && f.To < f.At { // The client history is checked only after the run.
		return fmt.Sprintf("from %s to %s; checked at the end, at %s", nanosText(f.From), nanosText(f.To), nanosText(f.At))
	}
	at := fmt.Sprintf("at step %d, %s", f.Step, nanosText(f.At))
	if f.Replica >= 0 {
		at += fmt.Sprintf(", replica %d, its tick %d", f.Replica+1, f.Tick)
	}
	return at
}

// nanosText formats virtual time in seconds, to the millisecond.
func nanosText(n uint64) string {
	return fmt.Sprintf("%d.%03d s", n/1e9, n%1e9/1e6)
}

// WriteText writes the outcome of one run.
func (o *SingleOutcome) WriteText(w io.Writer, st Style) error {
	var b strings.Builder
	// The verdict comes last, so that it is at the end of the screen.
	if o.Failed() && len(o.Story) > 0 && !o.Watched {
		fmt.Fprintf(&b, "before the failure:\n  %s\n\n", strings.Join(o.Story, "\n  "))
	}
	switch {
	case o.Failed() && (o.Recorded != nil || o.Failure == nil):
		o.headline(&b, st)
	case o.Failed():
		if err := o.Outcome.WriteText(&b, st); err != nil {
			return err
		}
	case o.Inconclusive:
		fmt.Fprintf(&b, "seed %d  %s (the timeline says why)\n", o.Seed, st.warn("inconclusive"))
	case o.Stopped:
		fmt.Fprintf(&b, "seed %d  %s so far\n", o.Seed, st.good(o.Verdict))
	default:
		fmt.Fprintf(&b, "seed %d  %s\n", o.Seed, st.good(o.Verdict))
	}
	fmt.Fprintf(&b, "  %s steps, %s message deliveries in %s; %s operations, %s acknowledged\n",
		humanize.Comma(int64(o.Steps)), humanize.Comma(int64(o.Deliveries)), nanosText(o.SimulatedNanos), humanize.Comma(int64(o.Operations)), humanize.Comma(int64(o.Acknowledged)))
	if o.recovered() {
		fmt.Fprintf(&b, "  recovered in %d ticks (limit %d)\n", o.RecoveryTicks, o.RecoveryBoundTicks)
	}
	fmt.Fprintf(&b, "  trace hash %s\n", hashText(o.TraceHash))
	if o.Recorded != nil && o.Recorded.TraceHash != "" && !o.Stopped {
		switch {
		case o.Repeated() && o.TraceHash == 0: // A worker that crashes reports no hash, so the runs cannot be compared.
		case o.Repeated():
			fmt.Fprintf(&b, "  %s\n", st.good("repeats the recorded run exactly"))
		default:
			fmt.Fprintf(&b, "  %s\n", st.warn("differs from the recorded run, whose trace hash is "+o.Recorded.TraceHash))
			if here, then := ThisCode(), o.Recorded.Code; !here.exact(then) {
				fmt.Fprintf(&b, "  recorded by commit %s%s; this is commit %s%s\n", then.Commit, overlayText(then), here.Commit, overlayText(here))
			}
		}
	}
	for _, name := range o.Reached {
		if exercised.IsSkipped(name) && !o.Stopped {
			fmt.Fprintf(&b, "  %s\n", st.warn(name))
		}
	}
	if n := o.Unasked; n > 0 {
		fmt.Fprintf(&b, "  the run did not use %s from its scenario\n", english.Plural(n, "decision", ""))
	}
	if o.Drift != "" {
		fmt.Fprintf(&b, "  diverges from the recorded decisions: %s\n", o.Drift)
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// text describes the running program, whose code is c.
func (c Code) text() string {
	made := "seaworthy " + buildinfo.Version()
	if c.Commit != buildinfo.Version() {
		made += ", commit " + c.Commit
	}
	if c.Overlay != "" {
		made += ", overlay " + c.Overlay
	}
	return made + ", " + c.Go + ", " + c.Arch
}

func overlayText(c Code) string {
	if c.Overlay == "" {
		return ""
	}
	return " with overlay " + c.Overlay
}

// ProgressText returns one line about a hunt in progress.
func (s *Summary) ProgressText(st Style) string {
	s.measure()
	text := humanize.Comma(int64(s.Seeds))
	if s.Wanted > 0 {
		text += "/" + humanize.Comma(int64(s.Wanted))
	}
	text += " seeds"
	if s.Failures > 0 {
		text += ", " + st.bad(fmt.Sprintf("%d failed", s.Failures))
	}
	text += fmt.Sprintf("  %s simulated, %sx real time", spanText(s.SimulatedNanos), humanize.Comma(int64(s.speed())))
	if s.Executor == "" {
		text += "  " + short(s.faults()) + " faults"
	}
	if s.For > 0 {
		text += fmt.Sprintf("  %s left", max(s.For-s.Real, 0).Round(time.Second))
	}
	return text
}

// speed returns how many times faster than real time the simulation is.
func (s *Summary) speed() uint64 { return s.SimulatedNanos / max(uint64(s.Real), 1) }

func (s *Summary) faults() uint64 {
	var n uint64
	for _, f := range s.FaultHits {
		n += f
	}
	return n
}

// WriteText writes the summary with its coverage. It fits on a screen of 24 lines.
func (s *Summary) WriteText(w io.Writer, st Style) error { return s.write(w, st, true) }

// WriteBrief is like WriteText, but writes only what was run and what was found.
func (s *Summary) WriteBrief(w io.Writer, st Style) error { return s.write(w, st, false) }

func (s *Summary) write(w io.Writer, st Style, coverage bool) error {
	var b strings.Builder
	how := st.good("all passed")
	switch {
	case s.Failures > 0:
		how = st.bad(fmt.Sprintf("%d failed", s.Failures))
	case s.Seeds == 0:
		how = st.warn("none finished")
	case s.vacuous():
		how = st.bad("none ran the whole schedule")
	case s.Doubt != "":
		how = st.bad(s.Doubt)
	}
	switch merged := s.Shard.Of > 0 && s.Shard.Number == 0; {
	case s.Interrupted && merged:
		how += ", " + st.warn("not all were run")
	case s.Interrupted:
		how += ", " + st.warn("interrupted")
	}
	focus := ""
	if s.Focus != "" {
		focus = ", focus " + s.Focus
	}
	fmt.Fprintf(&b, "%s from %d, %s%s: %s\n", english.Plural(int(s.Seeds), "seed", ""), s.Base, s.runners(), focus, how)

	row := func(name, format string, args ...any) {
		fmt.Fprintf(&b, "  %-12s %s\n", name, fmt.Sprintf(format, args...))
	}
	var verdicts []string
	for _, v := range s.verdictsInOrder() {
		verdicts = append(verdicts, fmt.Sprintf("%s %s", v, humanize.Comma(int64(s.Verdicts[v]))))
	}
	row("verdicts", "%s", strings.Join(verdicts, ", "))
	row("simulated", "%s in %s (%s of CPU), %sx real time", spanText(s.SimulatedNanos), spanText(uint64(s.Real)), spanText(uint64(s.CPU)), humanize.Comma(int64(s.speed())))
	row("deliveries", "%s messages in %s steps", humanize.Comma(int64(s.Deliveries)), humanize.Comma(int64(s.Steps)))
	row("operations", "%s; %s acknowledged, %s with unknown outcome", humanize.Comma(int64(s.Operations)), share(s.Acknowledged, s.Operations), share(s.UnknownOps, s.Operations))
	if s.Executor == "" {
		s.simulatorRows(row, coverage)
	}
	for _, note := range s.Notes {
		row(note.Title, "%s", note.Text)
	}
	alike := ", with identical results"
	if s.Twice == 0 || s.Verdicts[nondeterminism] > 0 {
		alike = ""
	}
	row("run twice", "%s%s", english.Plural(int(s.Twice), "seed", ""), alike)
	row("trace hash", "%s", hashText(s.TraceHash()))

	for _, of := range [...]struct {
		what   string
		shards []uint64
	}{{"missing", s.Missing}, {"unfinished", s.Unfinished}, {"repeated", s.Repeated}} {
		if len(of.shards) > 0 {
			row(of.what, "%s of %d", shardsText(of.shards), s.Shard.Of)
		}
	}

	if text := exercised.SkippedByAll(s.Reached, s.Seeds); text != "" {
		fmt.Fprintf(&b, "\n%s\n", text)
	}
	if len(s.Failed) > 0 {
		b.WriteByte('\n')
		groups := Groups(s.Failed)
		b.WriteString(GroupsText(groups[:min(len(groups), groupsShown)], st))
		if n := len(groups) - groupsShown; n > 0 {
			fmt.Fprintf(&b, "and %s\n", english.Plural(n, "more kind", ""))
		}
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// simulatorRows adds what only the runs of package sim count.
func (s *Summary) simulatorRows(row func(name, format string, args ...any), coverage bool) {
	if coverage {
		row("recovery", "%s", s.recoveryText())
	}
	if text := s.drillsText(); text != "" {
		row("drills", "%s", text)
	}
	if s.TinyRuns > 0 {
		row("tiny runs", "%s, besides the seeds' own runs", humanize.Comma(int64(s.TinyRuns)))
	}

	reached, missing := reachedText(scenario.FaultNames[:], s.FaultHits[:])
	if coverage {
		row("faults", "%s injected, %s kinds%s", humanize.Comma(int64(s.faults())), reached, missing)
		reached, missing = reachedText(check.MarkNames[:], s.MarkHits[:])
		row("coverage", "%s marks reached%s", reached, missing)
	} else {
		row("faults", "%s injected, %s kinds", humanize.Comma(int64(s.faults())), reached)
	}
}

func (s *Summary) recoveryText() string {
	r := s.recovery
	if r.NearestBound == 0 {
		return "not measured in any run"
	}
	return fmt.Sprintf("max %d ticks; closest to its limit: %d of %d (seed %d)", r.Max, r.Nearest, r.NearestBound, r.NearestSeed)
}

// runners describes the workers or shards that ran the seeds.
func (s *Summary) runners() string {
	switch {
	case s.Shard.Of == 0:
		return english.Plural(s.Jobs, "worker", "")
	case s.Shard.Number == 0:
		return english.Plural(int(s.Shard.Of), "shard", "")
	}
	return fmt.Sprintf("shard %v, %s", s.Shard, english.Plural(s.Jobs, "worker", ""))
}

// shardsText lists sorted shard numbers, abbreviating a long list.
func shardsText(numbers []uint64) string {
	const shownMax = 20
	text := english.PluralWord(len(numbers), "shard", "")
	for i, n := range numbers[:min(len(numbers), shownMax)] {
		if i > 0 {
			text += ","
		}
		text += fmt.Sprintf(" %d", n)
	}
	if more := len(numbers) - shownMax; more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	return text
}

// groupsShown is how many kinds of failures a summary names, each with the command that
// repeats one, so that it fits on a screen of 24 lines. Each failure was already shown
// when it occurred.
const groupsShown = 4

// reachedText returns how many of the counters are nonzero, as "3 of 5", and a clause that names a few of the others.
func reachedText(names []string, hits []uint64) (reached, missing string) {
	const namedMax = 60 // characters
	nonzero, named, unnamed := 0, "", 0
	for i, n := range hits {
		switch {
		case n > 0:
			nonzero++
		case len(named)+len(names[i]) > namedMax:
			unnamed++
		default:
			named += ", " + names[i]
		}
	}
	if named != "" {
		missing = "; missing " + named[2:]
	}
	if unnamed > 0 {
		missing += fmt.Sprintf(" and %d more", unnamed)
	}
	return fmt.Sprintf("%d of %d", nonzero, len(names)), missing
}

// WriteMarks writes the count for each fault and each coverage mark, in two columns, and then those of each drill and
// each exemption.
func (s *Summary) WriteMarks(w io.Writer, st Style) error {
	var b strings.Builder
	counts := func(title string, names []string, hits, seeds []uint64) {
		fmt.Fprintf(&b, "%s (hits, share of seeds)\n", title)
		cells := make([]string, len(names))
		for i, name := range names {
			cells[i] = fmt.Sprintf("%-40s %7s %6s", name, short(hits[i]), share(seeds[i], s.Seeds))
			if hits[i] == 0 {
				cells[i] = st.warn(fmt.Sprintf("%-40s %7s %6s", name, "never", ""))
			}
		}
		// Down the left column first, then the right.
		half := (len(cells) + 1) / 2
		for i := range half {
			line := "  " + cells[i]
			if i+half < len(cells) {
				line += "   " + cells[i+half]
			}
			b.WriteString(strings.TrimRight(line, " ") + "\n")
		}
		b.WriteByte('\n')
	}
	counts("faults", scenario.FaultNames[:], s.FaultHits[:], s.FaultSeeds[:])
	counts("coverage marks", check.MarkNames[:], s.MarkHits[:], s.MarkSeeds[:])
	s.writeDetails(&b)
	_, err := io.WriteString(w, b.String())
	return err
}

// short formats n in at most seven characters.
func short(n uint64) string {
	switch {
	case n < 100_000:
		return humanize.Comma(int64(n))
	case n < 10_000_000:
		return fmt.Sprintf("%dk", n/1000)
	case n < 10_000_000_000:
		return fmt.Sprintf("%dM", n/1_000_000)
	}
	return fmt.Sprintf("%dG", n/1_000_000_000)
}

// share returns n as a percentage of total, to a tenth, rounded down, so that
// 100% means all.
func share(n, total uint64) string {
	if total == 0 {
		return "-"
	}
	tenths := n * 1000 / total
	if n > 0 && tenths == 0 {
		return "<0.1%"
	}
	return fmt.Sprintf("%d.%d%%", tenths/10, tenths%10)
}

// spanText formats a duration in its largest useful unit.
func spanText(nanos uint64) string {
	d := time.Duration(min(nanos, 1<<63-1))
	switch {
	case d >= 100*time.Hour:
		return fmt.Sprintf("%s h", humanize.Comma(int64(d/time.Hour)))
	case d >= time.Hour:
		return fmt.Sprintf("%.1f h", d.Hours())
	case d >= 2*time.Minute:
		return fmt.Sprintf("%.1f min", d.Minutes())
	}
	return fmt.Sprintf("%.1f s", d.Seconds())
}
