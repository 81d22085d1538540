package check

import (
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/internal/check/spec"
)

// A membership change must end in exactly what was requested: the voters, the learners, and their addresses and
// priorities. The checker computes that from the operations alone, as confchange.OperationKind documents them, and
// keeps it with each configuration.

// An outcome is what a configuration must become once nothing is planned any more. Sets are bit sets by position. known
// holds the addresses and priorities of all members in order of ID, including those that have neither.
type outcome struct {
	voters, learners uint64
	known            []core.Member
}

func (c *Checker) outcomeOf(conf *core.Configuration) outcome {
	return outcome{c.bits(conf.Voters), c.bits(conf.Learners), conf.Members}
}

// bit returns a replica as a bit by position; an id that no machine has is none.
func (c *Checker) bit(id core.ReplicaID) uint64 {
	if k := c.position(id); k >= 0 {
		return 1 << k
	}
	return 0
}

// bits returns a set of replicas as bits by position.
func (c *Checker) bits(set []core.ReplicaID) (b uint64) {
	for _, id := range set {
		b |= c.bit(id)
	}
	return b
}

// after returns the outcome of applying these operations to the configuration before. Earlier plans remain for the
// replicas that the operations do not move, as long as there is a learner to wait for.
func (c *Checker) after(before *configurationRecord, operations []core.Operation) outcome {
	if len(operations) == 0 {
		return before.outcome
	}
	o := c.outcomeOf(&before.conf)
	o.known = slices.Clone(before.outcome.known)
	var planned []confchange.Planned
	waits := false
	for _, p := range before.conf.Planned {
		if !slices.ContainsFunc(operations, func(op core.Operation) bool { return op.ID == p.ID && op.Kind != confchange.Update }) {
			planned = append(planned, p)
			waits = waits || p.Kind == confchange.Promote
		}
	}
	for i := range operations {
		op := &operations[i]
		waits = waits || op.Kind == confchange.AddVoter || op.Kind == confchange.Promote
		if op.Kind == confchange.Update || op.Kind == confchange.AddVoter || op.Kind == confchange.AddLearner {
			o.known = slices.DeleteFunc(o.known, func(m core.Member) bool { return m.ID == op.ID })
			o.known = append(o.known, core.Member{ID: op.ID, Priority: op.Priority, Address: op.Address})
		}
		o.move(op.Kind, c.bit(op.ID))
	}
	for _, p := range planned {
		if waits {
			o.move(p.Kind, c.bit(p.ID))
		}
	}
	return o
}

// move does what an operation does to one replica.
func (o *outcome) move(kind confchange.OperationKind, who uint64) {
	if kind == confchange.Update {
		return
	}
	o.voters, o.learners = o.voters&^who, o.learners&^who
	switch kind {
	case confchange.AddVoter, confchange.Promote:
		o.voters |= who
	case confchange.AddLearner, confchange.Demote:
		o.learners |= who
	}
}

// checkOutcome: a configuration gives its members the addresses and priorities that were asked for and, once nothing is
// planned, the roles.
func (c *Checker) checkOutcome(i int, next *configurationRecord) *violation {
	conf, o := &next.conf, &next.outcome
	n := 0
	for _, m := range o.known {
		if !spec.Has(conf, m.ID) {
			continue
		}
		if got := spec.Member(conf, m.ID); got != m {
			return c.violation(i, PropertyMembersAsked,
				"configuration %v gives replica %d the address %q and priority %d, but it was to have %q and %d",
				next.id, m.ID, got.Address, got.Priority, m.Address, m.Priority)
		}
		if m.Address != "" || m.Priority != 0 {
			n++
		}
	}
	switch {
	case n != len(conf.Members):
		return c.violation(i, PropertyMembersAsked, "configuration %v has %v, but only %v was asked for",
			next.id, conf.Members, o.known)
	case spec.Joint(conf) || len(conf.Planned) > 0:
	case c.bits(conf.Voters) != o.voters || c.bits(conf.Learners) != o.learners:
		return c.violation(i, PropertyMembersAsked,
			"configuration %v ends a change, with %s, but asked for were, as bits by position, the voters %#b and the learners %#b",
			next.id, members(conf), o.voters, o.learners)
	}
	return nil
}
