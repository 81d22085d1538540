package main

import (
	"fmt"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/campaign"
	"github.com/seaworthy-raft/seaworthy/internal/humanize"
	"github.com/seaworthy-raft/seaworthy/internal/verify/serversim/runner"
)

// serverSummaryLine is the last line of simrun server hunt --json. Its fields are those of campaign.SummaryLine.
type serverSummaryLine struct {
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
	Missing          []uint64                `json:"missing_shards,omitempty"`
	Unfinished       []uint64                `json:"unfinished_shards,omitempty"`
}

// serverResult prints the summary of a hunt of the whole server, or of its merged shards, and sets the exit code.
func (p *program) serverResult(s *campaign.Summary) error {
	p.code = s.ExitCode()
	for _, out := range s.Failed { // a checkpoint does not keep the command
		if out.Folder != "" {
			out.Command = serverReplayCommand(out.Folder)
		}
	}
	l, seeds := s.Line(), map[string]uint64{}
	var table strings.Builder
	var missing []string
	for _, m := range runner.Marks {
		if seeds[m.Name] = s.Reached[m.Name]; seeds[m.Name] == 0 {
			missing = append(missing, m.Name)
		}
		if p.marks {
			fmt.Fprintf(&table, "%8s seeds  %-24s %s\n", humanize.Comma(seeds[m.Name]), m.Name, m.Text)
		}
	}
	if p.json {
		return campaign.WriteLine(p.stdout, serverSummaryLine{l.Type, l.Base, l.Seeds, l.Failures, l.Failed, l.Twice, l.Operations,
			l.SimulatedSeconds, s.CPU.Seconds(), l.TraceHash, !strings.HasPrefix(s.Executor, runner.InexactPrefix), l.Interrupted,
			l.ExitCode, seeds, s.Missing, s.Unfinished})
	}
	verdict := "all passed"
	if s.Failures > 0 {
		verdict = fmt.Sprint(s.Failures, " failed")
	}
	switch {
	case len(s.Missing)+len(s.Unfinished) > 0:
		verdict += fmt.Sprintf("; missing shards %v, unfinished shards %v", s.Missing, s.Unfinished)
	case s.Interrupted:
		verdict += ", interrupted"
	}
	coverage := fmt.Sprintf("%d of %d error paths reached", len(runner.Marks)-len(missing), len(runner.Marks))
	if shown := min(len(missing), 4); shown > 0 {
		if coverage += "; missing " + strings.Join(missing[:shown], ", "); shown < len(missing) {
			coverage += fmt.Sprintf(" and %d more", len(missing)-shown)
		}
	}
	_, err := fmt.Fprintf(p.stdout, `%s%s seeds of the whole server from %d: %s
  simulated    %v in %v of CPU, with %s faults and procedures
  requests     %s; %s acknowledged, %s with unknown outcome
  coverage     %s
  run twice    %s seeds
  trace hash   %s
%s`, &table, humanize.Comma(s.Seeds), s.Base, verdict, time.Duration(s.SimulatedNanos).Round(time.Second), s.CPU.Round(time.Second),
		humanize.Comma(s.Steps), humanize.Comma(s.Operations), humanize.Comma(s.Acknowledged), humanize.Comma(s.UnknownOps),
		coverage, humanize.Comma(s.Twice), l.TraceHash, campaign.GroupsText(l.Failed, styleFor(p.stdout)))
	return err
}
