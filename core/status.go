package core

// SoftState is the part of Status that is cheap to compare after every step. Unlike etcd's, it includes the term and
// the commit index.
type SoftState struct {
	Role   Role
	Term   Term
	Leader ReplicaID // zero: unknown
	Commit Index
	// Configuration identifies the configuration in effect. It is zero for the initial configuration.
	Configuration EntryID
	// Successor is the target of the leadership transfer that this replica has started, or zero.
	Successor ReplicaID
}

// SoftState returns the current SoftState. It allocates nothing.
func (r *Raft) SoftState() (s SoftState) {
	r.readSoftState(&s)
	return s
}

// readSoftState fills s in place. Building a struct field by field and then copying it causes a store-forwarding stall.
func (r *Raft) readSoftState(s *SoftState) {
	s.Role, s.Term, s.Leader, s.Commit = r.role, r.term, r.leader, r.log.commitIndex
	s.Configuration, s.Successor = r.latestConfiguration().EntryID, r.transfer.target
}

// Status describes a replica at one moment, for logs, metrics and tests.
type Status struct {
	SoftState
	ID     ReplicaID
	Vote   ReplicaID
	Halted HaltReason

	// The indexes satisfy First-1 <= Snapshot <= Commit <= Last, Applied <= Applying <= Commit, and Persisted <= Last.
	// Applied is less than First-1 only while a snapshot from the leader is being restored. With Config.Fetches, First
	// may also be beyond the snapshot, and beyond Applying after a start.
	First      Index // the first entry still in memory; last+1 when there is none
	Last       EntryID
	LastDigest uint64 // the digest of the whole log
	Snapshot   EntryID
	Applied    Index
	Applying   Index // the last entry delivered to the state machine
	Persisted  Index

	DurableTerm Term // what the disk has acknowledged
	DurableVote ReplicaID
	Clock       uint64 // log time, ticks

	ReadsWaiting int

	// Lost reports that a leader has proved that this replica lost acknowledged data; see EventDiskLost.
	Lost bool
	// Missing is the last acknowledged entry that this replica has lost to corruption; see HardState.Missing.
	Missing EntryID
}

// UnappliedBytes returns the size of the log entries that are not applied yet. Limits.UnappliedBytes bounds it.
func (r *Raft) UnappliedBytes() uint64 { return r.log.unappliedBytes() }

// FirstStored returns the first entry that this replica could send to a peer. It is Status.First, unless earlier ones can
// be fetched from storage.
func (r *Raft) FirstStored() Index { return r.sendableBase() + 1 }

// BytesAfter returns the size of the entries after index i that the log still holds in memory.
func (r *Raft) BytesAfter(i Index) uint64 { return r.log.bytesAfter(i) }

// Status returns the current Status. It allocates nothing.
func (r *Raft) Status() (s Status) {
	r.ReadStatus(&s)
	return s
}

// ReadStatus stores the current Status in s. It avoids a copy, for callers that poll after every step.
func (r *Raft) ReadStatus(s *Status) {
	r.readSoftState(&s.SoftState)
	s.ID, s.Vote, s.Halted = r.cfg.ID, r.vote, r.halted
	s.First, s.Last, s.LastDigest = r.log.base.Index+1, r.log.last(), r.log.lastDigest()
	s.Snapshot = r.snapshot.EntryID
	s.Applied, s.Applying, s.Persisted = r.log.appliedIndex, r.log.applyingIndex, r.log.persistedIndex
	s.DurableTerm, s.DurableVote, s.Clock = r.durableTerm, r.durableVote, r.clock
	s.ReadsWaiting = r.lead.reads.len() + r.follower.reads.len()
	s.Lost, s.Missing = r.lost, r.missing
}

// Entry returns the entry at i, if the log still holds it.
func (r *Raft) Entry(i Index) (Entry, bool) {
	if e := r.log.at(i); e != nil {
		return *e, true
	}
	return Entry{}, false
}

// Position returns the term and chain digest at index i. ok is true for indexes from the last compacted entry to the
// end of the log.
func (r *Raft) Position(i Index) (term Term, chain uint64, ok bool) { return r.log.position(i) }

// PositionTime returns the log time at index i. The result is valid only if Position(i) reports ok.
func (r *Raft) PositionTime(i Index) uint64 {
	if i == r.log.end.Index {
		return r.log.end.time
	}
	if e := r.log.at(i); e != nil {
		return e.Time
	}
	return r.log.baseTime
}

// Configuration returns the latest configuration in the log. Its slices are shared and must
// not be changed.
func (r *Raft) Configuration() Configuration { return *r.latestConfiguration() }

// SnapshotAt returns the metadata for a snapshot of the local state machine at index i, with every field that
// InputSnapshotTaken needs except Size and Checksum. i must be the last entry that the snapshot's data includes, and
// must have been applied or delivered in Ready.Committed. It returns false, and no snapshot can be taken, if i is not
// in the log or if the replica is joining and has no configuration yet. The slices in the configuration are shared and
// must not be modified.
func (r *Raft) SnapshotAt(i Index) (Snapshot, bool) {
	term, chain, ok := r.log.position(i)
	c := r.configurationAt(i)
	return Snapshot{EntryID: EntryID{Term: term, Index: i}, Digest: chain, Time: r.PositionTime(i), Configuration: *c},
		ok && len(c.Voters) > 0
}

// Snapshot returns the latest durable snapshot.
func (r *Raft) Snapshot() Snapshot { return r.snapshot }

// Peers calls f with the replication progress of every replica that this leader tracks, including itself, in ID order.
// It does nothing if this replica is not the leader. f must not modify or retain its argument.
func (r *Raft) Peers(f func(*Progress)) {
	for i := range r.lead.peers {
		f(&r.lead.peers[i])
	}
}
