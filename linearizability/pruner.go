package linearizability

import (
	"slices"

	"github.com/seaworthy-raft/seaworthy/kv"
)

// Which orders of a KV history Whole need not try.
//
// An operation of unknown outcome may take effect at any time after its call, so each one multiplies the orders to search. But
// the known replies say much about the order. The pruner reads them before the search, and rejects a step that must contradict
// a reply later on. The invariant is that it rejects no step of an order that explains all replies, and in which log time does
// not decrease. It only rejects, so a mistake here can cause a wrong Illegal, but never a wrong Ok.
//
// # Facts and terms
//
// The store's revision begins at 0. A command that changes any keys makes the next revision, and returns it in its reply. Each
// key that it leaves written has that revision as its version, so a key never regains a version that it has lost.
//
// An observation is a key and the version that a reply proves it to have had, as with a read or a successful comparison. A
// reply reports the revision that its own command made. It shows a revision if it reports it, or observes it as a version. A
// hole is a revision, up to the greatest that is shown, which no reply reports. An operation of unknown outcome must have
// made it.
//
// No two operations report the same revision. Retries within a session are one operation, and a retry without a session takes
// effect anew.
//
// # Rules
//
// Up to the greatest revision that is shown, an operation of unknown outcome makes revision v only if
//
//	rule 1  v is a hole. Otherwise, the known command that reports v could not make it.
//	rule 2  it was called before any reply showed v or a later revision, because v existed by then.
//	rule 3  it can write each key and value that was observed with version v.
//	rule 4  it can spare each key that outlived v: one observed with a version below v, while the revision was v or later.
//	rule 5  it is not the sole candidate of another hole, because it takes effect only once.
//
// The operations that pass are the candidates of v. Two further rules hold for the step of any operation, known or not:
//
//	rule 6  The state at revision v has each key that was observed with version v, with that version and the observed value.
//	rule 7  A key loses version v only after all other operations that observed it with version v.
//
// The last rule applies before the search:
//
//	rule 8  An operation of unknown outcome that can have no visible effect is left out.
//
// # Example
//
// A, B and C are called at the start, and never answered. The other operations follow one another.
//
//	A  put x=a     B  put x=b     C  put y=c
//
//	D  put y=d  → revision 1
//	E  get x    → b, version 3
//	F  get y    → d, version 1
//
// Revisions 2 and 3 are holes, and D has made 1 (rule 1). Only B can write what E saw, so it is the sole candidate of 3 (rule 3)
// and no candidate of 2 (rule 5). F was called after E had shown 3, so y outlived 2 and 3, and C made neither (rule 4). That
// leaves A for 2, so the first three writes can only be D, A and B, in this order.
//
// # Keys that expire
//
// An operation's log time is the one in its Point, even if its outcome is unknown. A key is invisible to each operation whose
// log time has reached the key's deadline. Expiry makes no revision, and the key stays stored with its value and version, so
// the facts above still hold.
//
// Only rule 4 needs more. It assumes that a command which names a key would have changed it, but a range deletion, and a
// deletion or expire in a transaction, pass over an expired key. Let y above have the deadline 10:
//
//	G  a transaction: delete y, put z    unanswered   log time 20   y has expired, so G could make revision 2 and spare y
//	F  get y → d, version 1              after 2      log time 5    y has not expired
//
// Rule 4 rejects G for revision 2, although the model accepts that order. But log time decreases from G to F, which it never
// does in the real store. Unless it decreases, a key that a later operation sees has not expired for an earlier one.
//
// So if only an order with decreasing log time explains a history, the verdict can be Illegal with the pruner and Ok without
// it. For every other history, the pruner changes only the cost of the search.

// pruner holds what the known replies of a history say about the order of its operations. It does not change during the search.
// It assumes that the history has all operations of the store, and that the model counts every revision. The model of a group of
// keys (KV.Group) does not, because the other groups use up revisions too.
type pruner struct {
	ops       []Operation
	last      uint64          // the greatest revision that a reply shows
	revisions []revisionFacts // from 0 to last
	reserved  []bool          // by OpID: the operation is the sole candidate of some hole (rule 5)
}

// revisionFacts is what the replies say about one revision of the store.
type revisionFacts struct {
	reported   bool          // a known command reports it as its own, so it is no hole (rule 1)
	shownAt    uint64        // the first event at which a reply showed it or a later one (rule 2)
	observed   []observation // those with this version (rules 3, 6 and 7)
	outlivedBy []string      // the keys observed with an earlier version, at this revision or later (rule 4)
	candidates []OpID        // the operations that can have made it; none unless it is a hole
}

// newPruner reads the history.
func (m KV) newPruner(ops []Operation) *pruner {
	p := &pruner{ops: ops, reserved: make([]bool, len(ops))}

	shownBy := p.greatestShownByEvent()
	p.makeRevisions(shownBy)
	p.eachKnown(func(id OpID, c *kv.Command, r *kv.Reply) {
		p.collect(id, c, r, shownBy[ops[id].Call.Event])
	})

	holes := p.holes()
	p.findCandidates(holes)
	p.reserveSoleCandidates(holes)
	return p
}

// eachKnown calls use for every operation with a readable command and reply.
func (p *pruner) eachKnown(use func(id OpID, c *kv.Command, r *kv.Reply)) {
	var c kv.Command
	var r kv.Reply
	for i := range p.ops {
		op := &p.ops[i]
		if op.Outcome == OutcomeKnown && kv.DecodeCommand(op.Input, &c) == nil && kv.DecodeReply(op.Output, &r) == nil {
			use(OpID(i), &c, &r)
		}
	}
}

// possible reports whether the history has enough operations to reach revision v. The pruner ignores a greater number, so that
// a corrupt reply cannot determine the size of its tables. The model rejects that reply anyway.
func (p *pruner) possible(v uint64) bool { return v <= uint64(len(p.ops)) }

// greatestShownByEvent returns, for each event, the greatest revision that a reply has shown up to and including it. The
// events are the calls and returns of the history, numbered from 1. Each operation has at most one of each.
func (p *pruner) greatestShownByEvent() []uint64 {
	shownBy := make([]uint64, 2*len(p.ops)+1)
	p.eachKnown(func(id OpID, c *kv.Command, r *kv.Reply) {
		event := p.ops[id].Return.Event
		show := func(v uint64) {
			if p.possible(v) {
				shownBy[event] = max(shownBy[event], v)
			}
		}
		eachObservation(id, c, r, func(o observation) { show(o.version) })
		if madeRevision(c, r) {
			show(r.Version)
		}
	})

	for event := 1; event < len(shownBy); event++ {
		shownBy[event] = max(shownBy[event], shownBy[event-1])
	}
	return shownBy
}

// makeRevisions makes the table of revisions, and notes when each was first shown (rule 2).
func (p *pruner) makeRevisions(shownBy []uint64) {
	p.last = shownBy[len(shownBy)-1]
	p.revisions = make([]revisionFacts, p.last+1)
	for event := 1; event < len(shownBy); event++ {
		for v := shownBy[event-1] + 1; v <= shownBy[event]; v++ {
			p.revisions[v].shownAt = uint64(event)
		}
	}
}

// collect notes what one known reply says. shownBeforeCall is the greatest revision that was shown when its operation was called.
func (p *pruner) collect(id OpID, c *kv.Command, r *kv.Reply, shownBeforeCall uint64) {
	// The operation found the store at revision ranAt or later. Too high a bound would make rule 4 reject a correct order.
	ranAt := shownBeforeCall
	if madeRevision(c, r) && p.possible(r.Version) {
		p.revisions[r.Version].reported = true // rule 1
		ranAt = r.Version - 1                  // its observations precede its own writes
	}
	eachObservation(id, c, r, func(o observation) {
		if p.possible(o.version) {
			ranAt = max(ranAt, o.version)
		}
	})

	eachObservation(id, c, r, func(o observation) {
		if !p.possible(o.version) {
			return
		}
		p.revisions[o.version].observed = append(p.revisions[o.version].observed, o) // rules 3, 6 and 7

		// Rule 4: the key still had its version at ranAt, so no revision after that version and up to ranAt has changed it.
		for v := o.version + 1; v <= ranAt; v++ {
			p.revisions[v].outlivedBy = append(p.revisions[v].outlivedBy, o.key)
		}
	})
}

// holes returns the revisions that operations of unknown outcome must have made (rule 1). Revision 0 is the empty store.
func (p *pruner) holes() []*revisionFacts {
	var holes []*revisionFacts
	for v := 1; v < len(p.revisions); v++ {
		if !p.revisions[v].reported {
			holes = append(holes, &p.revisions[v])
		}
	}
	return holes
}

// findCandidates gives each hole the operations of unknown outcome that pass rules 2 to 4.
func (p *pruner) findCandidates(holes []*revisionFacts) {
	var c kv.Command
	for i := range p.ops {
		op := &p.ops[i]
		if op.Outcome != OutcomeUnknown || p.leavesOut(op) || kv.DecodeCommand(op.Input, &c) != nil {
			continue
		}
		for _, hole := range holes {
			calledInTime := op.Call.Event < hole.shownAt // rule 2
			if calledInTime && hole.mayBeWrittenBy(&c) && hole.keysSparedBy(&c) {
				hole.candidates = append(hole.candidates, OpID(i))
			}
		}
	}
}

// mayBeWrittenBy reports whether c can write everything that was observed with this revision as its version (rule 3).
func (r *revisionFacts) mayBeWrittenBy(c *kv.Command) bool {
	for _, o := range r.observed {
		if !mayWrite(c, o) {
			return false
		}
	}
	return true
}

// keysSparedBy reports whether c can make this revision without changing any key that outlived it (rule 4).
func (r *revisionFacts) keysSparedBy(c *kv.Command) bool {
	for _, key := range r.outlivedBy {
		if mustChange(c, key) {
			return false
		}
	}
	return true
}

// reserveSoleCandidates removes the sole candidate of a hole from all other holes (rule 5). That may leave another hole with a
// sole candidate, so it repeats until nothing changes.
func (p *pruner) reserveSoleCandidates(holes []*revisionFacts) {
	for again := true; again; {
		again = false
		for _, hole := range holes {
			if len(hole.candidates) != 1 || p.reserved[hole.candidates[0]] {
				continue
			}

			id := hole.candidates[0]
			p.reserved[id] = true
			again = true
			for _, other := range holes {
				if i := slices.Index(other.candidates, id); i >= 0 && other != hole {
					other.candidates = slices.Delete(other.candidates, i, i+1)
				}
			}
		}
	}
}

// leavesOut reports whether the search can do without op, whose outcome is unknown (rule 8). There are three such commands:
//
//   - A read changes nothing.
//   - A registration creates a session whose ID no client has learned, so no other command uses it.
//   - Closing a session changes no key, and the model lets a session expire at any time, closed or not.
func (p *pruner) leavesOut(op *Operation) bool {
	var c kv.Command
	if kv.DecodeCommand(op.Input, &c) != nil {
		return false
	}
	return c.ReadOnly() || c.Op == kv.OpRegister || c.Op == kv.OpCloseSession
}

// allows reports whether the search may take a step that the model has accepted: operation id, which follows those for which
// done is true, and leads to the state after.
//
// after.changes lists the writes of the step that produced that state. Each has the key's slot, which is its position in the
// tables of after.store, and the key's version before the write.
//
// If a step changes nothing, the model may return the previous state, so after.changes then belongs to the previous step. The
// search tries such a step only for a known operation, to which rules 1 to 5 do not apply. Rules 6 and 7 pass as they did for
// the previous step, because the state is the same, and the observers are still done.
func (p *pruner) allows(id OpID, done func(OpID) bool, after *kvState) bool {
	if len(after.changes) == 0 {
		// No key has changed, so the step has made no revision.
		return true
	}
	if p.overtakesObserver(id, done, after) {
		return false // rule 7
	}

	unknown := p.ops[id].Outcome == OutcomeUnknown
	if after.revision > p.last {
		// No reply shows this revision, so only rule 5 says anything about it.
		return !(unknown && p.reserved[id])
	}

	made := &p.revisions[after.revision]
	if unknown && !slices.Contains(made.candidates, id) {
		return false // rules 1 to 5
	}
	return made.agreesWith(after) // rule 6
}

// overtakesObserver reports whether the step of id takes a version from a key before another operation that observed that
// version is done. That operation could then be placed nowhere (rule 7).
func (p *pruner) overtakesObserver(id OpID, done func(OpID) bool, after *kvState) bool {
	for i := range after.changes {
		change := &after.changes[i]
		version := change.before.version
		if version == 0 || version > p.last {
			// The key did not exist, or no reply shows that version.
			continue
		}
		if version == after.revision {
			// This step is a transaction that writes the key twice, and has itself given it this version. The change for the
			// first write checks the version that the key has really lost.
			continue
		}

		key := after.store.keys[change.slot]
		for j := range p.revisions[version].observed {
			o := &p.revisions[version].observed[j]
			if o.key == key && o.by != id && !done(o.by) {
				return true
			}
		}
	}
	return false
}

// agreesWith reports whether state, which is at this revision, has all that was observed with this version (rule 6). It reads
// the stored keys whatever their deadlines, because each observer has its own log time.
func (r *revisionFacts) agreesWith(state *kvState) bool {
	// All states share one store. goTo makes its cells, which hold the version and value for each slot, those of this state.
	store := state.store
	store.goTo(state)
	for i := range r.observed {
		o := &r.observed[i]
		slot, exists := store.slots[o.key]
		if !exists || store.cells[slot].version != state.revision {
			return false
		}
		if o.hasValue && string(store.cells[slot].value) != o.value {
			return false
		}
	}
	return true
}
