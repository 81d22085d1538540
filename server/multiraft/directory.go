package multiraft

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/system"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/server/internal/catalog"
	"github.com/seaworthy-raft/seaworthy/server/internal/datadir"
)

// A host's directory holds:
//
//	host.json          the identity
//	catalog.json       this host's copy of the catalog
//	journal/           the journal, and the lock of the whole directory
//	groups/NAME.json   a record, which outlives the replica
//	groups/NAME/       a data directory of package server
//	groups/_restoring/ the backups that are being read
//	groups/_removed/   the replicas that are set aside; see package trash
const (
	identityName = "host.json"
	catalogName  = "catalog.json"
	stagingName  = "_restoring"
	journalName  = "journal"
	groupsName   = "groups"
	recordSuffix = ".json"
	// format is the version of the identity and of the records. v0.3.0 ignores the fields that it does not know.
	format = 1
)

// identity ties a directory to its cluster.
type identity struct {
	Format  int            `json:"format"`
	Cluster core.ClusterID `json:"cluster"`
	// ID is random. A wiped directory gets a new one, and a copy has the same.
	ID uint64 `json:"id,omitempty"`
	// Address is the host's peer address, and Moved is when that last changed, in microseconds since the Unix epoch.
	Address string `json:"address,omitempty"`
	Moved   int64  `json:"moved,omitempty"`
}

// record is what a host must not forget about a group. It is written before the data directory is created or set aside, so
// that the next start can finish either.
type record struct {
	Format int   `json:"format"`
	State  state `json:"state"`
	// Name tells a record from the copy of another group's.
	Name string `json:"name,omitempty"`
	// Cluster and ID are the replica's. After it has left, no ID up to that one may run here again.
	Cluster core.ClusterID `json:"cluster"`
	ID      core.ReplicaID `json:"id"`
	// Founding is server.Config.Founding, until the replica has started.
	Founding []core.Member `json:"founding,omitempty"`
	// Hosts are the addresses of the members, and Voters tells which of them vote. Both lag behind a running replica.
	Hosts  []string `json:"hosts,omitempty"`
	Voters voters   `json:"voters,omitzero"`
	catalog.Origin
	// Grow lists the hosts on which a restore has yet to add voters.
	Grow []string `json:"grow,omitempty"`
	// SetAside is the trash.Item that the files of a tombstone become, until they have.
	SetAside string `json:"set_aside,omitempty"`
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
		return withCluster(r.Removed, r.Cluster)
	}
	return r.Removed
}

// removedMax bounds record.Removed. The catalog remembers older removals.
const removedMax = 16

// withCluster returns a record.Removed that includes cluster.
func withCluster(removed []core.ClusterID, cluster core.ClusterID) []core.ClusterID {
	if slices.Contains(removed, cluster) {
		return removed
	}
	return append(slices.Clone(removed[max(len(removed)+1-removedMax, 0):]), cluster)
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

// readIdentity refuses a directory that is not this host's, and returns its identity, which is zero if it has none.
func (h *Host) readIdentity() (i identity, err error) {
	dir := h.config.Dir
	text, err := h.system.ReadFile(filepath.Join(dir, identityName))
	if errors.Is(err, fs.ErrNotExist) {
		if _, err := datadir.ReadIdentity(dir); err == nil {
			return i, refusef("%s is the data directory of a single replica; move it to %s", dir, h.dataDir("NAME"))
		}
		return i, nil
	} else if err != nil {
		return i, err
	}
	switch err := json.Unmarshal(text, &i); {
	case err != nil:
		return i, refusef("%s in %s cannot be read; if Cluster is right, delete that file: %w", identityName, dir, err)
	case i.Format != format:
		return i, refusef("%s was written by a newer version (format %d): run that version", dir, i.Format)
	case i.Cluster != h.config.Cluster:
		return i, refusef("%s belongs to cluster %016x, not %016x", dir, uint64(i.Cluster), uint64(h.config.Cluster))
	}
	return i, nil
}

// openIdentity reads the identity, and completes it. The caller has read the records.
func (h *Host) openIdentity() (err error) {
	h.identity, err = h.readIdentity()
	if err != nil {
		return err
	}
	h.moved.Store(h.identity.Moved)

	// Copies of a directory without replicas, such as a machine image, are different hosts.
	if h.identity.ID != 0 && (h.identity.Address == h.address || h.replicas > 0) {
		return nil
	}
	existed := h.identity.Format != 0
	h.identity = identity{Format: format, Cluster: h.config.Cluster, ID: rand.Uint64() | 1, Address: h.address}
	err = writeJSON(filepath.Join(h.config.Dir, identityName), &h.identity)
	if err != nil && existed { // a full disk must not prevent an upgrade
		h.config.Logger.Warn("cannot record the directory's ID", "error", err)
		return nil
	}
	return err
}

// readDirectory finds the groups. The caller holds the directory's lock. An error in one group's files stays with that group.
func (h *Host) readDirectory() error {
	if err := errors.Join(h.openCatalog(), h.system.MakeDir(h.groupsDir())); err != nil {
		return err
	}
	entries, err := h.system.ReadDir(h.groupsDir())
	if err != nil {
		return err
	}

	var names []string
	for _, e := range entries {
		path := filepath.Join(h.groupsDir(), e.Name)
		name, isRecord := strings.CutSuffix(e.Name, recordSuffix)
		switch {
		case e.Name == stagingName: // copies of backups whose restores were interrupted
			_ = h.system.RemoveAll(path)
		case checkName(name) != nil:
		case isRecord || e.IsDir || h.isDirectory(path):
			names = append(names, name)
		}
	}
	names = union(names, nil)

	// All records come first, so that it is the copy of a directory that is refused, and not the original.
	for _, name := range names {
		_ = h.readRecord(&group{name: name, starting: true})
	}
	if err := h.openIdentity(); err != nil {
		return err
	}
	for _, name := range names {
		g := h.group(name)
		g.starting = true
		if !g.hasReplica() {
			_ = h.adopt(&g)
		}
		h.observe(g.describe())
		h.noteHosts(g.Hosts...)
	}

	h.separateCopies()
	h.listTrash()
	return nil
}

// isDirectory follows symbolic links.
func (h *Host) isDirectory(path string) bool {
	_, err := h.system.ReadDir(path)
	return err == nil
}

// reload reads the record of a group that is not running. It adopts a data directory that the record does not account for.
func (h *Host) reload(g *group) error {
	if err := h.readRecord(g); err != nil || g.hasReplica() {
		return err
	}
	return h.adopt(g)
}

// readRecord reads and publishes the record of a group that is not running.
func (h *Host) readRecord(g *group) error {
	var r record
	path := h.recordFile(g.name)
	text, err := h.system.ReadFile(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		err = nil
	case err != nil:
	case json.Unmarshal(text, &r) != nil || r.Format != format ||
		!slices.Contains([]state{stateNew, stateHeld, stateRunning, stateStopped, stateLeft, stateRemoved}, r.State):
		err = refusef("%s is damaged, or was written by a newer version. Run that version, or delete the file: the host "+
			"then rebuilds it from the data directory, if there is one", path)
	case r.Name != "" && r.Name != g.name: // it was copied or renamed together with a directory
		r = record{}
	}

	if err != nil {
		i, _ := datadir.ReadIdentity(h.dataDir(g.name)) // without it, nothing can prove the replica obsolete
		g.record = record{State: stateDamaged, Cluster: i.Cluster, ID: i.ID}
		return h.fail(g, err)
	}
	g.record = r
	g.err = nil
	h.publish(g)
	return nil
}

// isUnreadable reports whether reading the record has failed for a reason that may pass.
func (g *group) isUnreadable() bool {
	return g.State == stateDamaged && !errors.Is(g.err, server.ErrDirectory)
}

// save makes a group's record durable, and publishes the group. Otherwise it sets g.err and returns false.
func (h *Host) save(g *group) bool {
	g.Format = format
	g.Name = g.name
	err := h.pin.Check()
	if err == nil {
		err = writeJSON(h.recordFile(g.name), &g.record)
	}
	if err != nil {
		g.err = fmt.Errorf("multiraft: group %q: %w", g.name, err)
		return false
	}
	h.publish(g)
	return true
}

// forget deletes a record that is no longer needed.
func (h *Host) forget(name string) error {
	if err := h.pin.Check(); err != nil {
		return err
	}
	if err := h.system.RemoveAll(h.recordFile(name)); err != nil {
		return err
	}
	h.publish(&group{name: name})
	return nil
}
