package server

import "github.com/seaworthy-raft/seaworthy/internal/audit"

// registerBudgets lets a simulation check that an idle replica holds no memory for requests. Close undoes it.
func (s *Server) registerBudgets() {
	audit.Register(s, "stale reads", func() bool { return s.machine.readBytes.Load() != 0 })
	audit.Register(s, "the inbox", func() bool {
		s.inbox.mu.Lock()
		defer s.inbox.mu.Unlock()
		return s.inbox.requestBytes != 0 || s.inbox.proposalBytes != 0
	})
	audit.Register(s, "forwarded requests", func() (held bool) {
		s.mu.Lock()
		defer s.mu.Unlock()
		for c := range s.conns {
			held = held || c.calls.inFlight.Load() != 0
		}
		return held
	})
}
