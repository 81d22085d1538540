package server

import (
	"fmt"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/progress"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// resume returns the options with which the replica continues from the state machine's own disk, if it has one.
func (s *Server) resume(isNew bool) (options replica.Options, err error) {
	c := &s.config
	options.Resume(c.Machine)
	options.SnapshotData = c.RetainSnapshots > 0
	s.markers = options.Persistent && !options.SnapshotData
	if isNew && options.Applied.Index > 0 {
		return options, fmt.Errorf("%w: %s holds no replica, but the state machine has applied entry %v. If the directory has "+
			"lost replica.json or its log, put them back. For a new replica, remove the state machine's files too", ErrDirectory, c.Dir, options.Applied)
	}
	if err := replica.Failure(c.Machine); err != nil && options.Persistent {
		return options, fmt.Errorf("server: the state machine has failed: %w", err)
	}
	return options, nil
}

// noteResumed publishes what no task will, because the state machine already has its state.
func (s *Server) noteResumed() error {
	s.versions.noteState()
	if v := s.versions.applied.Load(); v.Cluster > v.Supported {
		return fmt.Errorf("%w: the state machine is at cluster version %d, and this build supports only %d; upgrade it",
			ErrDirectory, v.Cluster, v.Supported)
	}
	if sized, ok := s.config.Machine.(Sized); ok {
		s.machine.stateBytes.Store(sized.StateBytes())
	}
	return nil
}

// noteHistory has the history ID of a confirmed state recorded with the next write.
func (l *loop) noteHistory() {
	s := l.s
	if history := s.versions.applied.Load().History; s.resumed.Persistent && history != s.disk.history.Load() &&
		l.replica.Confirmed() && !s.comparison.stopped() {
		s.disk.history.Store(history)
	}
}

// errUnconfirmed refuses a read of a state that is ahead of the log; see replica.Replica.Confirmed.
var errUnconfirmed = fmt.Errorf("server: the state is ahead of the log, and waits for a leader to confirm it: %w",
	&RefusedError{Reason: core.RefusedNoLeader})

// dataIsUnused reports whether a marker may replace the latest snapshot. Its data takes disk space, and each start would
// verify it.
func (l *loop) dataIsUnused() bool {
	c, latest := l.replica.Core(), &l.space.latest
	if !l.s.markers || l.seen.Applied <= latest.Index+1 || l.s.tuning.Load().RetainSnapshots > 0 {
		return false
	}
	spent := latest.Index != 0 && !latest.IsMarker
	if spent && l.seen.Role == core.RoleLeader {
		c.Peers(func(p *progress.Progress) {
			spent = spent && ((p.State != progress.Snapshot && p.Match > latest.Index) || p.QuietTicks >= 2*l.s.config.ElectionTicks)
		})
	}
	return spent
}

// markerWouldEndTransfer reports whether a peer is receiving the latest snapshot, and would lose it to a marker. The core
// keeps only one older snapshot, and another peer may be receiving that, or may be stuck on it with a full disk. Markers
// are so frequent that each new transfer of a large state would end in the same way.
func (l *loop) markerWouldEndTransfer() bool {
	if !l.s.markers || l.seen.Role != core.RoleLeader {
		return false
	}

	latest := &l.space.latest
	var sendsLatest, sendsOlder bool
	l.replica.Core().Peers(func(p *progress.Progress) {
		switch {
		case p.State != progress.Snapshot:
		case p.Stream.ID.Index == latest.Index:
			sendsLatest = true
		default:
			sendsOlder = true
		}
	})
	return sendsLatest && sendsOlder && !latest.IsMarker
}
