package multiraft

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/hosting"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/server/internal/trash"
)

const (
	roundInterval = time.Second
	// reviewRounds is the number of rounds between two reviews, and spreadRounds between two sets of transfers. The other
	// hosts need the latter to count and report their new leaders.
	reviewRounds = 3
	spreadRounds = 2
	// examineRounds is the number of rounds between two examinations of the replicas, and sweepRounds between two sweeps
	// of the trash.
	examineRounds = 5
	sweepRounds   = 30
	// transfersMax bounds the transfers of one round.
	transfersMax = 64
	// lagMax is the number of committed entries that the target of a transfer may lack.
	lagMax = 1024
)

// reconcile does the host's own work in rounds, until the host is closed. It never waits for a group or for the disk.
func (h *Host) reconcile() {
	var reviewing, spreading, examining, growing, sweeping atomic.Bool
	background := func(active *atomic.Bool, work func()) {
		if active.CompareAndSwap(false, true) {
			h.spawn(func() {
				defer active.Store(false)
				work()
			})
		}
	}

	for round := 1; sleep(h.context, roundInterval-time.Since(h.epoch)%roundInterval); round++ {
		var led []*run
		var doubtful []string
		leaving := false
		for _, g := range h.all() {
			v := h.tend(g, round%reviewRounds == 0)
			switch {
			case !g.hasReplica():
			case v.Leader == 0 || g.run.seat.Doubted.Load() || g.isLeaving():
				doubtful = append(doubtful, g.name)
				leaving = leaving || g.isLeaving()
			case v.Leader == g.ID:
				led = append(led, g.run)
			}
		}
		h.leading.Store(uint32(len(led)))

		if round%reviewRounds == 0 || leaving {
			background(&reviewing, func() { h.review(doubtful) })
		}
		if round%spreadRounds == 0 && len(led) > 1 && !h.leaving.Load() {
			background(&spreading, func() { h.spreadLeaders(led) })
		}
		if round%examineRounds == 0 {
			background(&examining, h.examineReplicas)
			background(&growing, h.continueRestores)
		}
		if round%sweepRounds == 0 {
			background(&sweeping, func() {
				h.sweep()
				h.dropTombstones()
			})
		}
	}
}

// tend starts what one group needs, and returns the view of its replica, if that runs. If retries is set, it also repeats
// what has failed.
func (h *Host) tend(g group, retries bool) (v hosting.View) {
	if g.runs() && g.run.seat.Replica.CheckConns() {
		g.run.seat.Replica.CheckRoom()
		v = g.run.seat.Replica.View()
		known, _ := h.catalog.Group(g.name).Find(g.Cluster)
		if v.Committed.Index > known.Committed.Index || v.Term > 0 && !known.Elected {
			h.observe(g.describe())
		}
	}

	switch {
	case h.isObsolete(&g):
		h.enforce(g)
	case v.Committed != nil && v.Committed.Index > g.Voters.Committed:
		h.try(g.name, h.recordMembers)
	case g.run != nil && !g.runs(): // it holds descriptors, and its state machine
		h.try(g.name, func(g group) error {
			if g.run == nil || g.runs() || g.run.closing.Load() && !isClosed(g.run.closed) {
				return nil
			}
			return cmp.Or(h.stopUnlessStuck(&g), h.finishErase(&g))
		})
	case !retries:
	case g.SetAside != "":
		h.try(g.name, func(g group) error { return h.finishErase(&g) })
	case g.isUnreadable() || g.refused != nil:
		h.try(g.name, h.reread)
	}
	return v
}

// reread reads a group's files again after an error that may have passed, or once a refused directory is gone.
func (h *Host) reread(g group) error {
	if errors.Is(g.refused, server.ErrDirectory) {
		if vacant, err := trash.IsVacant(h.dataDir(g.name)); !vacant {
			return err
		}
	}
	if g.refused == nil && !g.isUnreadable() {
		return nil
	}
	if err := h.reload(&g); err != nil {
		return err
	}
	return h.recover(g)
}

func (h *Host) examineReplicas() {
	each(h.all(), syncingMax, func(g group) {
		if g.runs() {
			ctx, cancel := context.WithTimeout(h.context, statusTimeout)
			defer cancel()
			g.run.examine(ctx)
		}
	})
}

// continueRestores adds the voters of restored groups, whose callers may have given up.
func (h *Host) continueRestores() {
	ctx, cancel := context.WithTimeout(h.context, requestTimeout)
	defer cancel()
	incomplete := slices.DeleteFunc(h.all(), func(g group) bool { return len(g.Grow) == 0 })
	each(incomplete, GroupsMax, func(g group) { _ = h.grow(ctx, g.name, g.Cluster) }) // Status reports them
}

// recordMembers updates a group's record, which stands in for the replica if that later fails to start.
func (h *Host) recordMembers(g group) error {
	g.noteMembers()
	if g.runs() && !h.save(&g) {
		return g.err
	}
	return nil
}

// review asks the other hosts about the replicas that have lost their groups, those that this host lacks, and contested names.
// The answers go to the catalog; a v0.3.0 host mentions a removal only if it is asked for the name.
func (h *Host) review(names []string) {
	defer func() { h.contests.log(h.config.Logger, h.contested()) }()
	for name, claimants := range h.catalog.Live() {
		if len(claimants) > 1 || h.lacksReplica(name, &claimants[0]) {
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		return
	}

	slices.Sort(names)
	for _, name := range names {
		if g := h.group(name); g.run != nil {
			g.run.seat.Doubted.Store(false)
		}
	}
	h.survey(h.context, names, nil)
	for _, name := range names {
		if h.lateFounder(name) != nil {
			h.try(name, h.joinAsFounder)
		}
	}
}
