package progsim

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/cli"
	"github.com/seaworthy-raft/seaworthy/internal/engine"
	"github.com/seaworthy-raft/seaworthy/internal/engine/runner"
	"github.com/seaworthy-raft/seaworthy/internal/hunt/testseeds"
)

// shownLines is how much of the evidence and of the timeline a failure shows, unless its seed was selected.
const shownLines = 40

// report prints a run's timeline. If the run has a violation, report explains it and fails the test.
func (h *testHunt) report(run *runner.Run, whole bool) {
	out := h.t.Output()
	detail := strings.SplitAfter(run.Detail, "\n")
	timeline := slices.Collect(strings.Lines(string(run.Timeline)))
	if !whole {
		timeline = excerpt(timeline, run.Onset)
	}
	if !whole && len(detail) > shownLines {
		detail = append(detail[:shownLines], fmt.Sprintf("(%d more lines)", len(detail)-shownLines))
	}
	fmt.Fprintf(out, "the timeline ends with:\n%s", strings.Join(timeline, ""))
	if run.Property == "" {
		return
	}
	h.t.Fail()

	seed, _ := run.Plan.Schedule()
	fmt.Fprintf(out, "\nseed %d violates %s: %s\n%s\n\n", seed, run.Property, run.Plan.Meaning(run.Property),
		strings.TrimSpace(strings.Join(detail, "")))
	if h.test.Model.HasDiskFaults() && run.Property != engine.ValidTest {
		fmt.Fprintln(out, h.saveDisks(run.Plan, seed))
	}

	fmt.Fprintf(out, "to repeat it with the whole timeline, or to save it for shrinking:\n  %s go test%s %s -run %s\n  %s\n",
		testseeds.Select(seed), h.test.TagsFlag(), cli.Quote(h.test.Package), cli.Quote(h.test.Pattern()),
		h.test.RunCommand(seed))
	if rest, ok := strings.CutPrefix(cli.Program("simrun"), "go run github.com/"); ok && !strings.Contains(rest, "@") {
		fmt.Fprintf(out, "if go.sum lacks the dependencies of simrun, first run: go get -tool github.com/%s\n", rest)
	}
}

// excerpt shortens a timeline to its end or, if the failure has shown long before that, to its onset and the end.
func excerpt(lines []string, onset time.Duration) []string {
	const endLines = shownLines / 4
	later := engine.LinesUntil(lines, onset)
	end := len(lines) - endLines
	if onset == 0 || later >= end {
		return lines[max(0, len(lines)-shownLines):]
	}

	before := lines[max(0, later-(shownLines-endLines)):later]
	return slices.Concat(before, []string{fmt.Sprintf("(%d more lines)\n", end-later)}, lines[end:])
}

// saveDisks saves the machines' files beyond the end of the test, and returns a sentence about the result.
func (h *testHunt) saveDisks(p engine.Plan, seed uint64) string {
	dir, err := os.MkdirTemp("", fmt.Sprintf("progsim-seed-%d-", seed))
	if err == nil {
		dir, err = h.runner.SaveDisks(h.t.Context(), p, dir)
	}
	if err != nil {
		return fmt.Sprint("the machines' files were not saved: ", err)
	}
	return "the machines' files at the time of the violation are in " + dir
}
