package serverkit

import (
	"context"

	"github.com/seaworthy-raft/seaworthy/internal/host/serverenv"
	"github.com/seaworthy-raft/seaworthy/internal/host/system/ctxtime"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/worker"
	"github.com/seaworthy-raft/seaworthy/server"
)

// Lead runs work at one replica at a time, for side effects such as sending mail. Call it in every process. It returns once
// ctx is done or the replica has stopped, and work has returned.
//
// work runs at the leader, from three seconds after its election. Its context is done when the replica has lost the leadership,
// or has not reached a quorum for two seconds. work must return within a second after that. Two calls then never overlap, unless a
// process or machine is paused. Even so, a replica can crash between a side effect and the command that records it, so the next
// worker may repeat one.
//
// If work returns or panics before its context is done, it is called again after a pause of one to ten seconds. Errors and
// panics go to the server's log.
func Lead(ctx context.Context, r Replica, work func(context.Context) error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		select {
		case <-r.Done():
			cancel()
		case <-ctx.Done():
		}
	}()

	// A node has no server, and so no logger, until it has joined.
	s, _ := r.Current()
	for ; s == nil; s, _ = r.Current() {
		if !ctxtime.Sleep(ctx, node.RetryPause) {
			return
		}
	}
	w := &worker.Worker{Replica: serving{r}, Work: work, Logger: serverenv.EnvOf(s).Logger}
	w.Run(ctx)
}

// serving passes each call of a worker to the server that serves at that time. A term has only one leader, so the worker
// cannot mistake a new server for the old one.
type serving struct{ Replica }

func (r serving) Status(ctx context.Context) (server.Status, error) {
	s, err := r.Current()
	if err != nil {
		return server.Status{}, err
	}
	return s.Status(ctx)
}

func (r serving) Barrier(ctx context.Context) error {
	s, err := r.Current()
	if err != nil {
		return err
	}
	return s.Barrier(ctx)
}
