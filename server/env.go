package server

import (
	"github.com/seaworthy-raft/seaworthy/internal/logqueue"
	"github.com/seaworthy-raft/seaworthy/internal/serverenv"
)

func init() {
	serverenv.EnvOf = func(configOrServer any) *serverenv.Env {
		s, ok := configOrServer.(*Server)
		switch {
		case !ok:
			return &configOrServer.(*Config).env
		case s == nil: // a front end can be built without a server
			return &serverenv.Env{Log: new(logqueue.Queue)}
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
