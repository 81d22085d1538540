package server

import (
	"errors"
	"time"
)

// iterationMax is the time after which an iteration of the loop counts as stuck. The loop waits for nothing, so only a bug
// or a blocked callback takes that long.
const iterationMax = 5 * time.Second

var (
	errLoopStuck = errors.New("server: the event loop is stuck")
	errWorkStuck = errors.New("server: the state machine or the disk has been stuck in one call for five minutes")
)

// Live returns an error if the replica needs a restart: it has failed, its event loop has been stuck for five seconds, or a
// command, a query or a write to the log has not returned for five minutes. Live does not block and needs no quorum, so it
// suits a liveness probe. For problems that may pass, see [Server.Unfit].
func (s *Server) Live() error {
	if isClosed(s.lifetime.done) {
		return s.lifetime.err
	}

	switch {
	case s.published.iterationTime() > iterationMax:
		return errLoopStuck
	case s.published.isStuck():
		return errWorkStuck
	}
	return nil
}

// Unfit returns why this replica cannot do its work, or "" if it can. The causes are local: a disk that is full, failing
// or hung, or a state machine that is stuck or wrong. An unfit replica declines leadership, and transfers it to a fit voter
// if there is one. The text is meant for people. Unfit does not block.
func (s *Server) Unfit() string { return s.published.unfitReason() }
