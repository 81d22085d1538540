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
	serverenv.BuildsOf = func(server any) serverenv.Builds { return server.(*Server).builds }
}
