package server

import "github.com/seaworthy-raft/seaworthy/internal/hosting"

func init() {
	hosting.EnvOf = func(configOrServer any) *hosting.Env {
		if s, ok := configOrServer.(*Server); ok {
			return &s.config.env
		}
		return &configOrServer.(*Config).env
	}
}

// closeListener closes Config.Listener. A replica in a multiraft.Host has none.
func (s *Server) closeListener() {
	if s.config.Listener != nil {
		_ = s.config.Listener.Close()
	}
}
