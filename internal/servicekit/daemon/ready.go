package daemon

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/seaworthy-raft/seaworthy/server"
)

// A rolling restart goes on to the next replica when systemd is told that this one is ready. If this one cannot serve then,
// the next restart takes away the majority. But a script that starts a whole cluster may likewise wait for each replica in
// turn, and would wait forever if the first one needed a leader to be ready.

// readyTimeout is how long a replica tries to catch up before it checks whether it waits for replicas that are not started.
const readyTimeout = 30 * time.Second

// awaitReady waits until the replica has caught up, or until it is clear that more replicas must be started first. It
// returns false if ctx is done or the replica stops.
func (p *Process) awaitReady(ctx context.Context, logger *slog.Logger) bool {
	// systemd must not kill a replica that waits, because the others may need its vote.
	stop := extendStart(func() (uint64, bool) { return 0, false })
	defer stop()

	for warned := false; !p.catchesUp(ctx); warned = true {
		s, err := p.Replica.Status(ctx)
		if err != nil || ctx.Err() != nil {
			return false
		}
		if !warned {
			logger.Warn("not ready yet: there is no leader, or this replica is still catching up")
		}
		if needsOthersStarted(&s) {
			break
		}
	}
	return true
}

// catchesUp reports whether the replica can serve a linearizable read within readyTimeout.
func (p *Process) catchesUp(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	for p.Replica.Barrier(ctx) != nil {
		select {
		case <-ctx.Done():
			return false
		case <-p.Replica.Done():
			return false
		case <-time.After(100 * time.Millisecond):
		}
	}
	return true
}

// needsOthersStarted reports whether the cluster has no majority that a further restart could take away.
func needsOthersStarted(s *server.Status) bool {
	voters := s.Configuration.Voters
	if len(voters) == 0 { // a new member has not heard from its leader
		return false
	}
	if s.Last.Index == 0 { // a founder waits for all other founders
		return true
	}

	// Only a closed port shows that a voter is stopped. One that is silent, or that refuses this replica's certificate or
	// settings, may be part of a majority.
	stopped := 0
	for _, link := range s.Links {
		if slices.Contains(voters, link.Peer) && strings.Contains(link.Refused, syscall.ECONNREFUSED.Error()) {
			stopped++
		}
	}
	return 2*stopped >= len(voters)
}
