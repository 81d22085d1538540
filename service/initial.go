package service

import (
	"context"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/service/internal/machine"
)

// A new member may run a build that cannot replay the start of the log: one with another Service.New, or without a field
// that has been emptied since. So every snapshot of a service drops the first entry, and a new member gets the snapshot.
//
// A replica takes such a snapshot by itself if its log does not begin with the initial state, so that the replay depends on
// Service.New. It also does so after a change of the version or of the state's type.

// awaitFirstSnapshot takes the snapshot as soon as it can, unless none is needed or the replica stops first.
func (i *instance) awaitFirstSnapshot(running *server.Server) {
	for !i.tryFirstSnapshot(context.Background(), running) {
		select {
		case <-running.Done():
			return
		case <-time.After(transitionPause):
		}
	}
}

// tryFirstSnapshot takes the snapshot if it is due, and reports whether nothing remains to be done.
func (i *instance) tryFirstSnapshot(ctx context.Context, running *server.Server) bool {
	select {
	case i.snapshotting <- struct{}{}:
		defer func() { <-i.snapshotting }()
	case <-ctx.Done():
		return false
	}

	revised := running.Version().Revision >= machine.RevisionInitial
	foundedHeldBack := i.check.Unused() && running.Tuning().ClusterVersionMax != 0 && i.service.Open == nil
	outdated := i.check.ChangesState() && revised && i.service.Open == nil
	if !i.machine.NeedsSnapshot() && !outdated && (revised || !foundedHeldBack) {
		return revised
	}
	// While the build that has written the directory can return, so can the state that it has made of the log.
	if (!revised && !i.check.Unused()) || i.machine.Transition.Load() != nil {
		return false
	}

	ctx, cancel := context.WithTimeout(ctx, node.RequestTime)
	defer cancel()
	st, err := running.Status(ctx)
	// The start of the log has been compacted. Without a snapshot, it has only been evicted, and a restart replays it.
	if err == nil && st.First > 1 && st.Snapshot.Index > 0 {
		return true
	}
	if err != nil || st.Applied <= st.Snapshot.Index {
		return false
	}

	settings, err := running.Settings(ctx)
	// A leader keeps its whole log for a member that has nothing, until that has been silent for two election timeouts.
	isAwaited := func(f server.Follower) bool { return f.Match == 0 && f.QuietTicks < 2*settings.ElectionTicks }
	if err != nil || slices.ContainsFunc(st.Followers, isAwaited) {
		return false
	}

	_, _ = running.Snapshot(ctx) // the server reports a snapshot that fails, and repeats it
	return true
}
