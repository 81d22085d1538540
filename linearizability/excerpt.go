package linearizability

import (
	"fmt"
	"math"
	"slices"
)

// Excerpt is a short part of a history, in log order: the operations related to a violation, or the last ones before a
// given time.
type Excerpt struct {
	// Before describes the state before the first operation; "" if the model describes nothing.
	Before     string
	Operations []Explained
}

// Explained is one operation of an Excerpt, with the model's description of it.
type Explained struct {
	ID   OpID
	Text string // the request and the answer
	// State is the state after it, or "" if it did not change.
	State string
	// Wrong reports whether the operation is part of the violation.
	Wrong bool
	// Note explains the operation's role in the violation, if it is known.
	Note string
	// LeftOut is the number of operations omitted between the previous one and this one.
	LeftOut int
}

// excerptBefore is how many operations are shown before each operation of the violation. None are shown after the last
// one, because the model cannot determine the state there.
const excerptBefore = 14

// Excerpt returns the operations that explain the violation v. If v names no operation, it returns the last operations
// called up to the time nanos. If the model is a Grouper, operations on keys unrelated to the violation are omitted.
func (c *Checker) Excerpt(h *History, v Violation, nanos uint64) (*Excerpt, error) {
	model, order := c.model, c.approximateOrder(h)
	about := []OpID{}
	for _, id := range [...]OpID{v.First, v.Second} {
		if id >= 0 && !slices.Contains(about, id) {
			about = append(about, id)
			if !slices.Contains(order, id) { // refused: it has no place in the log
				order = append(order, id)
			}
		}
	}
	if len(about) == 0 {
		order = slices.DeleteFunc(order, func(id OpID) bool { return h.ops[id].Call.Nanos > nanos })
	} else if groups, err := c.groups(h); err != nil {
		return nil, err
	} else if i := slices.IndexFunc(groups, func(g []bool) bool { return g[about[0]] }); i >= 0 {
		model = c.model.(Grouper).Group()
		order = slices.DeleteFunc(order, func(id OpID) bool { return !groups[i][id] && !slices.Contains(about, id) })
	}
	shown := make([]bool, len(order))
	mark := func(at int) {
		for i := max(0, at-excerptBefore); i <= at; i++ {
			shown[i] = true
		}
	}
	for _, id := range about {
		mark(slices.Index(order, id))
	}
	missed := OpID(-1)
	if v.Kind == ViolationAnswer && v.Until != 0 {
		is := func(id OpID) bool { p := h.ops[id].Point; return p.Kind == PointWrite && p.Index == v.Until }
		if i := slices.IndexFunc(order, is); i >= 0 {
			missed, shown[i] = order[i], true
		}
	}
	if len(about) == 0 && len(order) > 0 {
		mark(len(order) - 1)
	}
	x, err := explain(model, h, order, shown)
	if err != nil {
		return nil, err
	}
	for i := range x.Operations {
		switch e := &x.Operations[i]; {
		case v.Kind == ViolationOrder && e.ID == v.First:
			e.Wrong, e.Note = true, "answered before the other was called, but later in the log"
		case v.Kind == ViolationOrder && e.ID == v.Second:
			e.Wrong, e.Note = true, "called after the other was answered, but earlier in the log"
		case slices.Contains(about, e.ID):
			e.Wrong, e.Note = true, v.Kind.String()
			if v.Kind == ViolationAnswer && h.ops[v.First].Outcome != OutcomeKnown {
				e.Note = "unanswered, and rejected by the model"
			}
		case e.ID == missed:
			e.Note = "the wrong answer was right until this"
		}
	}
	return x, nil
}

// explain runs the operations through the model, and describes those that are shown.
func explain(model Model, h *History, order []OpID, shown []bool) (*Excerpt, error) {
	describer, _ := model.(Describer)
	describe := func(state any) string {
		if describer == nil {
			return clip(fmt.Sprint(state), pictureStateMax)
		}
		return clip(describer.DescribeState(state), pictureStateMax)
	}
	x := &Excerpt{}
	run := &stepper{model: model, budget: math.MaxUint64}
	state, text, leftOut := model.Init(), "", 0
	last := -1
	for i := range shown {
		if shown[i] {
			last = i
		}
	}
	for i, id := range order[:last+1] {
		if shown[i] && len(x.Operations) == 0 {
			text = describe(state)
			x.Before = text
		}
		op := &h.ops[id]
		next, ok := run.step(state, op)
		if !ok && op.Outcome != OutcomeRefused {
			asked := *op // Its answer is wrong, so step by its input alone.
			asked.Output = nil
			if n, can := run.step(state, &asked); can {
				next = n
			} else {
				next = state
			}
		}
		if run.err != nil {
			return nil, run.err
		}
		if op.Outcome != OutcomeRefused {
			state = next
		}
		if !shown[i] {
			leftOut++
			continue
		}
		e := Explained{ID: id, LeftOut: leftOut}
		leftOut = 0
		if describer != nil {
			e.Text = clip(describer.Describe(op.Input, op.Output), pictureTextMax)
		} else {
			e.Text = clip(fmt.Sprintf("%q", op.Input), pictureTextMax)
			if op.Output != nil {
				e.Text += clip(fmt.Sprintf(" -> %q", op.Output), pictureTextMax)
			}
		}
		if now := describe(state); now != text {
			e.State, text = now, now
		}
		x.Operations = append(x.Operations, e)
	}
	return x, nil
}
