package records

import (
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/catalog"
)

// Identity ties a directory to its cluster.
type Identity struct {
	Format  int            `json:"format"`
	Cluster core.ClusterID `json:"cluster"`
	// ID is random. A wiped directory gets a new one, and a copy has the same.
	ID uint64 `json:"id,omitempty"`
	// Address is the host's peer address, and Moved is when that last changed, in microseconds since the Unix epoch.
	Address string `json:"address,omitempty"`
	Moved   int64  `json:"moved,omitempty"`
}

// Record is what a host must not forget about a group. It is written before the data directory is created or set aside,
// so that the next start can finish either.
type Record struct {
	Format int   `json:"format"`
	State  State `json:"state"`
	// Name tells a record from the copy of another group's.
	Name string `json:"name,omitempty"`
	// Cluster and ID are the replica's. After it has left, no ID up to that one may run here again.
	Cluster core.ClusterID `json:"cluster"`
	ID      core.ReplicaID `json:"id"`
	// Home is the ID of the directory in which the replica was created. v0.5.0 and earlier leave it out.
	Home uint64 `json:"home,omitempty"`
	// Founding is server.Config.Founding, until the replica has started.
	Founding []core.Member `json:"founding,omitempty"`
	// Hosts are the addresses of the members, and Voters tells which of them vote. Both lag behind a running replica.
	Hosts  []string `json:"hosts,omitempty"`
	Voters Voters   `json:"voters,omitzero"`
	// Stale is set if the replica's log may have later voters, because the replica has not run since the record was read.
	Stale bool `json:"stale,omitempty"`
	catalog.Origin
	// Grow lists the hosts on which a restore has yet to add voters, and GrowHomes their directories.
	Grow      []string       `json:"grow,omitempty"`
	GrowHomes []catalog.Home `json:"grow_homes,omitempty"`
	// Displaced is the record that returns unless a restore finishes. Its SetAside is where its files are meanwhile.
	Displaced *Record `json:"displaced,omitempty"`
	// Predecessor is the replica of another group that this one has followed under the name.
	Predecessor Predecessor `json:"predecessor,omitzero"`
	// SetAside is the trash.Item that the files of a tombstone become, until they have.
	SetAside string `json:"set_aside,omitempty"`
	// Removed lists the other groups of this name that were removed. Their replicas may still return from an outage.
	Removed []core.ClusterID `json:"removed,omitempty"`
}

// Predecessor is what the proof of a removal needs of a replica whose record was overwritten.
type Predecessor struct {
	Cluster core.ClusterID `json:"cluster"`
	ID      core.ReplicaID `json:"id"`
	Voters  Voters         `json:"voters,omitzero"`
	Stale   bool           `json:"stale,omitempty"`
}

// PredecessorOf returns the Predecessor for a record of the given group that overwrites r.
func (r *Record) PredecessorOf(cluster core.ClusterID) Predecessor {
	if r.Cluster == cluster || r.ID == 0 {
		return r.Predecessor
	}
	return Predecessor{r.Cluster, r.ID, r.Voters, r.Stale}
}

// State is where a replica is in its life.
type State string

// The states of a replica.
const (
	New     State = "new"     // its data directory may not exist yet
	Held    State = "held"    // it is new, and stopped by Host.Stop
	Running State = "running" // it starts with the host
	Stopped State = "stopped" // by Host.Stop
	Left    State = "left"    // it is no longer a member
	Removed State = "removed" // with its whole group
	// Damaged stands for a record that cannot be read. It is never written.
	Damaged State = "damaged"
)

// HasReplica reports whether the host holds a replica, running or not.
func (r *Record) HasReplica() bool { return r.State != "" && !r.IsTombstone() }

// IsTombstone reports whether the host has given up its replica.
func (r *Record) IsTombstone() bool { return r.State == Left || r.State == Removed }

// RemovedClusters returns the groups of this name that the host knows to be removed.
func (r *Record) RemovedClusters() []core.ClusterID {
	if r.State == Removed {
		return WithCluster(r.Removed, r.Cluster)
	}
	return r.Removed
}

// removedMax bounds Record.Removed. The catalog remembers older removals.
const removedMax = 16

// WithCluster returns a Record.Removed that includes cluster.
func WithCluster(removed []core.ClusterID, cluster core.ClusterID) []core.ClusterID {
	if slices.Contains(removed, cluster) {
		return removed
	}
	return append(slices.Clone(removed[max(len(removed)+1-removedMax, 0):]), cluster)
}

// Started returns the record of a replica that has started.
func (r Record) Started() Record {
	r.State = Running
	r.Founding = nil
	r.Stale = false
	return r
}
