package multiraft

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/server/internal/catalog"
	"github.com/seaworthy-raft/seaworthy/server/internal/datadir"
	"github.com/seaworthy-raft/seaworthy/server/internal/trash"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/rules"
)

// This file gives up replicas. Their files go to the trash, and only sweep deletes them.

// judge returns the verdict on this host's replica.
func (h *Host) judge(g *group) rules.Verdict {
	isOwn := func(address string) bool { return peerOf(address) == h.address || h.movedTo(address, h.address) }
	return rules.Judge(h.catalog.Group(g.name), g.facts(), isOwn)
}

// facts returns what the rules need to know of a replica.
func (g *group) facts() rules.Replica {
	r := rules.Replica{Cluster: g.Cluster, ID: g.ID, Origin: g.Origin, Committed: g.Voters.Committed}
	if g.run != nil {
		r.Committed = max(r.Committed, g.run.seat.Replica.View().Committed.Index)
	}
	return r
}

// isObsolete reports whether a call has ordered this host to give up its replica.
func (h *Host) isObsolete(g *group) bool {
	return g.hasReplica() && g.Cluster != 0 && h.judge(g).Order != rules.Serve
}

// enforce begins to give up a replica if it is obsolete. It does not block.
func (h *Host) enforce(g group) {
	// A replica first starts, which moves its latest entries from the journal into its own files.
	if g.starting || !h.isObsolete(&g) {
		return
	}
	if g.run != nil && h.judge(&g).Order == rules.Removed {
		g.run.beginClose() // even if the disk is full or hung
	}
	h.try(g.name, func(g group) error { return h.eraseIfObsolete(&g) })
}

func (h *Host) eraseIfObsolete(g *group) error {
	if !h.isObsolete(g) {
		return nil
	}
	v := h.judge(g)
	switch v.Order {
	case rules.Serve: // a second founding has just come to light
		return nil
	case rules.Removed:
		return h.erase(g, stateRemoved, v.Retention, nil)
	}

	known, _ := h.catalog.Group(g.name).Find(g.Cluster)
	c := &known.Committed
	if v.Retention == rules.Expires && h.hasForked(g, c) {
		v.Retention = rules.Forever
	}
	g.Voters = g.Voters.merge(votersOf(c, c))
	g.ID = min(g.ID, c.HighestID()) // the rescued history may still give a higher one to this host
	return h.erase(g, stateLeft, v.Retention, addresses(c))
}

// hasForked reports whether a replica that a committed membership has removed belongs to a quorum that knows nothing of
// that. No recorded fact shows this if copies of the hosts have changed the membership, or v0.3.0 has rescued or founded
// the group. The answer can only prolong the life of the files.
func (h *Host) hasForked(g *group, committed *core.Configuration) bool {
	if !g.runs() {
		return false
	}
	if leader := g.run.seat.Replica.View().Leader; leader == 0 || !committed.Retired(leader) {
		return false
	}

	ctx, cancel := context.WithTimeout(h.context, time.Second)
	defer cancel()
	if g.run.Barrier(ctx) != nil {
		return false
	}
	st, err := g.run.Status(ctx)
	return err == nil && st.Configuration.Has(g.ID)
}

// erase gives up a replica, if there is one, and leaves a record in the given state. hosts, if any, are where the group
// continues.
func (h *Host) erase(g *group, why state, retention rules.Retention, hosts []string) error {
	if g.isTombstone() && (g.State == why || why == stateLeft) {
		return h.finishErase(g)
	}

	fenced := retention != rules.Expires
	g.noteMembers()
	if len(hosts) > 0 {
		g.Hosts = hosts
	}
	if g.hasReplica() {
		item := trash.Item{Group: g.name, At: time.Now(), Cluster: g.Cluster, Fenced: fenced}
		item.Forked = retention == rules.Forever
		g.SetAside = item.String()
		level := slog.LevelInfo
		if fenced {
			level = slog.LevelWarn
		}
		h.config.Logger.Log(h.context, level, "setting a replica aside", "group", g.name, "replica", g.ID, "state", why,
			"fenced", fenced, "path", h.trash.Path(item))
	}
	g.State = why
	g.Founding = nil
	g.Grow = nil
	if !h.save(g) {
		return g.err
	}

	h.observe(g.describe())
	if g.run != nil && why == stateLeft && !fenced {
		h.resign(g.run)
	}
	return h.finishErase(g)
}

// closeMax is how long stopUnlessStuck waits for a replica to close.
const closeMax = 3 * time.Second

var errStuck = errors.New("the replica does not close, because its state machine or its disk is stuck; restart the host")

// stopUnlessStuck closes the replica, if it is open. One that is stuck must not keep its group locked.
func (h *Host) stopUnlessStuck(g *group) error {
	if g.run == nil {
		return nil
	}

	g.run.beginClose()
	select {
	case <-g.run.closed:
		_ = h.stop(g, false) // what it has acknowledged is durable anyway
		return nil
	case <-time.After(closeMax):
		return fmt.Errorf("group %q at %s: %w", g.name, h.address, errStuck)
	}
}

// finishErase closes the replica of a tombstone, and sets its files aside. After an error, the reconciler calls it again.
func (h *Host) finishErase(g *group) error {
	if !g.isTombstone() {
		return nil
	}
	if err := h.stopUnlessStuck(g); err != nil {
		return err
	}

	item, pending := g.pendingItem()
	if !pending {
		return nil
	}
	// The operator may have put another replica there.
	if i, err := datadir.ReadIdentity(h.dataDir(g.name)); err != nil || i.Cluster == g.Cluster {
		if err := h.setAside(item); err != nil {
			return h.fail(g, err)
		}
	}

	g.SetAside = ""
	g.err = nil
	if !h.save(g) {
		return g.err
	}
	return nil
}

// pendingItem returns where the files of a tombstone still have to go.
func (g *group) pendingItem() (trash.Item, bool) {
	if g.SetAside == "" {
		return trash.Item{}, false
	}
	item, ok := trash.Parse(g.SetAside)
	return item, ok && item.Group == g.name
}

func (h *Host) setAside(item trash.Item) error {
	if err := h.pin.Check(); err != nil {
		return err
	}
	if err := h.trash.Put(item); err != nil {
		return fmt.Errorf("cannot set the replica of group %q at %s aside: %w", item.Group, h.address, err)
	}
	if item.Fenced {
		h.listTrash()
	}
	return nil
}

// vacate prepares the place of a group without a replica for a new one.
func (h *Host) vacate(g *group) error {
	if err := h.finishErase(g); err != nil {
		return err
	}
	if g.isTombstone() || g.refused != nil {
		// Nothing proves that a directory which was put back is obsolete.
		if err := h.setAside(trash.Item{Group: g.name, At: time.Now(), Fenced: g.refused != nil}); err != nil {
			return err
		}
		g.refused = nil
	}
	return trash.MakeRoom(h.dataDir(g.name))
}

// listTrash returns the replicas that are set aside, and remembers the fenced ones for Status.
func (h *Host) listTrash() []trash.Item {
	h.listing <- struct{}{}
	defer func() { <-h.listing }()
	items, err := h.trash.List()
	if err != nil {
		h.config.Logger.Error("cannot list the replicas that are set aside", "error", err)
		return nil
	}

	h.mu.Lock()
	defer h.mu.Unlock()
	h.fenced = slices.DeleteFunc(slices.Clone(items), func(i trash.Item) bool { return !i.Fenced })
	return items
}

// needsOperator reports whether a replica that is set aside may hold writes that nobody has decided to give up.
func (h *Host) needsOperator(item trash.Item) bool {
	retention := rules.Expires
	switch {
	case item.Forked:
		retention = rules.Forever
	case item.Fenced:
		retention = rules.UntilEnded
	}
	return !rules.MayExpire(h.catalog.Group(item.Group), item.Cluster, retention)
}

// alarms returns the replicas that are set aside and need an operator.
func (h *Host) alarms() []trash.Item {
	h.mu.RLock()
	items := slices.Clone(h.fenced)
	h.mu.RUnlock()
	return slices.DeleteFunc(items, func(i trash.Item) bool { return !h.needsOperator(i) })
}

// sweep deletes the replicas that have expired. Each was proved obsolete when it was set aside.
func (h *Host) sweep() {
	for _, item := range h.trash.Expired(slices.DeleteFunc(h.listTrash(), h.needsOperator), time.Now()) {
		// A copy that was brought back may have a tail in the journal, under the same ID.
		remove := h.journal.Remove
		if original, err := h.originalOf("", h.trash.Path(item)); original != "" || err != nil {
			remove = h.system.RemoveAll
		}
		if h.context.Err() != nil || h.pin.Check() != nil {
			return
		}
		if err := h.trash.Delete(item, remove); err != nil {
			h.config.Logger.Error("cannot delete a replica that has expired", "path", h.trash.Path(item), "error", err)
		}
	}
}

// tombstonesMax is the number of records without a replica that a host keeps, for v0.3.0, which has no catalog.
const tombstonesMax = 128

// dropTombstones deletes the records beyond tombstonesMax for which the stored catalog can stand in.
func (h *Host) dropTombstones() {
	spent := slices.DeleteFunc(h.all(), func(g group) bool { return !h.isSpent(&g) })
	if len(spent) <= tombstonesMax || h.saveCatalog() != nil {
		return
	}
	for _, old := range spent[tombstonesMax:] {
		h.try(old.name, func(g group) error {
			if !h.isSpent(&g) || g.Cluster != old.Cluster || g.ID != old.ID {
				return nil
			}
			return h.forget(g.name)
		})
	}
}

// isSpent reports whether a record is a tombstone that says nothing that the catalog does not.
func (h *Host) isSpent(g *group) bool {
	if !g.isTombstone() || g.run != nil || g.SetAside != "" || g.refused != nil {
		return false
	}
	known, _ := h.catalog.Group(g.name).Find(g.Cluster)
	return known.Fate != catalog.Live || known.Committed.Retired(g.ID)
}
