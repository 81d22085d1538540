package main

import (
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/seaworthy-raft/seaworthy/internal/cli"
	"github.com/seaworthy-raft/seaworthy/internal/hunt"
)

// differs is the exit code of simrun diff when the runs diverge.
const differs = 1

func (p *program) diff() *cobra.Command {
	return &cobra.Command{
		Use:   "diff RUN RUN",
		Short: "Show where two runs diverge",
		Long: `diff compares two runs event by event. It prints the last events that they share,
and then what each run did next.

A RUN is a seed, the directory of a failing seed, or a trace.jsonl file. A
directory is replayed with the current code, while the trace.jsonl in it holds
the original run, so comparing the two shows the effect of a code change. The
exit code is 1 if the runs differ.`,
		Example: `  simrun diff ` + outDir + `/seed-42/trace.jsonl ` + outDir + `/seed-42`,
		Args:    cobra.ExactArgs(2),
		RunE: func(_ *cobra.Command, args []string) error {
			var events [2]io.Reader
			for i, name := range args {
				if !strings.HasSuffix(name, ".jsonl") {
					s, err := hunt.ParseTarget(name)
					if err != nil {
						return err
					}
					run := s.Events()
					defer run.Close()
					events[i] = run
					continue
				}
				f, err := os.Open(name)
				if err != nil {
					return err
				}
				defer f.Close()
				events[i] = f
			}
			divergence, err := hunt.Diff(events[0], events[1])
			if err != nil {
				return err
			}
			return p.printDivergence(divergence, args)
		},
	}
}

// diffLine is the JSON result of simrun diff.
type diffLine struct {
	Type string `json:"type"`
	Same bool   `json:"same"`
	// Events is the number of events that the runs share before they diverge.
	Events uint64 `json:"events,omitempty"`
	Exit   int    `json:"exit_code"`
}

func (p *program) printDivergence(at *hunt.Parting, names []string) error {
	line := diffLine{Type: "diff", Same: at == nil}
	if at != nil {
		p.code = differs
		line.Events, line.Exit = at.Same, p.code
	}
	if p.json {
		return cli.Internal(hunt.WriteLine(p.stdout, line))
	}
	if at == nil {
		_, err := fmt.Fprintln(p.stdout, "the runs are the same")
		return cli.Internal(err)
	}
	text := fmt.Sprintf("the first %d events are the same, ending with:\n", at.Same)
	show := func(lines []string) {
		for _, l := range lines {
			text += "  " + hunt.EventText(l) + "\n"
		}
	}
	show(at.Before)
	for i, name := range names {
		text += "then " + name + ":\n"
		if len(at.After[i]) == 0 {
			text += "  (end of run)\n"
		}
		show(at.After[i])
	}
	_, err := io.WriteString(p.stdout, text)
	return cli.Internal(err)
}
