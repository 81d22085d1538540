package server

import (
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/journal/logtail"
	"github.com/seaworthy-raft/seaworthy/internal/serverenv"
	"github.com/seaworthy-raft/seaworthy/server/internal/transport"
)

// hosted implements serverenv.Replica, so that its methods are not among those of Server.
type hosted struct {
	*Server
	*transport.Transport
}

func (s hosted) View() serverenv.View {
	lead, m := s.leadership.Load(), s.membership.Load()
	v := serverenv.View{Term: lead.term, Latest: &m.latest, Committed: &m.committed}
	v.Commit = core.Index(s.committed.Load())
	v.Lost = s.lost.Load()
	if lead.leader == s.config.ID || (lead.leader != 0 && s.peers.Link(lead.leader).Conn() != nil) {
		v.Leader = lead.leader
	}
	return v
}

func (s hosted) HasMet(id core.ReplicaID) bool { return s.dir.Identity().Met[id] != "" }

func (s hosted) RecoveryIndex() core.Index { return s.dir.Identity().Recovery.Index }

func (s hosted) LogID() logtail.Life {
	life, _ := s.storage.Identity()
	return life
}

// reportRefusal tells the host, if there is one, of a peer's hello that suggests that this replica is obsolete.
func (s *Server) reportRefusal(theirs *transport.Hello) {
	switch {
	case s.seat == nil || theirs.Kind != transport.Refuse:
	case theirs.Reason == transport.RefusedRemoved:
		s.seat.Retired.Store(true)
	case theirs.Reason == transport.RefusedCluster:
		s.seat.Doubted.Store(true)
	case theirs.Reason == transport.RefusedProcess:
		s.seat.Outdated.Store(true)
	}
}
