// Package rules decides which groups are founded, which replicas stop, and which files expire. Each decision is a pure
// function of recorded facts: those of a catalog, and those in a replica's record.
//
// A replica stops, or its files expire, only because of a call that named its incarnation. Every other conflict is
// contested: both sides keep running until an operator decides. No result of this package is written to the catalog,
// except as the target of a call. docs/design.md has the argument.
package rules

import (
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/catalog"
)

// Replica is what a host has recorded about one of its replicas.
type Replica struct {
	Cluster core.ClusterID
	ID      core.ReplicaID
	Origin  catalog.Origin
	// Committed is the index of the latest membership that the replica itself knows to be committed.
	Committed core.Index
}

// Order is what the calls so far demand of a replica.
type Order uint8

const (
	// Serve means that no call has named the replica.
	Serve Order = iota
	// Removed means that Remove or Replace has ended its incarnation.
	Removed
	// Retired means that a change of membership or a Rescue has excluded it from its incarnation.
	Retired
)

// Retention is how long the files of a replica are kept after it has stopped.
type Retention uint8

const (
	// Expires applies to files that hold nothing that their group lacks, or that an operator has given up.
	Expires Retention = iota
	// UntilEnded applies if the group may have acknowledged writes after another one had taken its name.
	UntilEnded
	// Forever applies if the replica's history has forked, so that the call may have meant only the other branch.
	Forever
)

// Verdict is what a host must do with a replica.
type Verdict struct {
	Order     Order
	Retention Retention
}

// Judge returns the verdict on a replica. isOwn reports whether an address is, or was, that of the replica's host.
func Judge(g catalog.Group, r Replica, isOwn func(address string) bool) Verdict {
	i := g.With(r.Cluster, r.Origin)
	switch {
	case i.Fate != catalog.Live:
		return Verdict{Removed, RetentionAfterRemoval(g, r)}

	case i.Refounded:
		// The membership may be that of the other founding.
		return Verdict{}

	case r.Committed < i.Rescued && i.Rescued <= i.Committed.Index && !isOwn(i.Committed.Member(r.ID).Address):
		// A Rescue has abandoned the replica's history. That may have added members since, whose IDs the rescued
		// history has not retired, or has given to other hosts.
		return Verdict{Retired, Forever}

	case i.Committed.Retired(r.ID):
		return Verdict{Retired, Expires}
	}
	return Verdict{}
}

// RetentionAfterRemoval returns how long the files of a replica are kept if its incarnation is removed.
func RetentionAfterRemoval(g catalog.Group, r Replica) Retention {
	i := g.With(r.Cluster, r.Origin)
	switch {
	case i.Refounded, r.Committed < i.Rescued:
		return Forever
	case !i.HasEnded() && IsSucceeded(g, r.Cluster):
		return UntilEnded
	}
	return Expires
}

// IsSucceeded reports whether another incarnation may have begun while a removed one still had a quorum. Those that its
// removal has spared do not count, because they came before the call.
func IsSucceeded(g catalog.Group, cluster core.ClusterID) bool {
	i, _ := g.Find(cluster)
	return slices.ContainsFunc(g.Incarnations, func(other catalog.Incarnation) bool {
		return maySucceed(other, i) && !slices.Contains(i.Spared, other.Cluster)
	})
}

// maySucceed reports whether other has, or may have had, the name after i.
func maySucceed(other, i catalog.Incarnation) bool {
	earlier := i.Restored && other.Began < i.Began
	return other.Cluster != i.Cluster && (other.Fate == catalog.Live || (other.Restored && !earlier))
}

// MayExpire reports whether the files of a stopped replica may be deleted once they are old enough.
func MayExpire(g catalog.Group, cluster core.ClusterID, retention Retention) bool {
	i, _ := g.Find(cluster)
	return retention == Expires || (retention == UntilEnded && i.HasEnded() && !i.Refounded)
}
