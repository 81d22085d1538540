package sim

import (
	"fmt"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/sim/internal/plan"
)

// With Scenario.Attentive hosts act on what their replicas tell them, and know nothing else:
//
//   - A message goes to the address that the replica has told for its receiver. If there is none, or nobody answers there, it goes over a connection
//     that the receiver has opened, if it has. Package server does the same.
//   - A process whose replica was removed ends for good. One whose disk has stalled may start again.
//   - An operator who hears that a leader transfers its leadership of its own accord may ask for the same.
//
// A machine can be reached at an address from the moment on at which the operator asks for it, and at the ones before until he is told that the
// change is committed. So he can move a machine without a moment at which the others cannot find it.

// places are the addresses at which a machine can be reached, in the order in which they were asked for.
type places []string

// foundingAddress is the address of a founding member, if hosts act on addresses.
func (w *world) foundingAddress(id core.ReplicaID) string {
	if !w.scenario.Attentive {
		return ""
	}
	return fmt.Sprintf("m%d", id)
}

// address gives an address to each member that a change adds or updates without one, and opens them all.
func (o *operator) address(change *core.Change) {
	if !o.w.scenario.Attentive {
		return
	}
	for i := range change.Operations {
		op := &change.Operations[i]
		if k := op.ID - 1; moves(op) && k < core.ReplicaID(len(o.w.hosts)) { // a wrong id may have more bits than an int
			if op.Address == "" {
				o.updates++
				op.Address = fmt.Sprintf("m%d.%d", op.ID, o.updates)
			}
			if p := &o.w.hosts[k].places; !slices.Contains(*p, op.Address) {
				*p = append(*p, op.Address)
			}
		}
	}
}

// moved closes the addresses that were replaced by a change that is committed.
func (o *operator) moved(change *core.Change) {
	for i := range change.Operations {
		if op := &change.Operations[i]; moves(op) && o.w.scenario.Attentive {
			p := &o.w.hosts[op.ID-1].places
			*p = (*p)[max(slices.Index(*p, op.Address), 0):]
		}
	}
}

// moves reports whether an operation gives a member an address.
func moves(op *core.Operation) bool {
	return op.Kind == confchange.Update || op.Kind == confchange.AddVoter || op.Kind == confchange.AddLearner
}

// finds reports whether this host has a way to send to another: an address that is right, or else a connection that the other has opened. Without
// the latter, a replica that lags could not answer a leader that has moved, and would never get the entry that says where to.
func (h *host) finds(to int) bool {
	if !h.w.scenario.Attentive {
		return true
	}
	other := &h.w.hosts[to]
	return h.callers>>to&1 != 0 || slices.Contains(other.places, h.members.Member(other.id).Address)
}

// act has an attentive host, or its operator, act on an event.
func (h *host) act(e core.Event) {
	w := h.w
	if !w.scenario.Attentive || w.phase != phaseFaults {
		return
	}
	st := w.stream("attentive", h.index, 0)
	switch {
	case e.Kind == core.EventRemoved && e.Replica == h.id:
		w.queue.push(w.now, eventRetire, uint8(h.index), 0)
	case e.Kind == core.EventDiskStalled && w.source.Chance(st, 1, 2):
		w.queue.push(w.now, eventShutDown, uint8(h.index), h.incarnation)
	case e.Kind == core.EventTransfer && w.source.Chance(st, 1, 2):
		target := e.Replica
		if w.source.Chance(st, 1, 2) {
			target = 0
		}
		w.operator.send(plan.OpTransfer, h.index, core.Change{}, target)
	}
}
