package multiraft

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/journal"
	"github.com/seaworthy-raft/seaworthy/server/internal/catalog"
	"github.com/seaworthy-raft/seaworthy/server/internal/datadir"
	"github.com/seaworthy-raft/seaworthy/server/internal/trash"
	"github.com/seaworthy-raft/seaworthy/wal"
)

// This file decides about data directories that no record accounts for. It never changes one that it refuses.

var errPutBack = errors.New("its replica was removed")

// adopt takes in the data directory of a group without a replica, if there is one, or sets g.refused.
func (h *Host) adopt(g *group) error {
	earlier := fmt.Sprint(g.refused)
	g.refused = nil
	dir := h.dataDir(g.name)
	vacant, _ := trash.IsVacant(dir)
	i, err := datadir.ReadIdentity(dir)
	if vacant || errors.Is(err, fs.ErrNotExist) || g.SetAside != "" || g.run != nil {
		h.publish(g)
		return nil
	}

	if err == nil {
		err = h.checkAdoption(g, &i)
	}
	if err == nil {
		err = h.reserve()
	}
	if err != nil {
		if err.Error() != earlier {
			h.config.Logger.Error("cannot take in a data directory", "group", g.name, "error", err)
		}
		g.refused = err
		h.publish(g)
		return err
	}
	defer h.unreserve()

	all := h.catalog.Group(g.name)
	known, ok := all.Find(i.Cluster)
	if !ok {
		known.Origin = catalog.Origin{Adopted: true, Began: all.Stamp(time.Now().UnixMicro())}
	}
	adopted := *g
	adopted.record = record{State: stateRunning, Cluster: i.Cluster, ID: i.ID, Origin: known.Origin, Removed: g.removedClusters()}
	if !h.save(&adopted) {
		g.refused = adopted.err
		h.publish(g)
		return g.refused
	}
	*g = adopted
	return nil
}

func (h *Host) checkAdoption(g *group, i *datadir.Identity) error {
	dir := h.dataDir(g.name)
	all := h.catalog.Group(g.name)
	known, ok := all.Find(i.Cluster)
	if g.isTombstone() && g.Cluster == i.Cluster || slices.Contains(g.Removed, i.Cluster) ||
		known.Fate != catalog.Live || known.Committed.Retired(i.ID) {
		return refusef("%s is left alone, because %w. To use its data, give the directory a new name, and call Resume "+
			"with that", dir, errPutBack)
	}
	if !ok && len(all.Claimants()) > 0 {
		return refusef("%s does not belong to the existing group %q; move it away, or give it another name", dir, g.name)
	}

	original, err := h.originalOf(g.name, dir)
	if original != "" {
		return refusef("%s is a copy of the replica of group %q; move it out of %s. To copy a group, restore its backup "+
			"under another name", dir, original, h.groupsDir())
	}
	return err
}

// originalOf returns a group other than name whose replica has the same log as the closed one in dir, or "".
func (h *Host) originalOf(name, dir string) (string, error) {
	i, err := datadir.ReadIdentity(dir)
	if err != nil {
		return "", err
	}

	// Unrelated servers may have the same cluster ID and replica ID, so only the logs can tell.
	for _, other := range h.all() {
		mayMatch := other.Cluster == i.Cluster && other.ID == i.ID || other.Cluster == 0 // its files could not be read
		if other.name == name || !other.hasReplica() || !mayMatch {
			continue
		}
		ours, err := logID(dir)
		if err != nil {
			return "", err
		}

		var theirs wal.Life
		if other.run != nil {
			theirs = other.run.seat.Replica.LogID()
		} else if theirs, err = logID(h.dataDir(other.name)); err != nil {
			return "", fmt.Errorf("cannot tell whether %s is a copy of the replica of group %q: %w", dir, other.name, err)
		}
		if ours == theirs && ours != (wal.Life{}) {
			return other.name, nil
		}
	}
	return "", nil
}

// logID returns the ID of the write-ahead log of a closed replica, or zero if it has none. A log that cannot be read is an
// error, because it may be the same as any other.
func logID(dir string) (wal.Life, error) {
	i, err := datadir.ReadIdentity(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return wal.Life{}, nil
	}
	if err != nil || i.Storage != nil {
		return wal.Life{}, err
	}

	life, known, err := journal.LifeOf(filepath.Join(dir, "log"))
	if err == nil && !known {
		err = fmt.Errorf("cannot rule out a copy, because the log in %s cannot be read; repair that, and call Resume", dir)
	}
	return life, err
}

// separateCopies keeps the copies that v0.3.0 has taken in out of the journal, where they would share a tail with their
// originals. No replica may be running.
func (h *Host) separateCopies() {
	type replica struct {
		cluster core.ClusterID
		id      core.ReplicaID
	}
	all := slices.DeleteFunc(h.all(), func(g group) bool { return !g.hasReplica() })
	count := map[replica]int{}
	for _, g := range all {
		count[replica{g.Cluster, g.ID}]++
	}

	for _, g := range all {
		if count[replica{g.Cluster, g.ID}] == 1 {
			continue
		}
		original, _ := h.originalOf(g.name, h.dataDir(g.name)) // the journal itself refuses a copy that is missed here
		if original != "" && (g.IsImported() || !h.group(original).IsImported()) {
			h.config.Logger.Warn("this replica is a copy, and syncs its own log", "group", g.name, "original", original)
			g.unjournaled = true
			h.publish(&g)
		}
	}
}
