package linearizability

import "slices"

// How the pruner judges one step of the search. pruner.go derives the rules, and has filled in p.revisions before the search. A
// step that makes revision v must pass these checks:
//
//	rules 1 to 5   If its outcome is unknown, it is a candidate of v. Beyond p.last, the greatest revision that any reply
//	               shows, there are no candidates, and it passes unless it is reserved as the sole candidate of an earlier one.
//	rule 6         The new state has each key and value that a reply has observed with version v.
//	rule 7         It takes no version from a key while another operation that observed that version is still to be placed.
//
// For example, if "get x" has returned version 3, rule 7 rejects a "put x" that would replace version 3 before that get.
//
// A kvState has a revision, and its field changes lists the writes of the step that produced it. The keys are in a store
// that all states share. Each key has a slot there, which is its position in the store's tables. A change has the key's slot,
// and the key's version before the write.

// allows reports whether the search may take a step that the model has accepted: operation id, which follows those for which
// done is true, and leads to the state after.
//
// A step that changes nothing always passes, although the model may return the previous state for it, with the previous step's
// changes. Checking those again is harmless:
//
//   - Rules 1 to 5 do not apply, because the search tries such a step only for a known operation.
//   - Rules 6 and 7 pass as they did before, because the state is the same, and the observers are still done.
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
