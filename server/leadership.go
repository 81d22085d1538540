package server

import "github.com/seaworthy-raft/seaworthy/core"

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
	lead := s.published.leadership()
	return Leadership{Leader: lead.leader, Term: lead.term, Leads: lead.leader == s.config.ID, Changed: lead.ended}
}
