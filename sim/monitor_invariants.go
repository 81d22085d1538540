package sim

import (
	"fmt"

	"github.com/seaworthy-raft/seaworthy/internal/check"
	"github.com/seaworthy-raft/seaworthy/sim/workload"
)

// invariants holds the workload's invariants, and the View that is reused for them.
type invariants struct {
	all  []Invariant
	view View
}

// newInvariants asks the workload for its invariants.
func (cm *clusterMonitor) newInvariants() {
	v, ok := cm.workload.(Invariants)
	if !ok || cm.options.ClientsOnly {
		return
	}
	all := v.Invariants()
	names := map[string]bool{}
	for i := range all {
		switch name := all[i].Name; {
		case name == "":
			cm.misuse(propertyWorkload, fmt.Sprintf("invariant %d of %T has no name", i, cm.workload))
		case names[name]:
			cm.misuse(propertyWorkload, fmt.Sprintf("two invariants of %T are called %q", cm.workload, name))
		case all[i].Check == nil:
			cm.misuse(propertyWorkload, fmt.Sprintf("invariant %q of %T has no Check function", name, cm.workload))
		default:
			names[name] = true
		}
	}
	cm.invariants.all = all
}

// checkInvariants checks the workload's invariants. end becomes View.End.
func (cm *clusterMonitor) checkInvariants(end bool) {
	n := &cm.invariants
	if len(n.all) == 0 || cm.failure != nil {
		return
	}
	n.view.Nanos, n.view.End = cm.now, end
	n.view.Replicas = n.view.Replicas[:0]
	for i := range cm.installed {
		h := &cm.hosts[i]
		o := workload.Observed{ID: h.id, Up: h.replica != nil}
		if o.Up {
			o.Role, o.Term = h.role.role, h.role.term
			o.Applied, o.Machine = h.machine.applied.Index, h.machine.machine
		}
		n.view.Replicas = append(n.view.Replicas, o)
	}
	for i := range n.all {
		if err := n.all[i].Check(&n.view); err != nil {
			cm.fail(Safety, check.Property{Name: n.all[i].Name}, err.Error())
			return
		}
	}
}
