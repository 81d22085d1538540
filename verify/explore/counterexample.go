package explore

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/verify/corescript"
	"github.com/seaworthy-raft/seaworthy/verify/model"
)

// Counterexample is a shortest path to a violation.
type Counterexample struct {
	Property  string `json:"property"`
	Statement string `json:"statement"`
	Detail    string `json:"detail"`
	// Steps is the length of the path. It does not count deliveries that change no replica.
	Steps    int     `json:"steps"`
	Timeline []Event `json:"timeline"`
	// Script is in the language of core/testdata, and fails at its last command.
	Script string `json:"script"`
}

// Event is one command of a counterexample, with what it made the replicas do.
type Event struct {
	Command string   `json:"command"`
	Output  []string `json:"output"`
}

// event is a move, or a delivery that a reduction has taken along with one.
type event struct {
	move move
	node *model.Node // to which it happens, as it was before
}

// origin says how a message first came into the set.
type origin struct {
	order int // among all origins
	after int // the number of moves before it
	cause uint16
	how   effectKind
}

// events returns the moves of a path together with the echoes that they depend on. Every delivery in the result is of a
// message that was really sent: a merged request is replaced by one that it stood for.
func (s *space) events(path []move) []event {
	x, origins, done := newExpander(s), map[uint16]origin{}, 0
	x.origin = func(m, cause uint16, how effectKind) {
		if _, ok := origins[m]; !ok {
			origins[m] = origin{len(origins), done, cause, how}
		}
	}
	x.initial()
	moves := make([]event, len(path))
	for i, m := range path {
		x.load(x.store(nil))
		moves[i], done = event{m, x.from.replicas[m.place()].node}, i+1
		x.take(m)
	}

	type echo struct {
		origin
		message uint16
	}
	var echoes []echo
	var need func(m uint16) uint16
	need = func(m uint16) uint16 {
		switch o := origins[m]; {
		case o.how == effectMerged:
			return need(o.cause)
		case o.how == effectEcho && !slices.ContainsFunc(echoes, func(e echo) bool { return e.origin == o }):
			message := need(o.cause)
			echoes = append(echoes, echo{o, message})
		}
		return m
	}
	for i, m := range path {
		if m.input().kind() == inputDeliver {
			moves[i].move = moveOf(m.place(), choice{input: input(need(uint16(m.input())))})
		}
	}
	slices.SortFunc(echoes, func(a, b echo) int { return a.order - b.order })
	var all []event
	for i, m := range moves {
		for ; len(echoes) > 0 && echoes[0].after == i; echoes = echoes[1:] {
			e := echoes[0].message
			all = append(all, event{move: moveOf(s.receiver(e), choice{input: input(e)})})
		}
		all = append(all, m)
	}
	return all
}

// write runs a path as a script, on a new cluster and without any of the search's tables.
func (s *space) write(path []move) *scriptWriter {
	w := newScriptWriter(s.scope)
	events := s.events(path)
	for i := 0; i < len(events) && w.err == nil; i++ {
		in := events[i].move.input()
		if in.kind() != inputDeliver {
			w.run(s.commands(events[i].node, in)...)
			continue
		}
		m := s.message(uint16(in))
		again := slices.ContainsFunc(events[i+1:], func(e event) bool {
			return e.move.input().kind() == inputDeliver && s.alike(m, s.message(uint16(e.move.input())))
		})
		w.deliver(func(sent *core.Message) bool { return s.alike(m, sent) }, again)
	}
	return w
}

// counterexample writes a path that ends in a violation, which is reported only if it happens in the script too.
func (s *space) counterexample(path []move, want *model.Violation) (*Counterexample, error) {
	w := s.write(path)
	if w.err == nil { // The violation may be of the check that the search makes after a step.
		last := "deadline"
		if m := path[len(path)-1]; m.input().kind() != inputTick {
			last = fmt.Sprint("deadline ", s.ids[m.place()])
		}
		w.run(last)
	}
	var v *model.Violation
	if !errors.As(w.err, &v) {
		return nil, fmt.Errorf("%w: the search found that %v, but its path does not show that as a script (%v):\n%s",
			ErrInternal, want, w.err, corescript.Format(w.blocks))
	}
	return w.counterexample(v, len(path)), nil
}

// alike reports whether two messages are the same, apart from what the rejection of a merged request echoes.
func (s *space) alike(a, b *core.Message) bool {
	hash := func(m core.Message) uint64 {
		if v := &m.RequestVoteResponse; !v.Granted && (v.For < m.Term || (v.Pre && v.For == m.Term)) {
			v.For, v.Round = 0, 0
		}
		return s.hashers[0].Message(&m)
	}
	return hash(*a) == hash(*b)
}

// inStart returns the counterexample for a violation in the script with which a scope begins.
func inStart(scope *Scope, v *model.Violation) *Counterexample {
	w := newScriptWriter(scope)
	w.timeline = w.start
	return w.counterexample(v, 0)
}

// scriptWriter runs commands, and records them with their output, until one fails.
type scriptWriter struct {
	scope    *Scope
	cluster  corescript.Cluster
	blocks   []corescript.Block
	start    []Event // the commands of the start that print something, or fail
	timeline []Event // the commands after the start
	err      error
}

// newScriptWriter runs the start of a scope.
func newScriptWriter(scope *Scope) *scriptWriter {
	w := &scriptWriter{scope: scope, timeline: []Event{}}
	for _, b := range corescript.Parse(scope.script()) {
		if w.err != nil || len(b.Input) == 0 {
			continue
		}
		b.Output = nil
		for i := 0; i < len(b.Input) && w.err == nil; i++ {
			var output []string
			output, w.err = w.cluster.Command(b.Input[i])
			if len(output) > 0 || w.err != nil {
				b.Output, w.start = append(b.Output, output...), append(w.start, Event{b.Input[i], append([]string{}, output...)})
			}
		}
		w.blocks = append(w.blocks, b)
	}
	return w
}

func (w *scriptWriter) run(commands ...string) {
	for _, command := range commands {
		if w.err == nil {
			output := []string{}
			lines, err := w.cluster.Command(command)
			output, w.err = append(output, lines...), err
			w.blocks = append(w.blocks, corescript.Block{Input: []string{command}, Output: output})
			w.timeline = append(w.timeline, Event{command, output})
		}
	}
}

// deliver delivers the first message in flight that is wanted. If keep is set, the message also stays in flight.
func (w *scriptWriter) deliver(wanted func(*core.Message) bool, keep bool) {
	flight := w.cluster.Flight()
	i := slices.IndexFunc(flight, func(m core.Message) bool { return wanted(&m) })
	if i < 0 {
		w.err = errors.New("the next message is not in flight")
		return
	}
	m, before, after := &flight[i], 0, 0
	for j := range flight {
		switch o := &flight[j]; {
		case o.From != m.From || o.To != m.To || o.Name() != m.Name():
		case j < i:
			before++
		case j > i:
			after++
		}
	}
	command := "deliver"
	if keep {
		command += " keep"
	}
	command += fmt.Sprintf(" from=%d to=%d kind=%s", m.From, m.To, m.Name())
	if before > 0 {
		command += fmt.Sprintf(" skip=%d", before)
	}
	if after > 0 {
		command += " n=1"
	}
	w.run(command)
}

func (w *scriptWriter) counterexample(v *model.Violation, steps int) *Counterexample {
	var text strings.Builder
	fmt.Fprintf(&text, "# A counterexample from simrun explore, in scope %s.\n# %s\n", w.scope.Name, strings.ReplaceAll(v.Error(), "\n", " "))
	for _, b := range w.blocks {
		text.WriteString("\n" + corescript.Format([]corescript.Block{{Input: b.Input, Output: b.Output}}))
	}
	return &Counterexample{v.Property.Name, v.Property.Statement, v.Detail, steps, w.timeline, text.String()}
}
