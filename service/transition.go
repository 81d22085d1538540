package service

import (
	"context"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/serverenv"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/service/internal/schema"
)

// isOver reports whether no member can run the earlier build of a transition any more.
func isOver(t *schema.Transition, running *server.Server) bool {
	if t.Old == nil {
		return true
	}
	if t.IsUpgrade() {
		return running.Version().Cluster > t.Old.Version
	}

	own := announcement(serverenv.EnvOf(running).Announcement).schemaID()
	return !slices.ContainsFunc(serverenv.BuildsOf(running).Peers(nil), func(peer serverenv.Peer) bool {
		return announcement(peer.Announcement).schemaID() != own
	})
}

// transitionPause is the time between the attempts of awaitTransition.
const transitionPause = 100 * time.Millisecond

// awaitTransition waits until a transition is over, and the replica has applied all commands from before that. It
// returns false if the replica stops first.
func awaitTransition(t *schema.Transition, running *server.Server) bool {
	for {
		if isOver(t, running) {
			ctx, cancel := context.WithTimeout(context.Background(), node.RequestTime)
			err := running.Barrier(ctx)
			cancel()
			if err == nil {
				return true
			}
		}

		select {
		case <-running.Done():
			return false
		case <-time.After(transitionPause):
		}
	}
}
