package server

import (
	"fmt"
	"log/slog"
	"sync/atomic"

	"github.com/seaworthy-raft/seaworthy/internal/host/cause"
	"github.com/seaworthy-raft/seaworthy/server/internal/datadir"
)

// supersession stops a replica that its peers have shown to be obsolete, and marks its data directory; see founding.go.
// Any goroutine may use it.
type supersession struct {
	logger *slog.Logger
	dir    *datadir.Dir

	inbox *inbox

	superseded atomic.Pointer[error] // why the replica must stop
	marked     chan struct{}         // closed once the data directory records that
}

// supersede stops the replica. c may be empty.
func (s *supersession) supersede(c cause.Cause, why string) {
	err := c.Mark(fmt.Errorf("%w: %s", ErrDirectory, why))
	if !s.superseded.CompareAndSwap(nil, &err) {
		return
	}
	defer close(s.marked)
	s.inbox.nudge()
	if err := s.dir.MarkSuperseded(why); err != nil {
		s.logger.Error("cannot mark the data directory as superseded", "error", err)
	}
}

// reason returns why the replica must stop, or nil.
func (s *supersession) reason() error { return valueOf(&s.superseded) }

// awaitMark returns once the data directory has its mark, if it needs one.
func (s *supersession) awaitMark() {
	if s.reason() != nil {
		<-s.marked
	}
}
