package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/seaworthy-raft/seaworthy/campaign"
	"github.com/seaworthy-raft/seaworthy/linearizability"
	"github.com/seaworthy-raft/seaworthy/linearizability/recorded"
	"github.com/seaworthy-raft/seaworthy/sim"
)

func (p *program) check() *cobra.Command {
	picture := ""
	cmd := &cobra.Command{
		Use:   "check FILE...",
		Short: "Check a recorded history of any key-value store for linearizability",
		Long: `check reports whether a history is linearizable, that is, whether a single copy
of the data could have given every answer that the clients received. If it is
not, check lists the few answers that contradict each other.

check reads these formats; docs/checking-histories.md has examples.
  JSON     one object per operation, with call, return, op, key and value
  Jepsen   history.edn, history.txt, or Jepsen's log
  simrun   history.json from the directory of a failing seed

A FILE of - means standard input.`,
		Example: `  simrun check history.jsonl
  simrun check --picture why.html store/latest/history.edn`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(_ *cobra.Command, names []string) error {
			if picture != "" && len(names) > 1 {
				return errors.New("--picture is for a single file")
			}
			if picture != "" {
				if err := checkPictureFile(picture); err != nil {
					return err
				}
			}
			for _, name := range names {
				if err := p.checkFile(name, picture); err != nil {
					return err
				}
			}
			return nil
		},
	}
	cmd.Flags().StringVar(&picture, "picture", "", "also draw the violation as an HTML page in this `file`")
	return cmd
}

// historyLine is the JSON result for one history.
type historyLine struct {
	Type       string       `json:"type"`
	File       string       `json:"file"`
	Verdict    string       `json:"verdict"`
	Operations int          `json:"operations"`
	Keys       int          `json:"keys"`
	Key        *string      `json:"key,omitempty"`
	Detail     string       `json:"detail,omitempty"`
	Answers    []answerLine `json:"answers,omitempty"`
	Exit       int          `json:"exit_code"`
}

// answerLine is one of the answers that contradict each other.
type answerLine struct {
	Client int    `json:"client"`
	Lines  [2]int `json:"lines"`
	Text   string `json:"text"`
}

// checkFile checks one file. The first file that does not pass determines the exit code.
func (p *program) checkFile(name, picture string) error {
	in := io.Reader(os.Stdin)
	if name != "-" {
		f, err := os.Open(name)
		if err != nil {
			return err
		}
		defer f.Close()
		in = f
	}
	parts, err := recorded.Read(in)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	j, err := recorded.Judge(parts, recorded.StepsMax)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	line := historyLine{Type: "history", File: name, Verdict: j.Verdict.String(), Keys: len(parts)}
	for i := range parts {
		line.Operations += parts[i].History.Len()
	}
	switch j.Verdict {
	case linearizability.Unknown:
		line.Exit = sim.Unknown.ExitCode()
	case linearizability.Illegal:
		line.Exit = sim.Linearizability.ExitCode()
		line.Key = &j.Part.Key
		if line.Detail = j.Violation.Text; len(j.Contradiction.Ops) > 0 {
			line.Detail = ""
		}
		for _, id := range j.Contradiction.Ops {
			op := j.Part.History.Op(id)
			text := j.Part.Model.(linearizability.Describer).Describe(op.Input, op.Output)
			line.Answers = append(line.Answers, answerLine{op.Client, j.Part.Lines[id], text})
		}
		if picture != "" {
			if err := drawHistory(&j, picture); err != nil {
				return err
			}
		}
	}
	if p.code == 0 {
		p.code = line.Exit
	}
	if p.json {
		return internal(campaign.WriteLine(p.stdout, &line))
	}
	_, err = io.WriteString(p.stdout, line.text(&j))
	return internal(err)
}

// text formats the result for a terminal.
func (l *historyLine) text(j *recorded.Judgement) string {
	size := fmt.Sprintf("%d operations on %d keys", l.Operations, l.Keys)
	switch {
	case l.Operations == 1:
		size = "one operation"
	case l.Keys == 1:
		size = fmt.Sprintf("%d operations on one key", l.Operations)
	}
	switch j.Verdict {
	case linearizability.Ok:
		return fmt.Sprintf("%s: linearizable; %s\n", l.File, size)
	case linearizability.Unknown:
		return fmt.Sprintf("%s: no verdict; %s. Too many operations overlap to try every order; record with fewer clients or more keys\n", l.File, size)
	}
	if len(l.Answers) == 0 {
		return fmt.Sprintf("%s: not linearizable in the order of its log; %s\n%s\n", l.File, size, l.Detail)
	}
	text := fmt.Sprintf("%s: not linearizable; %s\n", l.File, size)
	if *l.Key != "" {
		text += fmt.Sprintf("key %s: ", keyText(*l.Key))
	}
	answers := "these answers"
	if len(l.Answers) == 1 {
		answers = "this answer"
	}
	others := "whatever the other operations did"
	if slices.ContainsFunc(j.Part.History.Operations(), func(op linearizability.Operation) bool { return op.Outcome == linearizability.OutcomeRefused }) {
		others += " (refused operations had no effect)"
	}
	text += fmt.Sprintf("no order explains %s, %s:\n", answers, others)
	for _, a := range l.Answers {
		lines := fmt.Sprintf("line %d", a.Lines[0])
		if a.Lines[0] != a.Lines[1] {
			lines = fmt.Sprintf("lines %d and %d", a.Lines[0], a.Lines[1])
		}
		text += fmt.Sprintf("  %s, client %d: %s\n", lines, a.Client, a.Text)
	}
	if !j.Contradiction.Sure {
		text += "The search ran out of steps, so this list may not be minimal.\n"
	}
	return text
}

// keyText returns key, quoted if it contains control characters or anything else that needs escaping.
func keyText(key string) string {
	if quoted := strconv.Quote(key); quoted != `"`+key+`"` {
		return quoted
	}
	return key
}

// drawHistory draws the history up to the first answer that no order explains.
func drawHistory(j *recorded.Judgement, name string) error {
	h, v := j.Part.History, j.Violation
	if len(j.Contradiction.Ops) > 0 {
		h, v.First = h.Until(j.Contradiction.Last), j.Contradiction.Last
	}
	f, err := os.Create(name)
	if err != nil {
		return err
	}
	_, err = linearizability.NewChecker(j.Part.Model).Picture(f, h, v, linearizability.PictureStepsMax)
	return errors.Join(err, f.Close())
}
