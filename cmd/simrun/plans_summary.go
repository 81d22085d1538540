package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"

	"github.com/seaworthy-raft/seaworthy/internal/engine"
	progtest "github.com/seaworthy-raft/seaworthy/internal/engine/program"
	"github.com/seaworthy-raft/seaworthy/internal/engine/runner"
	"github.com/seaworthy-raft/seaworthy/internal/hunt"
	"github.com/seaworthy-raft/seaworthy/verify/server/worker"
)

// A merge has only the summary of a hunt, so these functions tell the simulation by its Executor.

// plansLine is the last line of a hunt of plans with --json.
type plansLine struct {
	hunt.HuntLine
	Exact          bool              `json:"exact"`
	MarkSeeds      map[string]uint64 `json:"mark_seeds"`
	Unchecked      uint64            `json:"seeds_unchecked,omitempty"`
	Inconclusive   uint64            `json:"seeds_inconclusive,omitempty"`
	Vacuous        uint64            `json:"seeds_vacuous,omitempty"`
	Missed         []engine.Kind     `json:"faults_never_hit,omitempty"`
	VacuousReasons map[string]uint64 `json:"vacuous_reasons,omitempty"`
	Unseen         []string          `json:"never_exercised,omitempty"`
}

func plansLineOf(s *hunt.Summary) plansLine {
	l := plansLine{
		HuntLine: s.HuntLine(), Exact: !strings.HasPrefix(s.Executor, runner.InexactPrefix),
		MarkSeeds: map[string]uint64{},
		Unchecked: s.Reached[runner.Unchecked], Inconclusive: s.Reached[runner.Inconclusive], Vacuous: s.Reached[runner.Vacuous],
		Missed: runner.Missed(s), VacuousReasons: runner.VacuousReasons(s), Unseen: runner.Unseen(s),
	}
	for _, m := range planMarks(s) {
		l.MarkSeeds[m.Name] = s.Reached[m.Name]
	}
	return l
}

// annotatePlans adds to the summary of a hunt of plans what its seeds have covered, and what they have not checked.
func annotatePlans(s *hunt.Summary) {
	if runner.ProvesNothing(s) {
		s.Doubt = "none has checked the program"
	} else if missed := runner.Missed(s); len(missed) > 0 {
		s.Doubt = "none has failed, but " + progtest.ExplainMiss(missed[0])
	}

	note := func(title, text string) { s.Notes = append(s.Notes, hunt.Section{Title: title, Text: text}) }
	seeds := func(n uint64) string { return humanize.Comma(int64(n)) + " seeds" }
	what, _, _ := strings.Cut(s.Executor, " with digest ")
	note("subject", what)
	if marks := planMarks(s); len(marks) > 0 {
		note("coverage", coverageText(s, marks))
	}
	if n := s.Reached[runner.Unchecked]; n > 0 {
		note("unchecked", seeds(n)+", with a history that was too hard to check for linearizability")
	}
	if n := s.Reached[runner.Inconclusive]; n > 0 {
		note("inconclusive", seeds(n)+", in which a package variable has outlived a kill")
	}
	vacuous := runner.VacuousReasons(s)
	for _, reason := range slices.Sorted(maps.Keys(vacuous)) {
		note("vacuous", seeds(vacuous[reason])+": "+reason)
	}
	for _, line := range runner.Unseen(s) {
		note("unexercised", line)
	}
}

// planMarksText says how many seeds have reached each mark.
func planMarksText(s *hunt.Summary) string {
	var b strings.Builder
	for _, m := range planMarks(s) {
		fmt.Fprintf(&b, "%8s seeds  %-24s %s\n", humanize.Comma(int64(s.Reached[m.Name])), m.Name, m.Text)
	}
	return b.String()
}

// planMarks returns the marks of a hunt's simulation: the server's error paths. A user's program has none.
func planMarks(s *hunt.Summary) []runner.Mark {
	if strings.HasPrefix(s.Executor, progtest.IdentityPrefix) {
		return nil
	}
	return worker.Marks
}

// coverageText returns a line that counts the marks that were reached, and names the first that were not.
func coverageText(s *hunt.Summary, marks []runner.Mark) string {
	var missing []string
	for _, m := range marks {
		if s.Reached[m.Name] == 0 {
			missing = append(missing, m.Name)
		}
	}

	const namedMax = 4
	text := fmt.Sprintf("%d of %d error paths reached", len(marks)-len(missing), len(marks))
	if len(missing) > 0 {
		text += "; missing " + strings.Join(missing[:min(len(missing), namedMax)], ", ")
	}
	if len(missing) > namedMax {
		text += fmt.Sprintf(" and %d more", len(missing)-namedMax)
	}
	return text
}
