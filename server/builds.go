package server

import (
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/server/internal/datadir"
	"github.com/seaworthy-raft/seaworthy/server/internal/transport"
)

// builds knows what the members' programs support, and decides which revision they allow. It implements serverenv.Builds.
// Any goroutine may use it.
type builds struct {
	id    core.ReplicaID
	dir   *datadir.Dir
	peers *transport.Transport

	published *published
	tuning    *tuner
	versions  *versions
}

// own returns what this replica's program supports and allows.
func (b *builds) own() transport.Build {
	return transport.Build{Supported: b.versions.supported, Revision: b.versions.revision.Supported,
		VersionMax: b.tuning.load().ClusterVersionMax}
}

// hasMet reports whether the cluster is known to have met a member.
func (b *builds) hasMet(id core.ReplicaID) bool { return b.dir.Identity().Met[id] != "" }

// eachLink calls f for each other member. The link is nil if there are too many.
func (b *builds) eachLink(f func(core.ReplicaID, *transport.Link)) {
	b.published.membership().latest.Each(func(id core.ReplicaID) {
		if id != b.id {
			f(id, b.peers.Link(id))
		}
	})
}

// RevisionDue implements serverenv.Builds.
func (b *builds) RevisionDue() bool {
	return b.allowed(allowedRevision, b.holdsBackRevision) > b.versions.current().Revision
}

// allowed returns the lowest number that of returns for the build of a member. It returns zero if a member is not
// connected and matters.
func (b *builds) allowed(of func(transport.Build) uint32, matters func(core.ReplicaID, *transport.Link) bool) uint32 {
	lowest := of(b.own())

	b.eachLink(func(id core.ReplicaID, k *transport.Link) {
		if k == nil {
			lowest = 0
		} else if c := k.Conn(); c != nil {
			lowest = min(lowest, of(c.Build))
		} else if matters(id, k) {
			lowest = 0
		}
	})
	return lowest
}

func allowedRevision(b transport.Build) uint32 {
	if b.VersionMax != 0 { // the operator wants to be able to roll back
		return 0
	}
	return b.Revision
}

// holdsBackRevision reports whether the revision must wait for a member that is not connected. A new service has no
// dates and no random seeds before its first revision, so that one waits only for a member that may be an old build.
func (b *builds) holdsBackRevision(id core.ReplicaID, k *transport.Link) bool {
	now := b.versions.current()
	if now.Revision > 0 {
		return true
	}

	last, seen := k.LastBuild()
	if !seen {
		// A founder is late if no replica has met it, or if the cluster has no history ID and so has run no command yet. It
		// must come with a build that has the revision.
		return now.History != 0 && b.hasMet(id)
	}
	// In a cluster that is in use, the member may be restarting for a rollback.
	return now.History != 0 || allowedRevision(last) < b.versions.revision.Supported
}
