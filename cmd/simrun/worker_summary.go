package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/seaworthy-raft/seaworthy/internal/engine"
	progtest "github.com/seaworthy-raft/seaworthy/internal/engine/program"
	"github.com/seaworthy-raft/seaworthy/internal/engine/runner"
	"github.com/seaworthy-raft/seaworthy/internal/hunt"
	"github.com/seaworthy-raft/seaworthy/sim"
	"github.com/seaworthy-raft/seaworthy/verify/server/worker"
)

// workerSummaryLine is the last line of a hunt with workers and --json. Its fields are those of campaign.SummaryLine.
type workerSummaryLine struct {
	Type             string                  `json:"type"`
	Base             uint64                  `json:"base"`
	Seeds            uint64                  `json:"seeds"`
	Failures         int                     `json:"failures"`
	Failed           []campaign.FailureGroup `json:"failed"`
	Twice            uint64                  `json:"seeds_run_twice"`
	Operations       uint64                  `json:"operations"`
	SimulatedSeconds float64                 `json:"simulated_seconds"`
	CPUSeconds       float64                 `json:"cpu_seconds"`
	TraceHash        string                  `json:"trace_hash"`
	Exact            bool                    `json:"exact"`
	Interrupted      bool                    `json:"interrupted"`
	ExitCode         int                     `json:"exit_code"`
	MarkSeeds        map[string]uint64       `json:"mark_seeds"`
	Uncrossed        []string                `json:"limits_never_crossed,omitempty"`
	Unchecked        uint64                  `json:"seeds_unchecked,omitempty"`
	Inconclusive     uint64                  `json:"seeds_inconclusive,omitempty"`
	Vacuous          uint64                  `json:"seeds_vacuous,omitempty"`
	Missing          []uint64                `json:"missing_shards,omitempty"`
	Unfinished       []uint64                `json:"unfinished_shards,omitempty"`
	Missed           []engine.Kind           `json:"faults_never_hit,omitempty"`
	VacuousReasons   map[string]uint64       `json:"vacuous_reasons,omitempty"`
	Unseen           []string                `json:"never_exercised,omitempty"`
}

// workerResult prints the summary of a hunt with workers, or of its merged shards, and sets the exit code.
func (p *program) workerResult(s *campaign.Summary) error {
	p.code = s.ExitCode()
	missed := runner.Missed(s)
	if p.code == 0 && (runner.ProvesNothing(s) || len(missed) > 0) {
		p.code = sim.Misuse.ExitCode()
	}
	parent, what, marks := "server", "the whole server", worker.Marks
	if strings.HasPrefix(s.Executor, progtest.IdentityPrefix) {
		what, _, _ = strings.Cut(s.Executor, " of ")
		parent, marks = "program", nil
	}
	for _, out := range s.Failed { // a checkpoint does not keep the command
		if out.Folder != "" {
			out.Command = workerReplayCommand(parent, out.Folder)
		}
	}
	l, seeds := s.Line(), map[string]uint64{}
	var table strings.Builder
	var missing []string
	for _, m := range marks {
		seeds[m.Name] = s.Reached[m.Name]
		if seeds[m.Name] == 0 {
			missing = append(missing, m.Name)
		}
		if p.marks {
			fmt.Fprintf(&table, "%8s seeds  %-24s %s\n", humanize.Comma(int64(seeds[m.Name])), m.Name, m.Text)
		}
	}
	var limits []runner.Mark
	if parent == "server" {
		limits = worker.LimitMarks()
	}
	var uncrossed []string
	for _, m := range limits {
		if s.Reached[m.Name] == 0 {
			uncrossed = append(uncrossed, m.Name)
		}
		if p.marks {
			fmt.Fprintf(&table, "%8s seeds  %s", humanize.Comma(int64(s.Reached[m.Name])), m.Text)
		}
	}
	vacuous := runner.VacuousReasons(s)
	unseen := runner.Unseen(s)
	if p.json {
		return campaign.WriteLine(p.stdout, workerSummaryLine{l.Type, l.Base, l.Seeds, l.Failures, l.Failed, l.Twice, l.Operations,
			l.SimulatedSeconds, s.CPU.Seconds(), l.TraceHash, !strings.HasPrefix(s.Executor, runner.InexactPrefix), l.Interrupted,
			p.code, seeds, uncrossed,
			s.Reached[runner.Unchecked], s.Reached[runner.Inconclusive], s.Reached[runner.Vacuous],
			s.Missing, s.Unfinished, missed, vacuous, unseen})
	}
	verdict := "all passed"
	if s.Failures > 0 {
		verdict = fmt.Sprint(s.Failures, " failed")
	} else if runner.ProvesNothing(s) {
		verdict = "none has checked the program"
	} else if len(missed) > 0 {
		verdict = "none has failed, but " + progtest.ExplainMiss(missed[0])
	}
	switch {
	case len(s.Missing)+len(s.Unfinished) > 0:
		verdict += fmt.Sprintf("; missing shards %v, unfinished shards %v", s.Missing, s.Unfinished)
	case s.Interrupted:
		verdict += ", interrupted"
	}
	var notes string
	if len(marks) > 0 {
		notes = "  coverage     " + coverageText("error paths reached", len(marks), missing) +
			"  limits       " + coverageText("crossed", len(limits), uncrossed)
	}
	if n := s.Reached[runner.Unchecked]; n > 0 {
		notes += fmt.Sprintf("  unchecked    %s seeds, with a history that was too hard to check for linearizability\n", humanize.Comma(int64(n)))
	}
	if n := s.Reached[runner.Inconclusive]; n > 0 {
		notes += fmt.Sprintf("  inconclusive %s seeds, in which a package variable has outlived a kill\n", humanize.Comma(int64(n)))
	}
	for _, reason := range slices.Sorted(maps.Keys(vacuous)) {
		notes += fmt.Sprintf("  vacuous      %s seeds: %s\n", humanize.Comma(int64(vacuous[reason])), reason)
	}
	for _, line := range unseen {
		notes += fmt.Sprintf("  unexercised  %s\n", line)
	}
	_, err := fmt.Fprintf(p.stdout, `%s%s seeds of %s from %d: %s
  simulated    %v in %v of CPU, with %s steps
  requests     %s; %s acknowledged, %s with unknown outcome
%s  run twice    %s seeds
  trace hash   %s
%s`, &table, humanize.Comma(int64(s.Seeds)), what, s.Base, verdict, time.Duration(s.SimulatedNanos).Round(time.Second), s.CPU.Round(time.Second),
		humanize.Comma(int64(s.Steps)), humanize.Comma(int64(s.Operations)), humanize.Comma(int64(s.Acknowledged)), humanize.Comma(int64(s.UnknownOps)),
		notes, humanize.Comma(int64(s.Twice)), l.TraceHash, campaign.GroupsText(l.Failed, styleFor(p.stdout)))
	return err
}

// coverageText returns a line that counts the marks that were reached, and names the first that were not.
func coverageText(what string, total int, missing []string) string {
	const namedMax = 4
	text := fmt.Sprintf("%d of %d %s", total-len(missing), total, what)
	if len(missing) > 0 {
		text += "; missing " + strings.Join(missing[:min(len(missing), namedMax)], ", ")
	}
	if len(missing) > namedMax {
		text += fmt.Sprintf(" and %d more", len(missing)-namedMax)
	}
	return text + "\n"
}
