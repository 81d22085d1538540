package server

import (
	"errors"
	"fmt"
	"log/slog"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/host/logqueue"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/server/internal/datadir"
)

// finisher records and reports why the loop has exited.
type finisher struct {
	id      core.ReplicaID
	resumed replica.Options // with which the replica has started
	logger  *slog.Logger
	ownLog  *logqueue.Queue
	dir     *datadir.Dir

	lifetime     *lifetime
	supersession *supersession
}

// finish is called by the loop as its last action. halted is nil after a normal Close.
func (f *finisher) finish(halted error) {
	f.supersession.awaitMark() // the process may exit as soon as Done is closed
	if halted == nil {
		f.lifetime.end(nil)
		return
	}

	if errors.Is(halted, replica.ErrForeignState) {
		halted = refuseData(f.dir, halted, f.resumed.Applied)
	}
	if h, ok := errors.AsType[*replica.HaltError](halted); ok && h.Reason == replica.HaltStateMachine && f.resumed.Persistent {
		halted = fmt.Errorf("%w. If the state machine's files are corrupt, and a restart does not rebuild them, get the state "+
			"from the other replicas (the command refetch, or server.Refetch)", halted)
	}
	f.logger.Error("the replica has failed", "error", halted)
	f.ownLog.Flush()
	f.lifetime.end(fmt.Errorf("server: replica %d has failed: %w", f.id, halted))
}
