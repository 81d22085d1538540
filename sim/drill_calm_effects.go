package sim

import (
	"fmt"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/check/spec"
)

// This file defines when a cluster is normal, for drill_calm_normal.go: no running member shows an effect of the faults, neither
// in its own state (abnormalReplica) nor in the leader's view of it (abnormalProgress).
//
// For example, all members have applied entry 50, the last in the log. The cluster is not normal yet if one of them has synced
// only 49, if the leader still counts an append to one as in flight, or if a voter still says that it is unfit to lead.

// abnormal describes an effect of the faults that remains, or returns "" if the cluster is normal. All running members must have
// applied the entry at the index written. Later ones may be in flight, because a state machine's timer can cause entries.
func (d *driller) abnormal(leader *host, written core.Index) string {
	peers := d.peersOf(leader.replica.Core())
	for _, h := range d.members(leader) {
		if effect := abnormalReplica(h, written); effect != "" {
			return effect
		}
		if h == leader {
			continue
		}
		if effect := abnormalProgress(leader, h.id, &peers[h.index], written); effect != "" {
			return effect
		}
	}
	return ""
}

// abnormalReplica describes an effect in a member's own state, or returns "".
func abnormalReplica(h *host, written core.Index) string {
	raft := h.replica.Core()
	st := raft.Status()

	// Its disk has the entry at the index written and the replica's current term, and it misses no entries from a corruption.
	if st.Persisted < written || st.DurableTerm != st.Term || st.Missing != (core.EntryID{}) {
		return fmt.Sprintf("replica %d still waits for its disk or for missing entries: %+v", h.id, st)
	}
	// No read or leadership transfer has outlived its request.
	if st.ReadsWaiting != 0 || st.Successor != 0 {
		return fmt.Sprintf("replica %d still has reads or a transfer pending: %+v", h.id, st)
	}
	// Its count of unapplied bytes has not leaked. Such a leak would make it refuse entries one day.
	if st.Applied == st.Last.Index && raft.UnappliedBytes() != 0 {
		return fmt.Sprintf("replica %d has applied its whole log, but counts %d bytes as waiting", h.id, raft.UnappliedBytes())
	}
	return ""
}

// abnormalProgress describes an effect in p, which is the leader's view of the member id, or returns "".
func abnormalProgress(leader *host, id core.ReplicaID, p *core.Progress, written core.Index) string {
	raft := leader.replica.Core()

	// The leader knows that the member has the entry, and sends it further ones without waiting for each response. Busy
	// would limit it to one append for each heartbeat, because the member's state machine has lagged.
	if p.State != core.ProgressReplicate || p.Match < written || p.Busy {
		return fmt.Sprintf("the leader does not pipeline entries to replica %d: state %v, match %d of %d, busy %t",
			id, p.State, p.Match, written, p.Busy)
	}

	// The window holds the appends in flight. Once all entries are acknowledged, it is empty and admits another.
	acknowledgedAll := p.Match == raft.Status().Last.Index
	if acknowledgedAll && (p.Window.Len() != 0 || p.Window.Bytes() != 0 || p.Window.Full()) {
		return fmt.Sprintf("replica %d has the whole log, but its window holds %d appends of %d bytes, or is full",
			id, p.Window.Len(), p.Window.Bytes())
	}

	// The leader does not believe that the member cannot take entries (Blocked), misses some after a corruption (Missing), or has
	// a wiped disk (Lost). Unfit means that it would decline leadership, which counts only for a voter.
	c := raft.Configuration()
	unfitVoter := p.Unfit && spec.Votes(&c, id)
	if p.Blocked || p.Missing || p.Lost || unfitVoter {
		return fmt.Sprintf("the leader still cannot rely on replica %d: blocked %t, missing entries %t, lost %t, unfit to lead %t",
			id, p.Blocked, p.Missing, p.Lost, p.Unfit)
	}
	return ""
}

// peersOf returns a leader's view of the replicas, by position. It is zero for a replica of which the leader has none.
func (d *driller) peersOf(leader *core.Raft) []core.Progress {
	peers := make([]core.Progress, len(d.hosts))
	leader.Peers(func(p *core.Progress) { peers[p.ID-1] = *p })
	return peers
}
