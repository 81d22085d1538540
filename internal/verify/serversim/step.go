package serversim

import (
	"fmt"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/verify/engine"
	"github.com/seaworthy-raft/seaworthy/internal/verify/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/internal/verify/streams"
)

// step is a step of the plan in progress.
type step struct {
	plan.Step
	world   *World
	cluster *Cluster
	// node is the machine that the step has selected. set is the cluster or, on hosts, one of the groups.
	node *node
	set  replicaSet
	// hit is the moment that the step has waited for, if any.
	hit engine.Hit
}

// newStep selects the target of a step whose time has come.
func (w *World) newStep(planned plan.Step) *step {
	s := &step{Step: planned, world: w, cluster: w.current(), set: anyOf(w, w.deployment.sets())}
	if planned.Target == plan.Leader || plan.RowOf(planned.Kind).Target == plan.Replica {
		s.node = w.target(s.set, planned.Target)
	} else {
		s.node = s.cluster.target(planned.Target)
	}
	return s
}

// run carries the step out, and returns when it has ended.
func (s *step) run() {
	w, row := s.world, plan.RowOf(s.Kind)
	name := plan.Name(s.Step)
	if row.Target == plan.Machine || row.Target == plan.Replica {
		name += fmt.Sprint(" at ", s.node)
	}
	w.Logf("%s for %v", name, s.For)
	defer w.Logf("%s ends", name)

	if !row.Harmless {
		w.disturbed.Store(true)
	}
	switch row.Impairs {
	case plan.ItsMachine:
		defer w.impair(s.node.slot)()
	case plan.AllMachines:
		defer w.impairAll()()
	}
	if action := groupActions[s.Kind]; action != nil && w.fleet != nil {
		action(s)
		return
	}
	actions[s.Kind](s)
}

// then carries out another kind of step at a node, in any form, as a part of s.
func (s *step) then(kind plan.Kind, n *node, d time.Duration) {
	next := *s
	next.Step = plan.Step{Kind: kind, Form: plan.RowOf(kind).DrawForm(s.world.NewRandom()), For: d}
	next.node = n
	next.run()
}

// is reports whether the step has a form of its row.
func (s *step) is(form string) bool { return plan.Is(s.Step, form) }

// byForm returns the value for the form that a step has. The keys must be all forms of one choice.
func byForm[T any](s *step, values map[string]T) T {
	for form, value := range values {
		if s.is(form) {
			return value
		}
	}
	panic("no value for the step " + plan.Name(s.Step))
}

// ending returns how the step stops a process.
func (s *step) ending() ending {
	return byForm(s, map[string]ending{"killed": kill, "powered-off": powerOff, "shut-down": shutDown})
}

// last keeps a fault that has just begun in effect for the step's duration, and then calls the functions that end it.
func (s *step) last(ends ...func()) {
	s.hit.Begun()
	Sleep(s.world.Context(), s.For)
	for _, end := range ends {
		end()
	}
}

// replica returns the replica that the step has selected, or nil while that does not serve.
func (s *step) replica() *Replica { return s.set.replicaAt(s.node) }

func (s *step) site() streams.Site { return streams.Site(s.node.slot) }

func anyOf[T any](w *World, from []T) T { return from[w.IntN(len(from))] }
