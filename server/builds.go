package server

import (
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/serverenv"
	"github.com/seaworthy-raft/seaworthy/server/internal/transport"
)

func init() {
	serverenv.BuildsOf = func(server any) serverenv.Builds { return builds{server.(*Server)} }
}

// builds implements serverenv.Builds, and decides which revision the members allow.
type builds struct{ s *Server }

// eachLink calls f for each other member. The link is nil if there are too many.
func (b builds) eachLink(f func(core.ReplicaID, *transport.Link)) {
	b.s.membership.Load().latest.Each(func(id core.ReplicaID) {
		if id != b.s.config.ID {
			f(id, b.s.peers.Link(id))
		}
	})
}

// EachAnnouncement implements serverenv.Builds.
func (b builds) EachAnnouncement(f func(core.ReplicaID, string)) {
	b.eachLink(func(id core.ReplicaID, k *transport.Link) {
		var last transport.Build
		if k != nil {
			last, _ = k.LastBuild()
		}
		f(id, last.Announcement)
	})
}

// RevisionDue implements serverenv.Builds.
func (b builds) RevisionDue() bool {
	return b.allowed(allowedRevision, b.holdsBackRevision) > b.s.Version().Revision
}

// allowed returns the lowest number that of returns for the build of a member. It returns zero if a member is not
// connected and matters.
func (b builds) allowed(of func(transport.Build) uint32, matters func(core.ReplicaID, *transport.Link) bool) uint32 {
	v := &b.s.versions
	lowest := of(transport.Build{Supported: v.supported, Revision: v.revision.Supported,
		VersionMax: b.s.tuning.Load().ClusterVersionMax})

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
func (b builds) holdsBackRevision(id core.ReplicaID, k *transport.Link) bool {
	now := b.s.Version()
	if now.Revision > 0 {
		return true
	}

	last, seen := k.LastBuild()
	if !seen {
		// A founder is late if no replica has met it, or if the cluster has no history ID and so has run no command yet. It
		// must come with a build that has the revision.
		return now.History != 0 && b.s.dir.Identity().Met[id] != ""
	}
	// In a cluster that is in use, the member may be restarting for a rollback.
	return now.History != 0 || allowedRevision(last) < b.s.versions.revision.Supported
}
