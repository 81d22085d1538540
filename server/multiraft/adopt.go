package multiraft

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/server/internal/datadir"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/catalog"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/records"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/trash"
)

// This file decides about data directories that no record accounts for. It never changes one that it refuses.

var errPutBack = errors.New("its replica was removed")

// adopt takes in the data directory of a group without a replica, if there is one, or sets g.refused.
func (in *intake) adopt(g *group) error {
	earlier := fmt.Sprint(g.refused)
	g.refused = nil
	dir := in.dir.DataPath(g.name)
	vacant, _ := trash.IsVacant(dir)
	i, err := datadir.ReadIdentity(dir)
	if vacant || errors.Is(err, fs.ErrNotExist) || g.SetAside != "" || g.Displaced != nil || g.run != nil {
		in.table.publish(g)
		return nil
	}

	if err == nil {
		err = in.checkAdoption(g, &i)
	}
	if err == nil {
		err = in.table.reserve()
	}
	if err != nil {
		if err.Error() != earlier {
			in.config.Logger.Error("cannot take in a data directory", "group", g.name, "error", err)
		}
		g.refused = err
		in.table.publish(g)
		return err
	}
	defer in.table.unreserve()

	all := in.catalog.Group(g.name)
	known, ok := all.Find(i.Cluster)
	if !ok {
		known.Origin = catalog.Origin{Adopted: true, Began: all.Stamp(time.Now().UnixMicro())}
	}
	adopted := *g
	adopted.Record = records.Record{State: records.Running, Cluster: i.Cluster, ID: i.ID, Origin: known.Origin,
		Removed: g.RemovedClusters(), Predecessor: g.PredecessorOf(i.Cluster), Stale: true}
	if !in.table.save(&adopted) {
		g.refused = adopted.err
		in.table.publish(g)
		return g.refused
	}
	*g = adopted
	return nil
}

func (in *intake) checkAdoption(g *group, i *datadir.Identity) error {
	dir := in.dir.DataPath(g.name)
	all := in.catalog.Group(g.name)
	known, ok := all.Find(i.Cluster)
	if (g.IsTombstone() && g.Cluster == i.Cluster) || slices.Contains(g.Removed, i.Cluster) ||
		known.Fate != catalog.Live || known.Committed.Retired(i.ID) {
		return records.Refusef("%s is left alone, because %w. To use its data, give the directory a new name, and "+
			"call Resume with that", dir, errPutBack)
	}
	if !ok && len(all.Claimants()) > 0 {
		return records.Refusef("%s does not belong to the existing group %q; move it away, or give it another name",
			dir, g.name)
	}

	original, err := in.table.originalOf(g.name, dir)
	if original != "" {
		return records.Refusef("%s is a copy of the replica of group %q; move it out of %s. To copy a group, restore "+
			"its backup under another name", dir, original, in.dir.GroupsPath())
	}
	return err
}

// separateCopies keeps the copies that v0.3.0 has taken in out of the journal, where they would share a tail with their
// originals. No replica may be running.
func (in *intake) separateCopies() {
	type replica struct {
		cluster core.ClusterID
		id      core.ReplicaID
	}
	all := slices.DeleteFunc(in.table.all(), func(g group) bool { return !g.HasReplica() })
	count := map[replica]int{}
	for _, g := range all {
		count[replica{g.Cluster, g.ID}]++
	}

	for _, g := range all {
		if count[replica{g.Cluster, g.ID}] == 1 {
			continue
		}
		// The journal itself refuses a copy that is missed here.
		original, _ := in.table.originalOf(g.name, in.dir.DataPath(g.name))

		// A directory whose record cannot be read may have none, and never have been taken in.
		other := in.table.group(original)
		mayBeCopy := g.IsImported() || (!other.IsImported() && other.State != records.Damaged)
		if original != "" && mayBeCopy {
			in.config.Logger.Warn("this replica is a copy, and syncs its own log", "group", g.name,
				"original", original)
			g.unjournaled = true
			in.table.publish(&g)
		}
	}
}

// reload reads the record of a group that is not running. It adopts a data directory that the record does not account
// for.
func (in *intake) reload(g *group) error {
	if err := in.table.readRecord(g); err != nil || g.HasReplica() {
		return err
	}
	return in.adopt(g)
}

// reread reads a group's files again after an error that may have passed, or once a refused directory is gone.
func (in *intake) reread(g group) error {
	if errors.Is(g.refused, server.ErrDirectory) {
		if vacant, err := trash.IsVacant(in.dir.DataPath(g.name)); !vacant {
			return err
		}
	}
	if g.refused == nil && !g.isUnreadable() {
		return nil
	}
	if err := in.reload(&g); err != nil {
		return err
	}
	return in.launcher.recover(g)
}
