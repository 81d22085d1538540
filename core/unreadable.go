package core

import "github.com/seaworthy-raft/seaworthy/core/internal/progress"

// A snapshot that cannot be read is replaced by a new one, which the host takes from its state machine. Storage accepts
// only a later snapshot, so in an idle cluster the leader appends a no-op for it. A follower asks for that with
// AppendEntriesResponse.WantsEntry.

// handleSnapshotUnreadable stops relying on s. Peers that are receiving an older snapshot start over with the latest one.
// The chunks of the latest one are still retried until it is replaced, because the error may pass.
func (r *Raft) handleSnapshotUnreadable(s *Snapshot, out *Ready) {
	switch {
	case s.IsZero():
	case s.Same(&r.snapshot):
		r.unreadable = true
	case s.Same(&r.lead.sending):
		for i := range r.lead.peers {
			if p := &r.lead.peers[i]; p.State == progress.Snapshot && p.Stream.ID == s.EntryID {
				r.startStream(p, out)
			}
		}
		r.releaseSending(out)
	}
}

// wantsEntry reports whether this replica needs another entry before it can replace its snapshot.
func (r *Raft) wantsEntry() bool { return r.unreadable && r.log.lastIndex() == r.snapshot.Index }

// appendAfter appends a no-op if this leader's log ends at i. During a transfer it leaves that to the next leader, or to
// the next call.
func (r *Raft) appendAfter(i Index, out *Ready) {
	if r.log.lastIndex() == i && !r.transfer.active() {
		r.leaderAppend(EntryNoop, nil)
		r.replicate(out)
	}
}
