package core

// handleResync moves the start of the log past a follower that drops all appends. Ordinary replication then sends it
// a snapshot, which its log does not contain, so it restores its state machine. Neither a no-op nor the compaction of
// entries that a snapshot covers can affect safety, whatever the follower does.
func (r *Raft) handleResync(target ReplicaID, out *Ready) {
	p := r.peer(target)
	switch {
	case p == nil || target == r.cfg.ID || p.Match < r.log.base.Index:
	case p.Match < min(r.snapshot.Index, r.log.appliedIndex):
		out.Compact = p.Match + 1
		r.log.compact(out.Compact)
		r.compactConfigurations(out.Compact)
	case p.Match == r.log.lastIndex() && !r.transfer.active():
		r.leaderAppend(EntryNoop, nil)
		r.replicate(out)
	}
}
