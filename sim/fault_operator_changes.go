package sim

import (
	"fmt"
	"slices"
	"strings"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/sim/internal/plan"
)

// operations draws the operations of a change to the configuration c. It returns nil if there is nothing to request.
func (o *operator) operations(kind plan.Request, at int, c *core.Configuration) []core.Operation {
	w := o.w
	var ops []core.Operation
	used := uint64(0)
	add := func(kind confchange.OperationKind, id core.ReplicaID) {
		if id != 0 && used>>id&1 == 0 {
			used |= 1 << id
			ops = append(ops, core.Operation{Kind: kind, ID: id})
		}
	}
	next := c.HighestID()
	grow := func(kind confchange.OperationKind) bool {
		if !o.mayInstall(int(next)) {
			return false
		}
		next++
		add(kind, next)
		o.install(int(next) - 1)
		return true
	}
	few := len(c.Voters) <= 2
	switch kind {
	case plan.OpAddVoter:
		if !grow(confchange.AddVoter) {
			add(confchange.Promote, o.anyOf(c.Learners))
		}
	case plan.OpAddLearner:
		if !grow(confchange.AddLearner) {
			add(confchange.Demote, o.anyOf(c.Voters))
		}
	case plan.OpPromote:
		add(confchange.Promote, o.anyOf(c.Learners))
	case plan.OpDemote:
		add(confchange.Demote, o.anyOf(c.Voters))
	case plan.OpRemove:
		switch {
		case few && len(c.Learners) > 0:
			add(confchange.Remove, o.anyOf(c.Learners))
		default:
			add(confchange.Remove, o.member(c))
		}
	case plan.OpRemoveLeader:
		id := w.hosts[at].replica.Leader()
		if l := w.leader(); l >= 0 {
			id = w.hosts[l].id
		}
		if c.Has(id) {
			add(confchange.Remove, id)
		}
	case plan.OpReplace:
		for k := 1 + w.source.Choose(o.details, 3); k > 0; k-- {
			if grow(confchange.AddVoter) {
				add(confchange.Remove, o.anyOf(c.Voters))
			} else {
				add(confchange.Promote, o.anyOf(c.Learners))
				add(confchange.Demote, o.anyOf(c.Voters))
			}
		}
	case plan.OpShuffle:
		for _, id := range c.Voters {
			if w.source.Choose(o.details, 3) == 1 {
				add(confchange.Demote, id)
			}
		}
		for _, id := range c.Learners {
			switch w.source.Choose(o.details, 6) {
			case 1, 2, 3:
				add(confchange.Promote, id)
			case 4:
				add(confchange.Remove, id)
			}
		}
	case plan.OpUpdate:
		add(confchange.Update, o.member(c))
		o.updates++
		for i := range ops {
			ops[i].Address = fmt.Sprintf("m%d.%d", ops[i].ID, o.updates)
			ops[i].Priority = uint8(w.source.Choose(o.details, 4))
			switch w.source.Choose(w.stream("operator/fields", 0, 0), 4) {
			case 1:
				ops[i].Address = ""
			case 2:
				ops[i].Priority = 0
			}
		}
	case plan.OpInvalid:
		return o.invalidChange(c)
	}
	if few && w.source.Choose(o.details, 4) != 1 && !keepsVoters(ops) {
		return nil
	}
	if begun, err := c.Begin(ops); err == nil {
		if end := begun.Enter(); len(end.Voters) > votersMost || len(begun.Voters) > votersMost {
			return nil
		}
	}
	return ops
}

// keepsVoters reports whether no replica is removed or demoted.
func keepsVoters(ops []core.Operation) bool {
	for i := range ops {
		if k := ops[i].Kind; k == confchange.Remove || k == confchange.Demote {
			return false
		}
	}
	return true
}

// invalidChange returns a change that a leader must refuse, provided that its configuration is still c.
func (o *operator) invalidChange(c *core.Configuration) []core.Operation {
	nobody := core.ReplicaID(len(o.w.hosts) + 1)
	switch o.w.source.Choose(o.details, 11) {
	case 1:
		return []core.Operation{{Kind: confchange.Remove, ID: nobody}}
	case 2:
		return []core.Operation{{Kind: confchange.AddVoter, ID: 1}} // ID 1 has been used, and IDs are never reused
	case 3:
		return []core.Operation{{Kind: confchange.Promote, ID: nobody}, {Kind: confchange.Promote, ID: nobody}}
	case 4:
		return []core.Operation{{Kind: confchange.Demote, ID: nobody}}
	case 5:
		// No voter would be left.
		var ops []core.Operation
		for _, id := range c.Voters {
			ops = append(ops, core.Operation{Kind: confchange.Remove, ID: id})
		}
		return ops
	case 6:
		return []core.Operation{{Kind: confchange.AddLearner}}
	case 7:
		// If c has no members, the founding configuration meets the condition too, because both have the zero EntryID.
		highest := max(c.HighestID(), core.ReplicaID(o.w.scenario.Replicas))
		return []core.Operation{{Kind: confchange.AddLearner, ID: highest + confchange.IDLeapMax + 1}}
	case 8:
		someone := o.anyOf(c.Voters)
		return []core.Operation{{Kind: confchange.Update, ID: someone}, {Kind: confchange.Demote, ID: someone}}
	case 9:
		return []core.Operation{{Kind: confchange.Update, ID: o.anyOf(c.Voters),
			Address: strings.Repeat("a", confchange.AddressBytesMax+1)}}
	case 10:
		ops := make([]core.Operation, 2*confchange.VotersMax+1)
		for i := range ops {
			ops[i] = core.Operation{Kind: confchange.AddVoter, ID: c.HighestID() + core.ReplicaID(i) + 1}
		}
		return ops
	default:
		return []core.Operation{{Kind: confchange.Update, ID: nobody}}
	}
}

// mayInstall reports whether the machine at position i can be added as a new replica.
func (o *operator) mayInstall(i int) bool {
	return i < len(o.w.hosts) && !o.w.hosts[i].retired
}

// install starts the machine at position i, now or later, unless it is already installed.
func (o *operator) install(i int) {
	w := o.w
	if i < w.installed {
		return
	}
	w.installed = i + 1
	if w.source.Choose(o.details, 4) == 1 {
		w.queue.push(w.now+o.delay(), eventStart, uint8(i), 0)
		return
	}
	w.restart(i, 0)
}

// anyOf draws a replica from a set, or zero if the set is empty. Half of the draws prefer
// a replica that is down or paused.
func (o *operator) anyOf(set []core.ReplicaID) core.ReplicaID {
	if len(set) == 0 {
		return 0
	}
	k := o.w.source.Choose(o.details, 2*len(set))
	if k >= len(set) {
		k -= len(set)
		for i := range set {
			if h := &o.w.hosts[set[(k+i)%len(set)]-1]; h.replica == nil || h.paused {
				return h.id
			}
		}
	}
	return set[k]
}

// member draws any member.
func (o *operator) member(c *core.Configuration) core.ReplicaID {
	var all []core.ReplicaID
	c.Each(func(id core.ReplicaID) { all = append(all, id) })
	return o.anyOf(all)
}

// target draws the target of a transfer by the replica at position at.
func (o *operator) target(at int) core.ReplicaID {
	w := o.w
	c := w.hosts[at].replica.Core().Configuration()
	switch w.source.Choose(o.details, 9) {
	default:
		return 0 // let the leader choose
	case 1, 2, 3:
		return o.anyOf(c.Voters)
	case 4, 5: // the voter whose log is shortest
		lagging := core.ReplicaID(0)
		least := core.Index(never)
		for _, id := range c.Voters {
			if last := w.hosts[id-1].disk.memory.Durable().Last.Index; last < least {
				lagging, least = id, last
			}
		}
		return lagging
	case 6:
		return o.anyOf(c.Learners)
	case 7:
		return w.hosts[at].id
	case 8: // any machine, member or not
		return w.hosts[w.source.Choose(o.details, w.installed)].id
	}
}

// address assigns an address to each member that a change adds or updates without one, and makes the members reachable
// at their new addresses.
func (o *operator) address(change *core.Change) {
	if !o.w.scenario.Attentive {
		return
	}
	for i := range change.Operations {
		op := &change.Operations[i]
		if k := op.ID - 1; moves(op) && k < core.ReplicaID(len(o.w.hosts)) { // an invalid ID may not fit in an int
			if op.Address == "" {
				o.updates++
				op.Address = fmt.Sprintf("m%d.%d", op.ID, o.updates)
			}
			if p := &o.w.hosts[k].addresses; !slices.Contains(*p, op.Address) {
				*p = append(*p, op.Address)
			}
		}
	}
}

// moved retires the addresses that a committed change has replaced.
func (o *operator) moved(change *core.Change) {
	for i := range change.Operations {
		if op := &change.Operations[i]; moves(op) && o.w.scenario.Attentive {
			p := &o.w.hosts[op.ID-1].addresses
			*p = (*p)[max(slices.Index(*p, op.Address), 0):]
		}
	}
}

// moves reports whether an operation gives a member an address.
func moves(op *core.Operation) bool {
	return op.Kind == confchange.Update || op.Kind == confchange.AddVoter || op.Kind == confchange.AddLearner
}
