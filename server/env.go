package server

import (
	"github.com/seaworthy-raft/seaworthy/internal/hosting"
	"github.com/seaworthy-raft/seaworthy/internal/logqueue"
)

func init() {
	hosting.EnvOf = func(configOrServer any) *hosting.Env {
		s, ok := configOrServer.(*Server)
		switch {
		case !ok:
			return &configOrServer.(*Config).env
		case s == nil: // a front end can be built without a server
			return &hosting.Env{Log: new(logqueue.Queue)}
		}
		return &s.config.env
	}
}

// closeListener closes Config.Listener. A replica in a multiraft.Host has none.
func (s *Server) closeListener() {
	if s.config.Listener != nil {
		_ = s.config.Listener.Close()
	}
}
