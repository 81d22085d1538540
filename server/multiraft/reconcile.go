package multiraft

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/host/serverenv"
	"github.com/seaworthy-raft/seaworthy/internal/host/system/ctxtime"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/addrs"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/catalog"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/exchange"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/tasks"
)

const (
	roundInterval = time.Second
	// reviewRounds is the number of rounds between two reviews, and spreadRounds between two sets of transfers. The
	// other hosts need the latter to count and report their new leaders.
	reviewRounds = 3
	spreadRounds = 2
	// examineRounds is the number of rounds between two examinations of the replicas, and sweepRounds between two
	// sweeps of the trash.
	examineRounds = 5
	sweepRounds   = 30
	// transfersMax bounds the transfers of one round.
	transfersMax = 64
	// lagMax is the number of committed entries that the target of a transfer may lack.
	lagMax = 1024
)

// reconciler does the work that no call waits for.
type reconciler struct {
	*environment
	table  *table
	eraser *eraser
	intake *intake
	mover  *mover
	copies *copyGuard

	contests contestLog
	leading  atomic.Uint32 // the number of groups that this host leads, as of the last round
	leaving  atomic.Bool   // it takes no more leaders
}

// reconcile does the host's own work in rounds, until the host is closed. It never waits for a group or for the disk.
func (rc *reconciler) reconcile() {
	var reviewing, spreading, growing, sweeping atomic.Bool
	background := func(active *atomic.Bool, work func()) {
		if active.CompareAndSwap(false, true) {
			rc.tasks.Spawn(func() {
				defer active.Store(false)
				work()
			})
		}
	}

	for round := 1; ctxtime.Sleep(rc.tasks.Context, roundInterval-time.Since(rc.epoch)%roundInterval); round++ {
		var led []*run
		var doubtful []string
		leaving := false
		for g := range rc.table.each() {
			v := rc.tend(g, round%reviewRounds == 0)
			if round%examineRounds == 0 && v.Committed != nil {
				g.run.examine(&v)
			}

			switch {
			case !g.HasReplica():
			case v.Leader == 0 || g.run.seat.Doubted.Load() || g.isLeaving():
				doubtful = append(doubtful, g.name)
				leaving = leaving || g.isLeaving()
			case v.Leader == g.ID:
				led = append(led, g.run)
			}
		}
		rc.leading.Store(uint32(len(led)))
		if rc.catalog.Directory(rc.identity.ID).Address != rc.address && rc.copies.checkAlone() == nil {
			rc.announce() // a start that this host has forgotten, or a copy, has announced another address
		}

		if round%reviewRounds == 0 || leaving {
			background(&reviewing, func() { rc.review(doubtful) })
		}
		if round%spreadRounds == 0 && len(led) > 1 && !rc.leaving.Load() {
			background(&spreading, func() { rc.spreadLeaders(led) })
		}
		if round%examineRounds == 0 {
			background(&growing, rc.continueRestores)
		}
		if round%sweepRounds == 0 {
			background(&sweeping, func() {
				rc.eraser.sweep()
				rc.eraser.dropTombstones()
			})
		}
	}
}

// tend starts what one group needs, and returns the view of its replica, if that runs. If retries is set, it also
// repeats what has failed.
func (rc *reconciler) tend(g group, retries bool) (v serverenv.View) {
	if g.runs() && g.run.seat.Replica.CheckConns() {
		v = g.run.seat.Replica.View()
		known, _ := rc.catalog.Group(g.name).Find(g.Cluster)
		home := known.Home(g.ID)
		isNews := !known.Elected || home.Version < catalog.Joined || home.Directory != rc.identity.ID
		if v.Committed.Index > known.Committed.Index || (v.Term > 0 && isNews) {
			// A replica that was taken in may find no leader until its peers know where it is.
			takenIn := v.Term > 0 && g.Home != rc.identity.ID
			rc.catalog.ObserveHome(g.describe(), rc.identity.ID, v.Leader != 0 || takenIn)
		}
	}

	switch {
	case rc.eraser.isObsolete(&g):
		rc.eraser.enforce(g)
	case v.Committed != nil && v.Committed.Index > g.Voters.Committed:
		rc.table.try(g.name, rc.table.recordMembers)
	case g.run != nil && !g.runs(): // it holds descriptors, and its state machine
		rc.table.try(g.name, func(g group) error {
			if g.run == nil || g.runs() || (g.run.closing.Load() && !isClosed(g.run.closed)) {
				return nil
			}
			return cmp.Or(rc.table.stopUnlessStuck(&g), rc.eraser.finishErase(&g))
		})
	case !retries:
	case g.Displaced != nil:
		rc.table.try(g.name, rc.intake.launcher.recover)
	case g.SetAside != "":
		rc.table.try(g.name, func(g group) error { return rc.eraser.finishErase(&g) })
	case g.isUnreadable() || g.refused != nil:
		rc.table.try(g.name, rc.intake.reread)
	}
	return v
}

// continueRestores adds the voters of restored groups, whose callers may have given up.
func (rc *reconciler) continueRestores() {
	ctx, cancel := context.WithTimeout(rc.tasks.Context, exchange.RequestTimeout)
	defer cancel()
	var incomplete []group
	for g := range rc.table.each() {
		if len(g.Grow) > 0 {
			incomplete = append(incomplete, g)
		}
	}
	// Status reports them.
	tasks.Each(incomplete, GroupsMax, func(g group) { _ = rc.mover.grow(ctx, g.name, g.Cluster) })
}

// review asks the other hosts about the replicas that have lost their groups, those that this host lacks, and contested
// names. The answers go to the catalog.
func (rc *reconciler) review(names []string) {
	defer func() { rc.contests.log(rc.config.Logger, rc.contested()) }()
	for _, i := range rc.catalog.Claims() {
		if i.Contested || rc.table.lacksReplica(i.Name, &i.Incarnation) {
			names = append(names, i.Name)
		}
	}
	if len(names) == 0 {
		return
	}

	names = addrs.Union(names, nil)
	for _, name := range names {
		if g := rc.table.group(name); g.run != nil {
			g.run.seat.Doubted.Store(false)
		}
	}
	rc.peers.Survey(rc.tasks.Context, names, nil)
	for _, name := range names {
		if rc.intake.lateFounder(name) != nil {
			rc.table.try(name, rc.intake.joinAsFounder)
		}
	}
}
