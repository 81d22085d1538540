package server

import (
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/server/internal/backpressure"
)

// Leadership is the leader that a replica knows at one moment.
type Leadership struct {
	// Leader is zero if the replica knows none, or has stopped. Term is the replica's current term.
	Leader core.ReplicaID
	Term   core.Term
	// Leads is set if this replica is the leader.
	Leads bool
	// Changed is closed when Leader or Term changes. It is never closed for the last value, that of a stopped replica.
	Changed <-chan struct{}
}

// Leadership returns the leader that this replica knows now. It does not block. To follow changes, call it again whenever
// Changed is closed, until [Server.Done] is.
//
// A leader that is cut off learns that only after an election timeout, so two replicas can briefly both report Leads. Work
// that must be exclusive needs a command in the log, or a fencing token such as Term.
func (s *Server) Leadership() Leadership {
	lead := s.leadership.Load()
	return Leadership{Leader: lead.leader, Term: lead.term, Leads: lead.leader == s.config.ID, Changed: lead.ended}
}

// leadership is the leader and term that this replica currently knows.
type leadership struct {
	leader core.ReplicaID // zero: none
	term   core.Term
	ended  chan struct{} // closed when either changes
	// window has this replica's commands for that leader. Those that an earlier one never answered do not count.
	window *backpressure.Window
}

func (s *Server) newLeadership(leader core.ReplicaID, term core.Term) *leadership {
	ended := make(chan struct{})
	window := backpressure.NewWindow(&s.meter, s.config.Limits.UnappliedBytes, ended)
	return &leadership{leader: leader, term: term, ended: ended, window: window}
}

// setLeadership publishes a leader and a term, unless they are the current ones. Only the loop calls it.
func (s *Server) setLeadership(leader core.ReplicaID, term core.Term) {
	old := s.leadership.Load()
	if old.leader == leader && old.term == term {
		return
	}
	s.leadership.Store(s.newLeadership(leader, term))
	close(old.ended)
}

// forgetLeader is called when the loop exits. The subscribers of a failed replica get an event, because their channels stay
// open until Close.
func (s *Server) forgetLeader(failed bool) {
	last := s.leadership.Load()
	s.setLeadership(0, last.term)
	if failed && last.leader != 0 {
		s.observers.emit(Event{Kind: EventLeader, Term: last.term})
	}
}
