package main

import (
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/seaworthy-raft/seaworthy/campaign"
)

// differs is the exit code of simrun diff if the runs are not the same.
const differs = 1

func (p *program) diff() *cobra.Command {
	return &cobra.Command{
		Use:   "diff RUN RUN",
		Short: "Show where two runs part",
		Long: `diff compares two runs event by event, and shows the first one that differs, with
what came before it and what each run did next.

A RUN is a seed, the folder of a failing seed, or a trace.jsonl. The folder is
repeated with the program as it is now, and its trace.jsonl is what happened
then: so the two show what a change of the code has changed. The exit code is 1
if they differ.`,
		Example: `  simrun diff ` + outDir + `/seed-42/trace.jsonl ` + outDir + `/seed-42`,
		Args:    cobra.ExactArgs(2),
		RunE: func(_ *cobra.Command, args []string) error {
			var events [2]io.Reader
			for i, name := range args {
				if !strings.HasSuffix(name, ".jsonl") {
					s, err := campaign.ParseTarget(name)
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
			parting, err := campaign.Diff(events[0], events[1])
			if err != nil {
				return err
			}
			return p.parting(parting, args)
		},
	}
}

// partingLine is the result as JSON.
type partingLine struct {
	Type string `json:"type"`
	Same bool   `json:"same"`
	// Events is how many both have before they part.
	Events uint64 `json:"events,omitempty"`
	Exit   int    `json:"exit_code"`
}

func (p *program) parting(at *campaign.Parting, names []string) error {
	line := partingLine{Type: "diff", Same: at == nil}
	if at != nil {
		p.code = differs
		line.Events, line.Exit = at.Same, p.code
	}
	if p.json {
		return internal(campaign.WriteLine(p.stdout, line))
	}
	if at == nil {
		_, err := fmt.Fprintln(p.stdout, "the runs are the same")
		return internal(err)
	}
	text := fmt.Sprintf("%d events are the same, the last ones:\n", at.Same)
	show := func(lines []string) {
		for _, l := range lines {
			text += "  " + campaign.EventText(l) + "\n"
		}
	}
	show(at.Before)
	for i, name := range names {
		if text += "then " + name + ":\n"; len(at.After[i]) == 0 {
			text += "  it ends\n"
		}
		show(at.After[i])
	}
	_, err := io.WriteString(p.stdout, text)
	return internal(err)
}
