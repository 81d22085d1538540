package server

import (
	"log/slog"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/server/internal/transport"
)

// reporter passes on the changes in the core's state: as published values and events, and to the parts that follow the
// members, the snapshots and the history ID.
type reporter struct {
	*raftState
	persistent bool // the state machine has its own disk
	logger     *slog.Logger
	peers      *transport.Transport

	observers  *observers
	versions   *versions
	addresses  *addressBook
	disk       *disk
	backups    *backups
	publisher  *publisher
	quarantine *quarantine
}

// begin publishes the log with which the replica starts.
func (r *reporter) begin(boot core.Boot) {
	c := r.replica.Core()
	r.publisher.setLog(new(c.Status()))
	r.publisher.setSnapshot(new(c.Snapshot()))

	// A replica that has run before may have been promoted, and have lost that entry in a crash.
	if boot > 1 || !c.Joining() {
		r.publisher.setJoined()
	}
}

// noteJoined publishes that the replica is no longer joining. That is final, because its promotion may be in progress.
func (r *reporter) noteJoined() {
	if r.publisher.isJoining() && !r.replica.Core().Joining() {
		r.publisher.setJoined()
	}
}

// report passes on how st differs from the status that the loop has last seen.
func (r *reporter) report(st *core.Status) {
	before := &r.seen
	r.publish(st) // first, so that a subscriber finds what an event announces
	if st.Leader != before.Leader || (st.Leader != 0 && st.Term != before.Term) {
		r.observers.emit(Event{Kind: EventLeader, Replica: st.Leader, Term: st.Term})
	}
	if st.Snapshot.Index > before.Snapshot.Index {
		latest := r.replica.Core().Snapshot()
		r.publisher.setSnapshot(&latest)
		if !r.quarantine.active() {
			r.backups.offerSnapshot(latest)
		}
		r.observers.emit(Event{Kind: EventSnapshot, Term: st.Term, Index: st.Snapshot.Index})
	}
}

// publish copies the parts of the core's state that other goroutines need.
func (r *reporter) publish(st *core.Status) {
	r.publisher.setLog(st)
	if st.Lost {
		r.publisher.setLost()
	}
	r.noteJoined()
	r.noteHistory()
	if m := r.publisher.membership(); m.committed.EntryID != m.latest.EntryID && st.Commit != r.seen.Commit {
		r.noteMembers()
	}
	// Another follower may have heard the leader for the last time a little earlier, and so campaigns a little earlier.
	if st.Leader != r.seen.Leader && r.now-r.leaderMessage >= r.electionTimeout()*3/4 {
		r.publisher.setLeaderSilent()
	}
	r.publisher.setLeadership(st.Leader, st.Term)
}

// noteHistory has the history ID of a confirmed state recorded with the next write.
func (r *reporter) noteHistory() {
	if r.persistent && r.replica.Confirmed() && !r.quarantine.active() {
		r.disk.noteHistory(r.versions.current().History)
	}
}

// noteMembers publishes the core's configurations, and points the links at the members.
func (r *reporter) noteMembers() {
	raft := r.replica.Core()
	m := &membership{raft.Configuration(), committedConfiguration(raft)}
	r.publisher.setMembership(m)
	r.addresses.prune(m)
	var peers []core.Member
	for _, c := range []*core.Configuration{&m.latest, &m.committed} {
		c.Each(func(id core.ReplicaID) {
			if id != r.id {
				peers = append(peers, core.Member{ID: id, Address: peerAddress(m.address(id))})
			}
		})
	}
	r.peers.SetAddresses(peers)
}

// reportMembers passes on a new configuration.
func (r *reporter) reportMembers(c *core.Configuration) {
	r.noteMembers()
	r.observers.emit(Event{Kind: EventMembers, Term: r.replica.Core().Status().Term, Index: c.Index})
}

// reportEvent passes on an event of the core.
func (r *reporter) reportEvent(e core.Event) {
	switch {
	case e.Kind == core.EventMembersUnknown:
		r.logger.Info("this replica knows no members; it waits until it is added to a cluster")
	case e.Kind == core.EventDiskLost:
		r.logger.Warn("a replica is excluded, because its disk was wiped or rolled back; it cannot vote and gets no entries, "+
			"so remove it, and add a replica with a new id", "about", e.Replica)
	case e.Kind == core.EventEntriesMissing && e.Replica == r.id:
		r.logger.Warn("this replica has lost entries, and knows no other voter that could send them; unless a leader contacts it, " +
			"the cluster needs a recovery from the loss of quorum")
	default:
		r.logger.Info(e.Kind.String(), "about", e.Replica)
	}
	r.observers.emit(Event{Kind: EventKind(e.Kind.String()), Replica: e.Replica,
		Term: r.replica.Core().Status().Term})
}

// forgetLeader is called when the loop exits. The subscribers of a failed replica get an event, because their channels stay
// open until Close.
func (r *reporter) forgetLeader(failed bool) {
	last := r.publisher.leadership()
	r.publisher.setLeadership(0, last.term)
	if failed && last.leader != 0 {
		r.observers.emit(Event{Kind: EventLeader, Term: last.term})
	}
}
