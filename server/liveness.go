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
	if isClosed(s.done) {
		return s.err
	}

	began := time.Duration(s.iterating.Load())
	switch {
	case began != 0 && time.Since(s.clock.start)-began > iterationMax:
		return errLoopStuck
	case s.stuck.Load():
		return errWorkStuck
	}
	return nil
}
