package multiraft

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/server/internal/datadir"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/addrs"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/catalog"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/exchange"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/records"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/rules"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/trash"
)

// eraser carries out the verdicts of package rules. The files of a replica that it gives up go to the trash, and only
// sweep deletes them.
type eraser struct {
	*environment
	table   *table
	trash   trash.Bin
	listing chan struct{} // a lock for listTrash

	mu     sync.RWMutex
	fenced []trash.Item // as of the last listTrash
}

// judge returns the verdict on this host's replica.
func (e *eraser) judge(g *group) rules.Verdict {
	all := e.catalog.Group(g.name)
	isOwn := func(m core.Member) bool {
		known, _ := all.Find(g.Cluster)
		host := e.catalog.HostOf(&known, m)
		if host.ID == 0 { // a Rescue has voided the home, which returns only once the replica follows the new history
			host.Address = e.catalog.Whereabouts(host.Address)
		}
		return m.Address != "" && (addrs.Peer(m.Address) == e.address || host.Address == e.address)
	}
	return rules.Judge(all, g.facts(e.identity.ID), isOwn)
}

// isObsolete reports whether a call has ordered this host to give up its replica.
func (e *eraser) isObsolete(g *group) bool {
	return g.HasReplica() && g.Cluster != 0 && e.judge(g).Order != rules.Serve
}

// enforce begins to give up a replica if it is obsolete. It does not block.
func (e *eraser) enforce(g group) {
	// A replica first starts, which moves its latest entries from the journal into its own files.
	if g.starting || !e.isObsolete(&g) {
		return
	}
	if g.run != nil && e.judge(&g).Order == rules.Removed {
		g.run.beginClose() // even if the disk is full or hung
	}
	e.table.try(g.name, func(g group) error { return e.eraseIfObsolete(&g) })
}

func (e *eraser) eraseIfObsolete(g *group) error {
	if !e.isObsolete(g) {
		return nil
	}
	v := e.judge(g)
	switch v.Order {
	case rules.Serve: // a second founding has just come to light
		return nil
	case rules.Removed:
		return e.erase(g, records.Removed, v.Retention, nil)
	}

	known, _ := e.catalog.Group(g.name).Find(g.Cluster)
	c := &known.Committed
	if v.Retention == rules.Expires && e.hasForked(g, c) {
		v.Retention = rules.Forever
	}
	g.Voters = g.Voters.Merge(records.VotersOf(c, c))
	g.ID = min(g.ID, c.HighestID()) // the rescued history may still give a higher one to this host
	return e.erase(g, records.Left, v.Retention, addrs.Of(c))
}

// hasForked reports whether a replica that a committed membership has removed belongs to a quorum that knows nothing of
// that. No recorded fact shows this if copies of the hosts have changed the membership, or v0.3.0 has rescued or
// founded the group. The answer can only prolong the life of the files.
func (e *eraser) hasForked(g *group, committed *core.Configuration) bool {
	if !g.runs() {
		return false
	}
	v := g.run.seat.Replica.View()
	leaving := !v.Latest.Has(g.ID) || v.Latest.IsJoint() || isPlanned(v.Latest, g.ID)
	if v.Leader == 0 || (leaving && !committed.Retired(v.Leader)) {
		// An ordinary move must not wait for a leader that no longer answers this replica.
		return false
	}

	ctx, cancel := context.WithTimeout(e.tasks.Context, time.Second)
	defer cancel()
	if g.run.Barrier(ctx) != nil {
		return false
	}
	st, err := g.run.Status(ctx)
	return err == nil && st.Configuration.Has(g.ID)
}

// erase gives up a replica, if there is one, and leaves a record in the given state. hosts, if any, are where the group
// continues.
func (e *eraser) erase(g *group, why records.State, retention rules.Retention, hosts []string) error {
	if g.IsTombstone() && (g.State == why || why == records.Left) {
		return e.finishErase(g)
	}

	before := g.Record
	fenced := retention != rules.Expires
	g.noteMembers()
	if len(hosts) > 0 {
		g.Hosts = hosts
	}
	if g.HasReplica() {
		item := trash.Item{Group: g.name, At: time.Now(), Cluster: g.Cluster, Fenced: fenced}
		item.Forked = retention == rules.Forever
		g.SetAside = item.String()
		level := slog.LevelInfo
		isRival := func(i catalog.Incarnation) bool { return i.Cluster != g.Cluster }
		replaced := slices.ContainsFunc(e.catalog.Group(g.name).Claimants(), isRival)
		if item.Forked || (fenced && replaced) { // even an ordinary removal begins without its proof
			level = slog.LevelWarn
		}
		e.config.Logger.Log(e.tasks.Context, level, "setting a replica aside", "group", g.name, "replica", g.ID,
			"state", why, "fenced", fenced, "path", e.trash.Path(item))
	}
	g.State = why
	g.Founding = nil
	g.Grow = nil
	g.GrowHomes = nil
	if !e.table.save(g) {
		g.Record = before // the caller must not act on a tombstone that a restart would not find
		return g.err
	}

	e.catalog.Observe(g.describe(), e.identity.ID)
	if g.run != nil && why == records.Left && !fenced {
		e.table.resign(g.run)
	}
	return e.finishErase(g)
}

// finishErase closes the replica of a tombstone, and sets its files aside. After an error, the reconciler calls it
// again.
func (e *eraser) finishErase(g *group) error {
	if !g.IsTombstone() {
		return nil
	}
	if err := e.table.stopUnlessStuck(g); err != nil {
		return err
	}

	item, pending := g.pendingItem()
	if !pending {
		return nil
	}
	if err := e.setAsideOwn(g, item); err != nil {
		return e.table.fail(g, err)
	}

	g.SetAside = ""
	g.err = nil
	if !e.table.save(g) {
		return g.err
	}
	return nil
}

// setAsideOwn sets the files of a tombstone aside, unless the operator has put another replica in their place.
func (e *eraser) setAsideOwn(g *group, item trash.Item) error {
	if i, err := datadir.ReadIdentity(e.dir.DataPath(g.name)); err == nil && i.Cluster != g.Cluster {
		return nil
	}
	return e.setAside(item)
}

// undoRestore brings back what a restore has displaced, if that has failed or was interrupted. It can be repeated.
func (e *eraser) undoRestore(g *group) error {
	if g.Displaced == nil {
		return nil
	}
	before := group{name: g.name, Record: *g.Displaced, starting: g.starting}
	if err := e.takeBack(g, &before); err != nil {
		return e.table.fail(g, err)
	}
	if before.State == "" && len(g.Removed) == 0 {
		*g = before
		return e.table.forget(g.name)
	}

	before.State = cmp.Or(before.State, records.Left)
	before.SetAside = ""
	before.Removed = g.Removed
	if !e.table.save(&before) {
		return e.table.fail(g, before.err)
	}
	*g = before
	return nil
}

// takeBack sets the files of a restore aside, and returns those of the replica before it, if any.
func (e *eraser) takeBack(g, before *group) error {
	defer e.listTrash()
	failed := trash.Item{Group: g.name, At: time.Now(), Cluster: g.Cluster}
	old, hadFiles := before.pendingItem()
	if !hadFiles {
		return e.setAsideOwn(g, failed)
	}

	// Unless the old files are in the trash, they are in their place, but their snapshots may not be.
	inPlace, err := trash.IsVacant(e.trash.Path(old))
	if err != nil {
		return err
	}
	if inPlace {
		failed = old
	}
	if err := e.setAside(failed); err != nil {
		return err
	}
	return e.trash.TakeBack(old)
}

// pendingItem returns where the files of a tombstone still have to go.
func (g *group) pendingItem() (trash.Item, bool) {
	if g.SetAside == "" {
		return trash.Item{}, false
	}
	item, ok := trash.Parse(g.SetAside)
	return item, ok && item.Group == g.name
}

func (e *eraser) setAside(item trash.Item) error {
	if err := e.dir.CheckPath(); err != nil {
		return err
	}
	if err := e.trash.Put(item); err != nil {
		return fmt.Errorf("cannot set the replica of group %q at %s aside: %w", item.Group, e.address, err)
	}
	if item.Fenced {
		e.listTrash()
	}
	return nil
}

// vacate prepares the place of a group without a replica for a new one.
func (e *eraser) vacate(g *group) error {
	if err := e.finishErase(g); err != nil {
		return err
	}
	if g.IsTombstone() || g.refused != nil {
		// Nothing proves that a directory which was put back is obsolete.
		if err := e.setAside(trash.Item{Group: g.name, At: time.Now(), Fenced: g.refused != nil}); err != nil {
			return err
		}
		g.refused = nil
	}
	return trash.MakeRoom(e.dir.DataPath(g.name))
}

// remove gives up this host's replica of a removed group, and keeps it from being created late.
func (e *eraser) remove(ctx context.Context, r *exchange.Request) error {
	return e.table.exclusively(ctx, r.Group, func(g group) error {
		if g.State != "" && g.Cluster != r.Cluster {
			if g.State == records.Damaged {
				return g.err
			}
			if slices.Contains(g.Removed, r.Cluster) {
				return nil
			}
			g.Removed = records.WithCluster(g.Removed, r.Cluster)
			if !e.table.save(&g) {
				return g.err
			}
			e.catalog.Observe(g.describe(), e.identity.ID)
			return nil
		}

		if g.starting && g.HasReplica() { // only the replica can tell its last voters
			return fmt.Errorf("%s is still starting group %q", e.address, g.name)
		}

		g.Cluster = r.Cluster
		g.Voters = g.Voters.Merge(r.Voters)
		retention := rules.RetentionAfterRemoval(e.catalog.Group(g.name), g.facts(e.identity.ID))
		err := e.erase(&g, records.Removed, retention, r.Hosts)
		if errors.Is(err, errStuck) && isClosed(g.run.Done()) { // it no longer votes, and Status reports the rest
			return nil
		}
		return err
	})
}
