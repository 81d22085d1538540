package core

import "fmt"

// Resuming the state machine at startup (State.Applied).
//
// An in-memory state machine is empty and is restored from the snapshot. A persistent one may be ahead of the snapshot,
// and even of the log: an entry is applied once it is committed, and other replicas may have committed it before it was
// durable here. The host therefore passes the term and index of the last applied entry, and there are four cases:
//
//   - The log contains the entry. The log is then correct up to it (Log Matching, dissertation figure 3.2). It is also
//     committed up to it, whatever the hard state says: only committed entries are applied, and the stored commit index
//     lags by one write.
//   - The log ends before the entry, or has a different entry there that is not known to be committed. A power loss has
//     then discarded writes that were never synced or acknowledged. The state machine is rolled back to the snapshot
//     and receives the entries again. An index without a term would not suffice, because the different entry would be
//     mistaken for committed.
//   - The log has committed a different entry there. The log and the state machine then belong to different clusters:
//     ErrState.
//   - The log lacks the entry, and this replica is the only voter. No other replica can have committed it, so it was
//     durable here: ErrLostLog, unless storage has reported the loss (HardState.Missing).

// resume decides where the state machine continues; applied is the last entry that it has
// applied.
func (r *Raft) resume(applied EntryID) error {
	l := &r.log
	l.appliedIndex, l.applyingIndex = r.snapshot.Index, r.snapshot.Index
	if applied.Index < r.snapshot.Index || applied == (EntryID{}) {
		r.restorePending = !r.snapshot.IsZero()
		return nil
	}
	at := EntryID{Index: min(applied.Index, l.lastIndex())}
	at.Term, _, _ = l.position(at.Index)
	if at.Index < l.base.Index {
		at.Term, _ = r.stored.term(at.Index)
	}
	switch {
	case at == applied:
		l.appliedIndex, l.applyingIndex = applied.Index, applied.Index
		l.commitIndex = max(l.commitIndex, applied.Index)
	case applied.Index <= l.commitIndex:
		return fmt.Errorf("%w: the state machine has applied entry %v, but the log has committed %v: they belong to different clusters", ErrState, applied, at)
	case r.missing == (EntryID{}) && r.decidesAlone():
		return fmt.Errorf("%w: the state machine has applied entry %v, but the log of this replica, the only voter, has %v instead", ErrLostLog, applied, at)
	default:
		r.restorePending = true
		r.ahead = applied.Index
	}
	return nil
}

// decidesAlone reports whether this replica is the only voter of every configuration from
// the commit index on, so that nothing after it can have been committed elsewhere.
func (r *Raft) decidesAlone() bool {
	candidates := r.configurations[r.effectiveAt(r.log.commitIndex):]
	for i := range candidates {
		if !candidates[i].Joint().Alone(r.cfg.ID) {
			return false
		}
	}
	return true
}
