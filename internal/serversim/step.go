package serversim

import (
	"fmt"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/engine"
	"github.com/seaworthy-raft/seaworthy/internal/engine/streams"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
)

// Step is a step of the plan in progress.
type Step struct {
	plan.Step
	world   *World
	cluster *Cluster
	// Node is the machine that the step has selected. set is the cluster or, on hosts, one of the groups.
	Node *Node
	set  ReplicaSet
	// hit is the moment that the step has waited for, if any.
	hit engine.Hit
}

// NewStep selects the target of a step whose time has come.
func (w *World) NewStep(planned plan.Step) *Step {
	s := &Step{Step: planned, world: w, cluster: w.current(), set: AnyOf(w, w.deployment.Sets())}
	if planned.Target == plan.Leader || plan.RowOf(planned.Kind).Target == plan.Replica {
		s.Node = w.target(s.set, planned.Target)
	} else {
		s.Node = s.cluster.target(planned.Target)
	}
	return s
}

// Run carries the step out, and returns when it has ended.
func (s *Step) Run() {
	w, row := s.world, plan.RowOf(s.Kind)
	name := plan.Name(s.Step)
	if row.Target == plan.Machine || row.Target == plan.Replica {
		name += fmt.Sprint(" at ", s.Node)
		s.Node.noteStruck()
	}
	w.Logf("%s for %v", name, s.For)
	defer w.Logf("%s ends", name)

	if w.Plan.Dense {
		time.AfterFunc(s.For-w.drawLead(), w.volley)
	}

	switch row.Impairs {
	case plan.ItsMachine:
		defer w.Impair(s.Node.Slot)()
	case plan.AllMachines:
		defer w.ImpairAll()()
	}
	if action := w.deployment.Action(s.Kind); action != nil {
		action(s)
		return
	}
	actions[s.Kind](s)
}

// Then carries out another kind of step at a node, in any form, as a part of s.
func (s *Step) Then(kind plan.Kind, n *Node, d time.Duration) {
	next := *s
	next.Step = plan.Step{Kind: kind, Form: plan.RowOf(kind).DrawForm(s.world.NewRandom()), For: d}
	next.Node = n
	next.Run()
}

// Is reports whether the step has a form of its row.
func (s *Step) Is(form string) bool { return plan.Is(s.Step, form) }

// ByForm returns the value for the form that a step has. The keys must be all forms of one choice.
func ByForm[T any](s *Step, values map[string]T) T {
	for form, value := range values {
		if s.Is(form) {
			return value
		}
	}
	panic("no value for the step " + plan.Name(s.Step))
}

// Ending returns how the step stops a process.
func (s *Step) Ending() Ending {
	return ByForm(s, map[string]Ending{"killed": Kill, "powered-off": PowerOff, "shut-down": ShutDown})
}

// last keeps a fault that has just begun in effect for the step's duration, and then calls the functions that end it.
func (s *Step) last(ends ...func()) {
	s.hit.Begun()
	Sleep(s.world.Context(), s.For)
	for _, end := range ends {
		end()
	}
}

// replica returns the replica that the step has selected, or nil while that does not serve.
func (s *Step) replica() *Replica { return s.set.ReplicaAt(s.Node) }

func (s *Step) site() streams.Site { return streams.Site(s.Node.Slot) }

// AnyOf draws an element.
func AnyOf[T any](w *World, from []T) T { return from[w.IntN(len(from))] }

// Without returns a copy of nodes that lacks some.
func Without(nodes []*Node, some ...*Node) []*Node {
	return slices.DeleteFunc(slices.Clone(nodes), func(n *Node) bool { return slices.Contains(some, n) })
}
