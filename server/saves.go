package server

import (
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/server/internal/shortage"
	"github.com/seaworthy-raft/seaworthy/vfs"
)

// The replica's planner decides when a snapshot begins and when a failed one is retried. The server only says what it
// needs, and keeps the callers that wait.

// savesMax bounds the requests that wait for a snapshot.
const savesMax = 1024

// entryElections is how many election timeouts a replacement may wait for the entry that it needs. That covers an election.
const entryElections = 4

// errNoEntry ends that wait. There is no quorum, or the leader is of a release that does not append the entry.
var errNoEntry = errors.New("a replacement needs a later entry; make a write, and try again before this replica restarts")

// saves holds the requests that wait for a snapshot, and reports the saves that fail.
type saves struct {
	*raftState
	logger    *slog.Logger
	measures  *Measures
	shortages *shortage.Tracker

	quarantine *quarantine
	space      *space

	waiting []*request
}

func (s *saves) request(r *request) {
	if len(s.waiting) == savesMax {
		r.done(Result{}, &RefusedError{Reason: core.RefusedReadsFull})
		return
	}
	r.snapshot = s.replica.RequestSnapshot(r.snapshot)
	r.since = s.now
	s.waiting = append(s.waiting, r)
}

// report answers the requests that the latest snapshot meets, and publishes whether saves lack space.
func (s *saves) report() {
	s.shortages.Set(shortage.Save, errors.Is(s.replica.SnapshotErr(false), vfs.ErrFull) ||
		errors.Is(s.replica.SnapshotErr(true), vfs.ErrFull))
	s.space.noteAwaited(len(s.waiting) > 0)
	if len(s.waiting) == 0 {
		return
	}
	latest := s.replica.Core().Snapshot()
	s.waiting = slices.DeleteFunc(s.waiting, func(r *request) bool {
		switch {
		case r.snapshot.Data && s.quarantine.active(): // a backup must not preserve a wrong state
			r.done(Result{}, s.quarantine.refusal())
		case r.snapshot.MetBy(&latest):
			s.space.reclaim(latest.Index)
			r.inspect(s.replica)
			r.done(Result{}, nil)
		case s.lacksEntry(r):
			r.done(Result{}, errNoEntry)
		default:
			return false
		}
		return true
	})
}

// lacksEntry reports whether a request for a snapshot has waited too long for its last entry to be committed.
func (s *saves) lacksEntry(r *request) bool {
	return r.snapshot.Index > s.seen.Commit && s.now-r.since >= entryElections*s.electionTimeout()
}

// noteFailure reports a save that has failed, and fails the requests that wait.
func (s *saves) noteFailure(err error, retryTicks uint64) {
	s.measures.SnapshotsFailed.Add(1)
	s.logger.Error("cannot save a snapshot; the log grows, up to its limit, until a retry succeeds",
		"error", err, "retry", time.Duration(retryTicks)*s.tick)
	if errors.Is(err, vfs.ErrFull) {
		s.shortages.Set(shortage.Save, true)
		s.space.reclaim(s.space.latest.Index) // an abandoned transfer may hold the space
	}
	for _, r := range s.waiting {
		r.done(Result{}, err)
	}
	s.waiting = nil
}

// abandon fails all requests, when the loop exits.
func (s *saves) abandon() {
	for _, r := range s.waiting {
		r.done(Result{}, ErrClosed)
	}
}
