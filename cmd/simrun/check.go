package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/seaworthy-raft/seaworthy/internal/cli"
	"github.com/seaworthy-raft/seaworthy/internal/hunt"
	"github.com/seaworthy-raft/seaworthy/linearizability"
	"github.com/seaworthy-raft/seaworthy/linearizability/recorded"
	"github.com/seaworthy-raft/seaworthy/sim"
)

// checkGCPercent replaces gcPercent, because a check retains its whole history. It keeps a million operations below
// 1 GB.
const checkGCPercent = 150

// checkOptions has the flags of check.
type checkOptions struct {
	recorded.Options
	picture string
	steps   uint64
}

func (p *program) check() *cobra.Command {
	var o checkOptions
	initial := ""
	cmd := &cobra.Command{
		Use:   "check FILE...",
		Short: "Check a recorded history of any key-value store for linearizability",
		Long: `check reports whether a history is linearizable, that is, whether a single copy
of the data could have given every answer that the clients received. If it is
not, check lists the few answers that contradict each other.

check reads these formats; docs/testing/checking-histories.md has examples.
  JSON     one object per operation, with call, return, op, key and value
  Jepsen   history.edn, history.txt, Jepsen's log, or its events in JSON
  simrun   history.json from the directory of a failing seed

A FILE of - means standard input. The exit code is 0 for a linearizable history,
1 for a violation, 2 for an unreadable file, and 6 if there is no verdict. A
history without any answer that could be wrong gets no verdict.`,
		Example: `  simrun check history.jsonl
  simrun check --picture why.html store/latest/history.edn
  simrun check --initial 0 history.edn
  simrun check --steps 30000000 hard.jsonl`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, names []string) error {
			if o.picture != "" && len(names) > 1 {
				return errors.New("--picture is for a single file")
			}
			if o.steps == 0 {
				return errors.New("--steps must be at least 1")
			}
			if cmd.Flags().Changed("initial") {
				o.Initial = &initial
			}
			if o.picture != "" {
				if err := checkPictureFile(o.picture); err != nil {
					return err
				}
			}
			if os.Getenv("GOGC") == "" {
				defer debug.SetGCPercent(debug.SetGCPercent(checkGCPercent))
			}
			for _, name := range names {
				if err := p.checkFile(name, &o); err != nil {
					return err
				}
			}
			return nil
		},
	}
	cmd.Flags().StringVar(&o.picture, "picture", "", "also draw the violation as an HTML page in this `file`")
	cmd.Flags().StringVar(&initial, "initial", "", "the `value` that every key starts with (default: none)")
	cmd.Flags().Uint64Var(&o.steps, "steps", recorded.StepsMax, "give up on a key after this `number` of search steps")
	return cmd
}

// historyLine is the JSON result for one history.
type historyLine struct {
	Type string `json:"type"`
	File string `json:"file"`
	// Verdict is ok, illegal or unknown. It is also unknown without observations, or if it depends on how the file is understood.
	Verdict      string `json:"verdict"`
	Operations   int    `json:"operations"`
	Answered     int    `json:"answered"`     // the operations with an answer
	Observations int    `json:"observations"` // the answers that could have been wrong
	Keys         int    `json:"keys"`
	// Reordered says why Jepsen's events were not taken in the order of their lines.
	Reordered string `json:"reordered,omitempty"`
	// NamedClients and Skipped list the processes with a name that were, and were not, taken for clients.
	NamedClients []string `json:"named_clients,omitempty"`
	Skipped      []string `json:"skipped,omitempty"`
	// Key is the key whose history is illegal.
	Key *string `json:"key,omitempty"`
	// Detail says why the verdict is unknown, or describes answers that are wrong only in log order.
	Detail string `json:"detail,omitempty"`
	// Answers contradict each other. Source is the latest write of the value that the last of them has found.
	Answers   []answerLine `json:"answers,omitempty"`
	Source    *answerLine  `json:"source,omitempty"`
	Undecided []stallLine  `json:"undecided,omitempty"`
	Exit      int          `json:"exit_code"`

	clientNames map[int]string // see recorded.File
}

// stallLine is a key without a verdict, and the line at which the search stalled.
type stallLine struct {
	Key  string `json:"key"`
	Line int    `json:"line"`
}

// answerLine is one of the answers that contradict each other.
type answerLine struct {
	Client int    `json:"client"` // negative for a client with a name
	Lines  [2]int `json:"lines"`  // of its call and its return; 0 for the write of --initial
	Text   string `json:"text"`
	// Process is the client's name in the file, if that is not a number.
	Process string `json:"process,omitempty"`
}

// checkFile checks one file. The first file that does not pass determines the exit code.
func (p *program) checkFile(name string, o *checkOptions) error {
	in := io.Reader(os.Stdin)
	if name != "-" {
		f, err := os.Open(name)
		if err != nil {
			return err
		}
		defer f.Close()
		in = f
	}
	file, j, err := p.judge(name, in, o)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}

	line := newHistoryLine(name, &file, &j)
	if o.picture != "" && j.Verdict == linearizability.Illegal {
		if err := drawViolation(o.picture, &line, &j); err != nil {
			return err
		}
	}
	if p.code == 0 {
		p.code = line.Exit
	}
	if p.json {
		return cli.Internal(hunt.WriteLine(p.stdout, &line))
	}
	_, err = io.WriteString(p.stdout, line.text(&j, o.steps)+line.notes(&j))
	return cli.Internal(err)
}

// judge reads and checks a history, and shows its progress meanwhile.
func (p *program) judge(name string, in io.Reader, o *checkOptions) (recorded.File, recorded.Judgement, error) {
	progress := &checkProgress{name: cli.Printable(name), in: in}
	stop := progress.show(newStatusLine(p.stderr, false))
	defer stop()

	file, err := recorded.ReadWith(progress, o.Options)
	if err != nil {
		return file, recorded.Judgement{}, err
	}
	j, err := recorded.JudgeWithProgress(file.Parts, o.steps, progress.reach)
	return file, j, err
}

func newHistoryLine(name string, file *recorded.File, j *recorded.Judgement) historyLine {
	evidence := recorded.EvidenceOf(file.Parts)
	line := historyLine{
		Type:         "history",
		File:         name,
		Verdict:      j.Verdict.String(),
		Operations:   evidence.Operations,
		Answered:     evidence.Answered,
		Observations: evidence.Observations,
		Keys:         len(file.Parts),
		Reordered:    file.Reordered,
		NamedClients: slices.Sorted(maps.Values(file.ClientNames)),
		Skipped:      file.Skipped,
		clientNames:  file.ClientNames,
	}

	switch j.Verdict {
	case linearizability.Ok:
		if line.Observations == 0 {
			line.Verdict = linearizability.Unknown.String()
			line.Exit = sim.Unknown.ExitCode()
			line.Detail = line.whyNothingIsChecked()
		}
	case linearizability.Unknown:
		line.Exit = sim.Unknown.ExitCode()
		line.Detail = j.Ambiguity
		for _, place := range j.Undecided {
			line.Undecided = append(line.Undecided, stallLine{Key: place.Part.Key, Line: place.Line()})
		}
	case linearizability.Illegal:
		line.Exit = sim.Linearizability.ExitCode()
		line.Key = &j.Part.Key
		for _, id := range j.Contradiction.Ops {
			line.Answers = append(line.Answers, line.answer(j.Part, id))
		}
		if len(line.Answers) == 0 {
			line.Detail = j.Violation.Text
		} else if j.Contradiction.Source >= 0 {
			line.Source = new(line.answer(j.Part, j.Contradiction.Source))
		}
	}
	return line
}

func (l *historyLine) whyNothingIsChecked() string {
	if l.Answered == 0 {
		return "No operation was answered, so nothing was checked. See whether the clients reach the store."
	}
	return "No read or cas was answered, so nothing was checked: writes alone fit any order."
}

func (l *historyLine) answer(part *recorded.Part, id linearizability.OpID) answerLine {
	op := part.History.Op(id)
	text := part.Model.(linearizability.Describer).Describe(op.Input, op.Output)
	return answerLine{Client: op.Client, Lines: part.Lines[id], Text: text, Process: l.clientNames[op.Client]}
}

// place names the lines and the client of the operation.
func (a *answerLine) place() string {
	client := cmp.Or(keyText(a.Process), strconv.Itoa(a.Client))
	switch {
	case a.Lines[0] == 0:
		return "the start (--initial)"
	case a.Lines[1] == a.Lines[0] || a.Lines[1] == 0:
		return fmt.Sprintf("line %d, client %s", a.Lines[0], client)
	}
	return fmt.Sprintf("lines %d and %d, client %s", a.Lines[0], a.Lines[1], client)
}

// text formats the result for a terminal.
func (l *historyLine) text(j *recorded.Judgement, steps uint64) string {
	file := cli.Printable(l.File)
	size := fmt.Sprintf("%d operations on %d keys", l.Operations, l.Keys)
	switch {
	case l.Operations == 1:
		size = "one operation"
	case l.Keys == 1:
		size = fmt.Sprintf("%d operations on one key", l.Operations)
	}
	switch {
	case j.Ambiguity != "" || (j.Verdict == linearizability.Ok && l.Observations == 0):
		return fmt.Sprintf("%s: no verdict; %s\n%s\n", file, size, l.Detail)
	case j.Verdict == linearizability.Ok:
		return fmt.Sprintf("%s: linearizable; %s\n%d answered, of which %d could have been wrong\n",
			file, size, l.Answered, l.Observations)
	case j.Verdict == linearizability.Unknown:
		return fmt.Sprintf("%s: no verdict; %s\n%s", file, size, l.stallsText(steps))
	case len(l.Answers) == 0:
		return fmt.Sprintf("%s: not linearizable in the order of its log; %s\n%s\n", file, size, l.Detail)
	}

	text := fmt.Sprintf("%s: not linearizable; %s\n%s:\n", file, size, l.claim(j))
	shown := j.Contradiction.Shown()
	if earlier := len(l.Answers) - len(shown); earlier > 0 {
		text += fmt.Sprintf("  (%d earlier answers, which --json lists)\n", earlier)
	}
	for _, id := range shown {
		a := l.answer(j.Part, id)
		text += fmt.Sprintf("  %s: %s\n", a.place(), a.Text)
	}
	if l.Source != nil {
		text += fmt.Sprintf("The latest write of the value found at line %d is at %s: %s\n",
			j.Part.Lines[j.Contradiction.Last][1], l.Source.place(), l.Source.Text)
	}
	if !j.Contradiction.Sure {
		text += "The search ran out of steps, so this list may not be minimal.\n"
	}
	return text
}

// notes returns the lines that follow the result, about assumptions that may have decided it.
func (l *historyLine) notes(j *recorded.Judgement) (text string) {
	if l.Reordered != "" {
		text += fmt.Sprintf("Note: %s.\n", l.Reordered)
	}
	if len(l.NamedClients) > 0 {
		text += fmt.Sprintf("Note: these processes were taken for clients: %s.\n", namesText(l.NamedClients))
	}
	if len(l.Skipped) > 0 {
		text += fmt.Sprintf("Note: these processes use no register, and were skipped: %s.\n", namesText(l.Skipped))
	}
	if mayHaveFoundInitialValue(j) {
		text += "If the key had a value before the history began, give it with --initial.\n"
	}
	return text
}

// namesShown is how many names of processes a terminal lists.
const namesShown = 10

func namesText(names []string) string {
	var shown []string
	for _, name := range names[:min(len(names), namesShown)] {
		shown = append(shown, keyText(name))
	}
	if len(names) > namesShown {
		shown = append(shown, fmt.Sprintf("and %d more", len(names)-namesShown))
	}
	return strings.Join(shown, ", ")
}

// mayHaveFoundInitialValue reports whether a violation is a single answer, which no acknowledged write precedes.
func mayHaveFoundInitialValue(j *recorded.Judgement) bool {
	if len(j.Contradiction.Ops) != 1 || j.Part.Initial {
		return false
	}
	_, isRegister := j.Part.Model.(linearizability.Register)
	call := j.Part.History.Op(j.Contradiction.Last).Call.Event
	return isRegister && !slices.ContainsFunc(j.Part.History.Operations(), func(op linearizability.Operation) bool {
		earlier := op.Outcome == linearizability.OutcomeKnown && op.Return.Event < call
		return earlier && len(op.Input) > 0 && linearizability.RegisterOp(op.Input[0]) == linearizability.RegisterWrite
	})
}

// claim says what the listed answers prove.
func (l *historyLine) claim(j *recorded.Judgement) string {
	answers := "these answers"
	if len(l.Answers) == 1 {
		answers = "this answer"
	}
	text := fmt.Sprintf("%sno order explains %s, whichever other operations took effect", keyPrefix(*l.Key), answers)
	if assumed := withoutEffect(j.Part); len(assumed) > 0 {
		text += fmt.Sprintf(" (%s had no effect)", strings.Join(assumed, " and "))
	}
	return text
}

// withoutEffect names the kinds of operation in a part that a counterexample assumes to have had no effect.
func withoutEffect(part *recorded.Part) []string {
	isRefused := func(op linearizability.Operation) bool { return op.Outcome == linearizability.OutcomeRefused }
	isFailed := func(op linearizability.Operation) bool {
		if op.Outcome != linearizability.OutcomeKnown || len(op.Output) > 0 || len(op.Input) == 0 {
			return false
		}
		kind := linearizability.RegisterOp(op.Input[0])
		return kind == linearizability.RegisterCompareAndSet || kind == linearizability.RegisterCreate
	}

	var kinds []string
	ops := part.History.Operations()
	if slices.ContainsFunc(ops, isRefused) {
		kinds = append(kinds, "refused operations")
	}
	_, isRegister := part.Model.(linearizability.Register)
	if isRegister && slices.ContainsFunc(ops, isFailed) {
		kinds = append(kinds, "failed comparisons")
	}
	return kinds
}

// stallsShown is how many keys without a verdict a terminal lists.
const stallsShown = 10

func (l *historyLine) stallsText(steps uint64) string {
	text := ""
	for _, s := range l.Undecided[:min(len(l.Undecided), stallsShown)] {
		text += fmt.Sprintf("%sthe search stalled at line %d\n", keyPrefix(s.Key), s.Line)
	}
	if more := len(l.Undecided) - stallsShown; more > 0 {
		text += fmt.Sprintf("(and %d more; --json lists all keys)\n", more)
	}
	return text + fmt.Sprintf("Raise --steps above %d, or see \"Hard cases\" in docs/testing/checking-histories.md.\n", steps)
}

// keyPrefix returns the start of a line about a key. It is empty for a history without keys.
func keyPrefix(key string) string {
	if key == "" {
		return ""
	}
	return "key " + keyText(key) + ": "
}

// keyText returns key, quoted if it contains control characters or anything else that needs escaping.
func keyText(key string) string {
	if quoted := strconv.Quote(key); quoted != `"`+key+`"` {
		return quoted
	}
	return key
}
