// Package story tells a failure by its causes. It starts from the step in which a property was violated, and from the
// entries, votes and reads that the violation names, and follows them back through the trace: who appended an entry, who
// stored it, which message was lost, who was elected, and which message decided.
//
// The rules know Raft, but no property and no bug. The same run always gives the same story.
package story

import (
	"cmp"
	"slices"

	"github.com/seaworthy-raft/seaworthy/sim"
)

// A Story is the events that led to a failure.
type Story struct {
	Events []Event // in the order of the run
	// State describes the replica at fault just before the last step, or is empty.
	State []string
}

// An Event is one sentence of a story.
type Event struct {
	Step uint64
	At   uint64 // virtual time in nanoseconds
	Text string
}

// A story has at most eventsMax events, which fit on a screen with the violation. Background is added only up to
// eventsUsual.
const (
	eventsMax   = 16
	eventsUsual = 12
)

// Tell returns the story of the failure, or nil if it has none. That is so if the failure is not the act of a step, as
// when a cluster fails to recover. The run must have ended.
func (r *Recorder) Tell() *Story {
	r.finish()
	deciding := r.decidingTurns()
	if len(deciding) == 0 {
		return nil
	}

	last := deciding[len(deciding)-1]
	c := &causes{history: r.history.upTo(last), byTurn: map[*turn]*fact{}}
	c.collect(deciding, parseNames(r.failure.Detail))

	s := &Story{Events: merge(c.choose())}
	first := deciding[0]
	if first.before.up {
		s.State = append(s.State, first.before.describe(first.replica))
	}
	if r.progress != "" {
		s.State = append(s.State, r.progress)
	}
	return s
}

// decidingTurnsMax is how many turns of the last step are shown. With an instant disk and state machine, one message can
// cause many.
const decidingTurnsMax = 3

// decidingTurns returns the turns in which the failure happened, all of one replica.
func (r *Recorder) decidingTurns() []*turn {
	f := r.failure
	if f == nil || r.verdict == sim.Liveness {
		return nil
	}
	if r.verdict == sim.Linearizability {
		return r.answerTurns()
	}

	// The check of one replica can fail because of what another has done.
	turns := r.turnsOf(f.Step, f.Replica)
	if n := len(r.turns); len(turns) == 0 && n > 0 {
		turns = slices.DeleteFunc(r.turnsOf(f.Step, r.turns[n-1].replica), (*turn).idle)
	}
	if len(turns) == 0 {
		return nil
	}

	eventful := slices.DeleteFunc(slices.Clone(turns), (*turn).idle)
	if len(eventful) == 0 {
		return turns[len(turns)-1:]
	}
	if extra := len(eventful) - decidingTurnsMax; extra > 0 {
		eventful = slices.Delete(eventful, 1, 1+extra)
	}
	return eventful
}

// turnsOf returns the turns of a replica in a step, up to the violation. The event of a task follows its work, and so a
// violation during that work.
func (r *Recorder) turnsOf(step uint64, replica int) (turns []*turn) {
	for _, t := range r.turns {
		during := t.input.Kind == sim.TraceTask && t.serial == r.failedAt+2
		later := r.failedAt != 0 && t.serial > r.failedAt && !during
		if t.step == step && t.replica == replica && !later {
			turns = append(turns, t)
		}
	}
	return turns
}

// answerTurns returns the turn that answered the last operation of a wrong history.
func (r *Recorder) answerTurns() []*turn {
	t := r.latest(func(t *turn) bool {
		return slices.ContainsFunc(t.answers, func(a answer) bool { return a.applied && a.request == r.returned })
	})
	if t == nil {
		return nil
	}
	return []*turn{t}
}

// merge puts facts in the order of the run, and joins neighbours that say the same of several replicas.
func merge(facts []*fact) (events []Event) {
	slices.SortFunc(facts, func(a, b *fact) int { return cmp.Or(cmp.Compare(a.serial, b.serial), cmp.Compare(a.found, b.found)) })

	// A sync that is shown in full needs no second sentence.
	all := slices.Clone(facts)
	facts = slices.DeleteFunc(facts, func(f *fact) bool {
		return f.stored != "" && slices.ContainsFunc(all, func(g *fact) bool { return g.turn != nil && g.serial == f.serial })
	})

	for len(facts) > 0 {
		f, n := facts[0], 1
		text := f.sentence()
		if f.stored != "" {
			replicas := []int{f.replica}
			for ; n < len(facts) && facts[n].stored == f.stored; n++ {
				replicas = append(replicas, facts[n].replica)
			}
			text = storedText(replicas, f.stored)
			f = facts[n-1]
		}
		events = append(events, Event{Step: f.step, At: f.at, Text: text})
		facts = facts[n:]
	}
	return events
}
