package rules

import (
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/addrs"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/catalog"
)

// Replica is what a host has recorded about one of its replicas.
type Replica struct {
	Cluster core.ClusterID
	ID      core.ReplicaID
	Origin  catalog.Origin
	// Committed is the index of the latest membership that the replica itself knows to be committed.
	Committed core.Index
	// Directory is that of its host. Unused is set if the replica is known never to have had a term.
	Directory uint64
	Unused    bool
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
	// UntilEnded applies until a majority of a removed group's voters are proved to have given up their replicas.
	UntilEnded
	// Forever applies if the replica's history has forked, so that the call may have meant only the other branch.
	Forever
)

// Verdict is what a host must do with a replica.
type Verdict struct {
	Order     Order
	Retention Retention
}

// Judge returns the verdict on a replica. isOwn reports whether a member is on the replica's host.
func Judge(g catalog.Group, r Replica, isOwn func(core.Member) bool) Verdict {
	i := g.With(r.Cluster, r.Origin)
	switch {
	case i.Fate != catalog.Live:
		return Verdict{Removed, RetentionAfterRemoval(g, r)}

	case i.Refounded:
		// The membership may be that of the other founding.
		return Verdict{}

	case r.Committed < i.Rescued && i.Rescued <= i.Committed.Index && !isOwn(i.Committed.Member(r.ID)):
		// A Rescue has abandoned the replica's history. That may have added members since, whose IDs the rescued
		// history has not retired, or has given to other hosts.
		return Verdict{Retired, Forever}

	case i.Committed.Retired(r.ID):
		return Verdict{Retired, Expires}

	case r.Unused && i.HasJoined(r.ID) && i.Home(r.ID).Directory != r.Directory:
		// The host has failed while it created the replica, and the next one at its address has become the member.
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
	case !i.HasEnded():
		return UntilEnded
	}
	return Expires
}

// MayExpire reports whether the files of a stopped replica may be deleted once they are old enough.
func MayExpire(g catalog.Group, cluster core.ClusterID, retention Retention) bool {
	i, _ := g.Find(cluster)
	return retention == Expires || (retention == UntilEnded && i.HasEnded() && !i.Refounded)
}

// Witness is a host that has recorded the removal of an incarnation, and so runs no replica of it.
type Witness struct {
	Address   string // its peer address
	Directory uint64
	Replica   core.ReplicaID // the latest that it has had, or zero
	Stale     bool           // that replica may have accepted later voters than the host knows
}

// ProveEnd reports whether the witnesses prove that a set of voters has neither a quorum nor a successor that they have
// not shown. It returns the voters that have not given up their replicas.
//
// A successor needs a majority of the set, so any majority reveals it, unless some witnesses are stale. Those count only
// if no voter is left.
func ProveEnd(i *catalog.Incarnation, voters []core.Member, witnesses []Witness) (left []core.Member, proved bool) {
	left = slices.Clone(voters)
	certain := 0
	for _, w := range witnesses {
		at := slices.IndexFunc(left, func(m core.Member) bool { return w.hasGivenUp(i, m) })
		if at < 0 {
			continue
		}
		left = slices.Delete(left, at, at+1)
		if !w.Stale {
			certain++
		}
	}
	return left, 2*certain > len(voters) || len(left) == 0
}

// hasGivenUp reports whether a witness proves that a voter has given up its replica. The voter's ID is zero if only
// v0.5.0 or earlier has recorded it.
func (w Witness) hasGivenUp(i *catalog.Incarnation, voter core.Member) bool {
	home := i.Home(voter.ID)
	switch {
	case voter.ID == 0:
		return w.Replica != 0 && !i.Committed.Retired(w.Replica) && w.Address == addrs.Peer(voter.Address)
	case w.Directory != 0 && w.Directory == home.Directory:
		// A host without a record of the replica cannot tell which later voters that has accepted, unless it has never run.
		return w.Replica >= voter.ID || home.Version < catalog.Joined
	}
	// Of two directories with one replica ID, only the one that has joined counts.
	return w.Replica == voter.ID && (w.Directory == 0 || !i.HasJoined(voter.ID))
}
