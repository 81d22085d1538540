package multiraft

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/system"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/server/internal/datadir"
)

// A host's directory holds:
//
//	host.json          the identity
//	journal/           the journal, and the lock of the whole directory
//	groups/NAME.json   a record, which outlives the replica
//	groups/NAME/       a data directory of package server
const (
	identityName = "host.json"
	journalName  = "journal"
	groupsName   = "groups"
	recordSuffix = ".json"
	// format is the version of the identity and of the records.
	format = 1
)

// identity ties a directory to its cluster.
type identity struct {
	Format  int            `json:"format"`
	Cluster core.ClusterID `json:"cluster"`
}

// record is what a host must not forget about a group. It is written before the data directory is created or deleted, so
// that the next start can finish either.
type record struct {
	Format int   `json:"format"`
	State  state `json:"state"`
	// Cluster and ID are the replica's. After it has left, no ID up to that one may run here again.
	Cluster core.ClusterID `json:"cluster"`
	ID      core.ReplicaID `json:"id"`
	// Founding is server.Config.Founding, until the replica has started.
	Founding []core.Member `json:"founding,omitempty"`
	// Hosts are the addresses of the members, and Voters tells which of them vote. Both lag behind a running replica.
	Hosts  []string `json:"hosts,omitempty"`
	Voters voters   `json:"voters,omitzero"`
	// Adopted is set if the group began with a backup or a data directory, and not with Create.
	Adopted bool `json:"adopted,omitempty"`
	// Removed lists the other groups of this name that were removed. Their replicas may still return from an outage.
	Removed []core.ClusterID `json:"removed,omitempty"`
}

// state is where a replica is in its life.
type state string

const (
	stateNew     state = "new"     // its data directory may not exist yet
	stateHeld    state = "held"    // it is new, and stopped by Host.Stop
	stateRunning state = "running" // it starts with the host
	stateStopped state = "stopped" // by Host.Stop
	stateLeft    state = "left"    // it is no longer a member
	stateRemoved state = "removed" // with its whole group
	// stateDamaged stands for a record that cannot be read. It is never written.
	stateDamaged state = "damaged"
)

// hasReplica reports whether the host holds a replica, running or not.
func (r *record) hasReplica() bool { return r.State != "" && !r.isTombstone() }

func (r *record) isTombstone() bool { return r.State == stateLeft || r.State == stateRemoved }

// removedClusters returns the groups of this name that the host knows to be removed.
func (r *record) removedClusters() []core.ClusterID {
	if r.State == stateRemoved {
		return append(slices.Clone(r.Removed), r.Cluster)
	}
	return r.Removed
}

// A name is a directory on every operating system, and safe in a URL, a log line and a metric's label.
var (
	validName  = regexp.MustCompile(`^[a-z0-9][a-z0-9_-]{0,63}$`)
	deviceName = regexp.MustCompile(`^(con|prn|aux|nul|(com|lpt)[0-9])$`)
)

func checkName(name string) error {
	if !validName.MatchString(name) || deviceName.MatchString(name) {
		return fmt.Errorf("%w: %.80q is no name for a group: use up to 64 lowercase letters, digits, - and _, begin with a "+
			"letter or a digit, and avoid the device names of Windows", ErrInvalid, name)
	}
	return nil
}

func refusef(format string, args ...any) error {
	return fmt.Errorf("%w: %w", server.ErrDirectory, fmt.Errorf(format, args...))
}

func (h *Host) groupsDir() string             { return filepath.Join(h.config.Dir, groupsName) }
func (h *Host) dataDir(name string) string    { return filepath.Join(h.groupsDir(), name) }
func (h *Host) recordFile(name string) string { return h.dataDir(name) + recordSuffix }

func writeJSON[T identity | record](path string, content *T) error {
	text, err := json.MarshalIndent(content, "", "  ")
	if err != nil {
		return err
	}
	return system.At(path).ReplaceFile(path, append(text, '\n'))
}

// checkIdentity refuses a directory that is not this host's, and reports whether it has an identity.
func (h *Host) checkIdentity() (exists bool, err error) {
	dir := h.config.Dir
	text, err := h.system.ReadFile(filepath.Join(dir, identityName))
	if errors.Is(err, fs.ErrNotExist) {
		if _, err := datadir.ReadIdentity(dir); err == nil {
			return false, refusef("%s is the data directory of a single replica; move it to %s", dir, h.dataDir("NAME"))
		}
		return false, nil
	} else if err != nil {
		return false, err
	}
	var i identity
	switch err := json.Unmarshal(text, &i); {
	case err != nil:
		return true, refusef("%s in %s cannot be read; if Cluster is right, delete that file: %w", identityName, dir, err)
	case i.Format != format:
		return true, refusef("%s was written by a newer version (format %d): run that version", dir, i.Format)
	case i.Cluster != h.config.Cluster:
		return true, refusef("%s belongs to cluster %016x, not %016x", dir, uint64(i.Cluster), uint64(h.config.Cluster))
	}
	return true, nil
}

// readDirectory finds the groups. The caller holds the directory's lock.
func (h *Host) readDirectory() error {
	exists, err := h.checkIdentity()
	if err == nil && !exists {
		err = writeJSON(filepath.Join(h.config.Dir, identityName), &identity{format, h.config.Cluster})
	}
	if err == nil {
		err = h.system.MakeDir(h.groupsDir())
	}
	if err != nil {
		return err
	}
	entries, err := h.system.ReadDir(h.groupsDir())
	if err != nil {
		return err
	}
	var names []string
	for _, e := range entries {
		if name := strings.TrimSuffix(e.Name, recordSuffix); checkName(name) == nil {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		if err := h.reload(&group{name: name}); err != nil && !errors.Is(err, server.ErrDirectory) {
			return err // a disk that fails now must not make the host forget a group
		}
	}
	return nil
}

// reload reads the record of a group that is not running. It adopts a data directory that the record does not account for.
func (h *Host) reload(g *group) error {
	var r record
	path := h.recordFile(g.name)
	text, err := h.system.ReadFile(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return err
	case json.Unmarshal(text, &r) != nil || r.Format != format ||
		!slices.Contains([]state{stateNew, stateHeld, stateRunning, stateStopped, stateLeft, stateRemoved}, r.State):
		g.record, g.err = record{State: stateDamaged}, refusef("%s is damaged, or was written by a newer version. Run that "+
			"version, or delete the file: the host then rebuilds it from the data directory, if there is one", path)
		h.config.Logger.Error("cannot start a replica", "group", g.name, "error", g.err)
		h.publish(g)
		return g.err
	}
	g.record, g.err = r, nil
	if !r.hasReplica() {
		i, err := datadir.ReadIdentity(h.dataDir(g.name))
		if err == nil && slices.Contains(r.Removed, i.Cluster) {
			h.publish(g)
			return refusef("%s belongs to a group that was removed; delete it, and use Host.Restore", h.dataDir(g.name))
		} else if err == nil && (i.Cluster != r.Cluster || r.State == "") {
			if err := h.reserve(); err != nil {
				return err
			}
			defer h.unreserve()
			g.record = record{State: stateRunning, Cluster: i.Cluster, ID: i.ID, Adopted: true, Removed: r.removedClusters()}
			if !h.save(g) {
				return g.err
			}
		} else if err != nil && !errors.Is(err, fs.ErrNotExist) && r.State == "" {
			h.config.Logger.Error("cannot start a replica", "group", g.name, "error", err)
			return err
		}
	}
	if g.State != "" {
		h.publish(g)
	}
	return nil
}

// save makes a group's record durable, and publishes the group. Otherwise it sets g.err and returns false.
func (h *Host) save(g *group) bool {
	g.Format = format
	if err := writeJSON(h.recordFile(g.name), &g.record); err != nil {
		g.err = fmt.Errorf("multiraft: group %q: %w", g.name, err)
		return false
	}
	h.publish(g)
	return true
}

// deleteData deletes the files of a replica that has left.
func (h *Host) deleteData(g *group) error {
	dir := h.dataDir(g.name)
	if entries, err := h.system.ReadDir(dir); errors.Is(err, fs.ErrNotExist) || err == nil && len(entries) == 0 {
		return nil
	}
	i, err := datadir.ReadIdentity(dir)
	if err == nil && i.Cluster != g.Cluster {
		return refusef("%s holds another replica; call Resume to start it, or delete it", dir)
	}
	if err == nil && i.Snapshots != nil {
		snapshots := i.Snapshots.In(dir)
		if owner, _, _ := system.ReadOwner(snapshots); owner == i.Snapshots.Owner {
			if err := system.At(snapshots).RemoveAll(snapshots); err != nil {
				return err
			}
		}
	}
	if err := h.journal.Remove(dir); err != nil {
		return err
	}
	return h.system.SyncDir(h.groupsDir())
}
