package core

// handleResync moves the start of the log past a follower that drops all appends. Ordinary replication then sends it
// a snapshot, which its log does not contain, so it restores its state machine. Neither a no-op nor the compaction of
// entries that a snapshot covers can affect safety, whatever the follower does.
func (r *Raft) handleResync(target ReplicaID, out *Ready) {
	p := r.peer(target)
	switch {
	case p == nil || target == r.cfg.ID || p.Match < r.sendableBase():
	case p.Match < min(r.snapshot.Index, r.log.appliedIndex):
		r.compactTo(p.Match+1, out)
		if r.cfg.Fetches {
			r.lead.unsendable = p.Match + 1
		}
	default:
		r.appendAfter(p.Match, out)
	}
}
