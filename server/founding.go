package server

import (
	"cmp"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/cause"
	"github.com/seaworthy-raft/seaworthy/server/internal/datadir"
	"github.com/seaworthy-raft/seaworthy/server/internal/transport"
)

// An empty data directory means either a first start or lost data, and the replica itself cannot tell which. Its peers
// can: they remember the directory ID (wal.Life) of every member. So a founder contacts the other founders before it
// votes, and any replica stops if a peer knows it with another directory.

const (
	// foundingGrace is how long a founder keeps trying founders that do not answer.
	foundingGrace = 2 * time.Second
	// soleFounderWait is how long the only founder waits for members of an earlier cluster to dial it.
	soleFounderWait = transport.RedialUnreachableMax + 150*time.Millisecond
)

// founding tracks whether a founder with an empty directory has tried its peers. The zero value has nothing to try.
type founding struct {
	mu      sync.Mutex
	untried map[core.ReplicaID]bool // no connection attempt has finished yet
	silent  map[core.ReplicaID]bool // they have not accepted this replica yet
}

func (f *founding) begin(self core.ReplicaID, founders *core.Configuration) {
	f.untried, f.silent = map[core.ReplicaID]bool{}, map[core.ReplicaID]bool{}
	for _, id := range founders.Voters {
		if id != self && founders.Member(id).Address != "" {
			f.untried[id], f.silent[id] = true, true
		}
	}
}

func (f *founding) tried(id core.ReplicaID) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.untried, id)
}

func (f *founding) welcomedBy(id core.ReplicaID) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.silent, id)
}

// over reports whether the replica may vote and serve at this uptime.
func (f *founding) over(uptime time.Duration) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.silent) == 0 || (len(f.untried) == 0 && uptime >= foundingGrace)
}

// awaitEarlierCluster delays the only founder, which has no peer to ask. Requests wait meanwhile.
func (l *loop) awaitEarlierCluster() {
	s := l.s
	if c := l.replica.Core().Configuration(); !s.empty.Load() || len(c.Voters) != 1 || len(c.Members) == 0 {
		return
	}
	wait := time.NewTimer(soleFounderWait)
	defer wait.Stop()
	select {
	case <-wait.C:
	case <-s.closed:
	}
}

// checkOwnLife stops this replica if a handshake shows that it has lost its data, or would found a cluster beside a
// running one of the same name. expected says that the dialer has found the replica that it was looking for.
func (s *Server) checkOwnLife(theirs *transport.Hello, intro *introduction, c net.Conn, expected bool) {
	// Unrelated clusters may share a name. One that reaches this replica by mistake must not stop it once it has data.
	unrelated := !s.empty.Load() && (!expected || s.otherFounders(theirs))
	if unrelated || !s.credible(theirs, c) {
		return
	}
	refused := transport.Refusal(0)
	if theirs.Kind == transport.Refuse {
		refused = theirs.Reason
	}
	life, _ := s.storage.Identity()
	known := intro.Lives[s.config.ID]
	switch empty := s.empty.Load(); {
	case refused == transport.RefusedLife || (known != "" && known != datadir.LifeText(life)):
		s.supersede("", fmt.Sprintf("replica %d knows replica %d with another data directory, so this one has lost its data "+
			"and votes. %s", theirs.From, s.config.ID, datadir.ReplaceAdvice))
	case empty && refused == transport.RefusedRemoved:
		s.supersede(cause.IDRetired, fmt.Sprintf("replica %d reports that id %d was used before or removed. Join the cluster "+
			"under a new id", theirs.From, s.config.ID))
	case empty && !intro.Empty && (s.otherFounders(theirs) || foundersDiffer(intro.Founders, s.founders)):
		s.supersede("", fmt.Sprintf("replica %d belongs to a running cluster of this name with other founding members, as after "+
			"a restore or a change to the list of members. Start this replica on an empty directory and join that cluster "+
			"instead of founding one", theirs.From))
	}
}

// foundersDiffer compares two hashes of founders, of which zero means unknown.
func foundersDiffer(a, b uint32) bool { return a != 0 && b != 0 && a != b }

// learnFounders lets a replica that has joined record the founders, from an admitted peer that has data.
func (s *Server) learnFounders(h *transport.Hello, theirs *introduction) {
	founders := cmp.Or(h.Founders, theirs.Founders)
	credible := s.empty.Load() || (s.dir.Identity().Founders == 0 && s.membership.Load().has(h.From))
	if s.founders != 0 || founders == 0 || theirs.Empty || !credible {
		return
	}
	if err := s.dir.Update(func(i *datadir.Identity) { i.Founders = founders }); err != nil {
		s.logger.Warn("cannot record the cluster's founders", "error", err)
	}
}

// mistakenFounder reports whether a replica that has joined must refuse a peer as the founders would. Otherwise it would
// record the peer's directory, and might give it entries, although the peer must start again with an empty one. What the
// replica has only heard never shuts out a peer that the cluster has met.
func (s *Server) mistakenFounder(h *transport.Hello) bool {
	identity := s.dir.Identity()
	return !s.empty.Load() && identity.Met[h.From] == "" && foundersDiffer(h.Founders, identity.Founders)
}

// credible reports whether a peer's claim may stop this replica. A peer that this replica refuses as removed or wiped
// is not credible: a stale process must not bring down a healthy cluster.
func (s *Server) credible(theirs *transport.Hello, c net.Conn) bool {
	return theirs.Cluster == s.config.Cluster && theirs.From != s.config.ID && s.certified(c, theirs.From) &&
		!s.dir.Contradicts(theirs.From, theirs.Life) && (s.empty.Load() || !s.removed(theirs.From))
}

// supersede stops the replica. c may be empty.
func (s *Server) supersede(c cause.Cause, why string) {
	err := c.Mark(fmt.Errorf("%w: %s", ErrDirectory, why))
	if !s.superseded.CompareAndSwap(nil, &err) {
		return
	}
	defer close(s.marked)
	s.inbox.nudge()
	if err := s.dir.MarkSuperseded(why); err != nil {
		s.logger.Error("cannot mark the data directory as superseded", "error", err)
	}
}
