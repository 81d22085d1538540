package serversim

import (
	"fmt"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/server"
)

// reports checks the parts of a replica's status that other goroutines than its loop maintain: the links and the measures.
// Those have no common instant, so it looks at them from time to time. observer.Reported checks the rest.
type reports struct {
	*Replica
	first, last server.Status
	version     server.Version
	events      []server.Event
	connected   map[core.ReplicaID]bool // by the first status and the events since then
	// suspicion is what was wrong at the last look, if no event has arrived since. An event may trail the change that
	// it reports, so only a contradiction that persists counts.
	suspicion string
}

// reportPause is the time from the end of one look at the reports to the next, within which an event must arrive.
const reportPause = 400 * time.Millisecond

// checkReports runs until the replica stops. events must be subscribed to until then.
func (r *Replica) checkReports(events <-chan server.Event) {
	first, err := r.Server.Status(r.open)
	if err != nil {
		return
	}
	r.checkApplied(first.Applied)
	if first.Missing != (core.EntryID{}) && r.Alive() {
		r.Process.Justify(plan.CausedRepairs, EntriesMissing, "%v misses entries up to %v", r, first.Missing)
	}

	checker := &reports{
		Replica:   r,
		first:     first,
		last:      first,
		connected: map[core.ReplicaID]bool{},
	}
	checker.follow(events)
}

func (r *reports) follow(events <-chan server.Event) {
	r.noteLinks(r.first.Links)
	for _, k := range r.first.Links {
		r.connected[k.Peer] = k.State == server.LinkConnected
	}
	pause := time.NewTimer(reportPause)
	defer pause.Stop()
	for {
		select {
		case e, open := <-events:
			if !open || e.Lost > 0 { // the watcher was frozen
				return
			}
			r.note(e)
		case <-pause.C:
			if wrong := r.look(events); wrong != "" && r.Alive() {
				r.world.Fail(plan.TruthfulAnswers, fmt.Sprintf("%v: %s\nits status: %+v", r, wrong, r.last))
			}
			pause.Reset(reportPause)
		}
	}
}

func (r *reports) note(e server.Event) {
	r.events, r.suspicion = append(r.events, e), ""
	if e.Kind == server.EventConnected || e.Kind == server.EventDisconnected {
		r.connected[e.Replica] = e.Kind == server.EventConnected
		r.noteMet(e.Replica)
	}
}

// look gets the status, and returns what is wrong with it.
func (r *reports) look(events <-chan server.Event) string {
	before, version, known := r.last, r.version, len(r.events)
	st, err := r.Server.Status(r.open)
	if err != nil {
		return ""
	}
	for len(events) > 0 {
		r.note(<-events)
	}
	r.last, r.version = st, r.Server.Version()
	r.noteLinks(st.Links)
	r.checkIndexes(&st.Status)
	r.Require(st.First-1 <= st.Snapshot.Index, "the log begins at %d, after the snapshot %v", st.First, st.Snapshot)
	leads := st.Role == core.RoleLeader
	address, _ := r.Server.Address()
	switch {
	case st.ID != r.Config.ID || r.Server.Cluster() != r.Config.Cluster || address != r.Config.Address:
		return "it reports another identity than it was started with"
	case st.Term < before.Term || r.version.Cluster < version.Cluster || r.version.Cluster > r.version.Supported:
		return fmt.Sprintf("after term %d and the version %+v, it has the version %+v", before.Term, version, r.version)
	case leads != (st.Leader == st.ID) || (leads && st.Silence != 0) || (!leads && len(st.Followers) > 0):
		return "its role contradicts the rest"
	case leads && !tracksAllFollowers(&st):
		return "its followers are not the other members"
	case known > 0 && (len(st.Events) == 0 || !slices.Contains(r.events[known-1:], st.Events[0])),
		len(st.Events) < min(known, 16) || len(st.Events) > 16:
		return fmt.Sprintf("its recent events differ from those of a subscriber, %+v", r.events)
	}
	wrong := r.contradiction(&st)
	if wrong == r.suspicion {
		return wrong
	}
	r.suspicion = wrong
	return ""
}

func tracksAllFollowers(st *server.Status) bool {
	ok := !slices.ContainsFunc(st.Followers, func(f server.Follower) bool { return f.Replica == st.ID || f.Match > st.Last.Index })
	st.Configuration.Each(func(id core.ReplicaID) {
		ok = ok && (id == st.ID || slices.ContainsFunc(st.Followers, func(f server.Follower) bool { return f.Replica == id }))
	})
	return ok
}

// contradiction compares a status with the events and the measures.
func (r *reports) contradiction(st *server.Status) string {
	m := r.Server.Measures()
	switch {
	case st.Leader == 0 && st.Silence == 0 && st.Term > 0 && !r.world.Plan.Pauses(): // after one, a backlog arrives all at once
		return "it knows no leader, but reports no silence"
	case st.Persisted > max(r.first.Last.Index, st.Snapshot.Index) && (m.Syncs.Read().Count == 0 || m.LogBytes.Load() == 0):
		return "it has measured no write to its log"
	case st.Applied > max(r.first.Applied, st.Snapshot.Index) && m.Applies.Read().Count == 0:
		return "it has measured no command"
	case st.Leader != 0 && m.Elections.Read().Count == 0:
		return "it has measured no election"
	case m.Busy() < 0 || m.Busy() > 2*r.world.Now():
		return "it has been busy for an impossible time"
	case m.Commits.Read().Count > uint64(st.Commit):
		return "it has measured more commits than there are"
	}
	for _, k := range st.Links {
		if up := k.State == server.LinkConnected; up != r.connected[k.Peer] || k.Peer == st.ID {
			return fmt.Sprintf("its events say that its link to replica %d is connected: %t", k.Peer, r.connected[k.Peer])
		}
	}
	return ""
}

// leadership is one term of a history.
type leadership struct {
	history string
	term    core.Term
}

// noteLeader records what a replica knows of a term, and reports a violation if another one knows another leader.
func (r *Replica) noteLeader(term core.Term, leader core.ReplicaID) {
	if leader == 0 {
		return
	}

	w, key := r.world, leadership{r.history, term}
	other := leader
	w.locked(func() {
		if w.leaders[key] == 0 {
			w.leaders[key] = leader
		} else if !r.Process.isSuspect() {
			other = w.leaders[key]
		}
	})
	if other != leader && r.Alive() {
		w.Fail(plan.Agreement, fmt.Sprintf("%v reports that replica %d leads in term %d, and so did replica %d",
			r, leader, term, other))
	}
}

// Leaders returns the replicas that some member has known as the leader.
func (c *Cluster) Leaders() []core.ReplicaID { return c.world.leadersOf(c.Name, 0) }

func (w *World) leadersOf(history string, since core.Term) (all []core.ReplicaID) {
	w.locked(func() {
		for key, id := range w.leaders {
			if key.history == history && key.term >= since {
				all = append(all, id)
			}
		}
	})
	slices.Sort(all)
	return slices.Compact(all)
}
