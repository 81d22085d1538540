package multiraft

import (
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/catalog"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/rules"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/trash"
)

// This file deletes what was set aside, and the records that are no longer needed.

// listTrash returns the replicas that are set aside, and remembers the fenced ones for Status.
func (e *eraser) listTrash() []trash.Item {
	e.listing <- struct{}{}
	defer func() { <-e.listing }()
	items, err := e.trash.List()
	if err != nil {
		e.config.Logger.Error("cannot list the replicas that are set aside", "error", err)
		return nil
	}

	e.mu.Lock()
	defer e.mu.Unlock()
	e.fenced = slices.DeleteFunc(slices.Clone(items), func(i trash.Item) bool { return !i.Fenced })
	return items
}

// needsOperator reports whether a replica that is set aside may hold writes that no operator has given up.
func (e *eraser) needsOperator(item trash.Item) bool {
	retention := rules.Expires
	switch {
	case item.Forked:
		retention = rules.Forever
	case item.Fenced:
		retention = rules.UntilEnded
	}
	return !rules.MayExpire(e.catalog.Group(item.Group), item.Cluster, retention)
}

// alarms returns the replicas that are set aside and need an operator.
func (e *eraser) alarms() []trash.Item {
	e.mu.RLock()
	items := slices.Clone(e.fenced)
	e.mu.RUnlock()
	return slices.DeleteFunc(items, func(i trash.Item) bool { return !e.needsOperator(i) })
}

// sweep deletes the replicas that have expired. Each was proved obsolete when it was set aside.
func (e *eraser) sweep() {
	for _, item := range e.listTrash() {
		if item.Fenced && !e.needsOperator(item) && e.dir.CheckPath() == nil { // the catalog may forget the proof
			_ = e.trash.Unfence(item) // the next sweep tries again
		}
	}

	for _, item := range e.trash.Expired(slices.DeleteFunc(e.listTrash(), e.needsOperator), time.Now()) {
		// A copy that was brought back may have a tail in the journal, under the same ID.
		remove := e.journal.Remove
		if original, err := e.table.originalOf("", e.trash.Path(item)); original != "" || err != nil {
			remove = e.system.RemoveAll
		}
		if e.tasks.Context.Err() != nil || e.dir.CheckPath() != nil {
			return
		}
		if err := e.trash.Delete(item, remove); err != nil {
			e.config.Logger.Error("cannot delete a replica that has expired", "path", e.trash.Path(item), "error", err)
		}
	}
}

// tombstonesMax is the number of spent tombstones that a host keeps.
const tombstonesMax = 128

// dropTombstones deletes the records beyond tombstonesMax for which the stored catalog can stand in.
func (e *eraser) dropTombstones() {
	spent := slices.DeleteFunc(e.table.all(), func(g group) bool { return !e.isSpent(&g) })
	if len(spent) <= tombstonesMax || e.catalog.Save() != nil {
		return
	}
	for _, old := range spent[tombstonesMax:] {
		e.table.try(old.name, func(g group) error {
			if !e.isSpent(&g) || g.Cluster != old.Cluster || g.ID != old.ID {
				return nil
			}
			return e.table.forget(g.name)
		})
	}
}

// isSpent reports whether a record is a tombstone that says nothing that the catalog does not.
func (e *eraser) isSpent(g *group) bool {
	if !g.IsTombstone() || g.run != nil || g.SetAside != "" || g.Displaced != nil || g.refused != nil {
		return false
	}
	all := e.catalog.Group(g.name)
	known, _ := all.Find(g.Cluster)
	earlier, _ := all.Find(g.Predecessor.Cluster)
	if needsWitness(known, g.ID) || needsWitness(earlier, g.Predecessor.ID) {
		return false
	}
	return known.Fate != catalog.Live || known.Committed.Retired(g.ID)
}

// needsWitness reports whether the proof of a removal that is not confirmed may need the record of a replica. Without
// any voters in the catalog, v0.3.0 has removed the group, and has recorded no proof.
func needsWitness(i catalog.Incarnation, id core.ReplicaID) bool {
	return i.Fate == catalog.Ending && len(i.Committed.Voters) > 0 && id != 0 && !i.Committed.Retired(id)
}
