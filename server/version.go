package server

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"sync/atomic"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/server/internal/revision"
	"github.com/seaworthy-raft/seaworthy/server/internal/transport"
)

// A build must never apply an upgrade entry that it does not understand. Three rules ensure that:
//
//   - The leader proposes an upgrade only while every member is connected and has announced support for it.
//   - A replica that appends the entry raises versions.required before it sends anything, and from then on sends
//     nothing to a peer that supports less. That covers a member that is rolled back, or added, in the meantime.
//   - It records the version in its identity file before it writes the entry, so an older build refuses the directory.

// Version holds the cluster version and the identity of the cluster's data, as of a replica's last applied entry. The
// cluster version gates new features during rolling upgrades; see [replica.Versioned]. For a state machine that does
// not implement that interface, both versions are 1.
type Version struct {
	// Cluster is the version in effect, and Supported the highest one that this replica's state machine supports.
	Cluster, Supported uint32
	// History is a random ID that tells clusters apart even if they were given the same ClusterID; Restore assigns a
	// new one. Epoch grows with each Restore or Rescue. Each is zero if unknown.
	History, Epoch uint64
	// Revision is to package service what Cluster is to its user: it rises once all members have the same library.
	Revision uint32
}

// Version returns the [Version] as of this replica's last applied entry, without blocking. Call [Server.Barrier] first
// to get the cluster's current one.
func (s *Server) Version() Version { return *s.versions.applied.Load() }

type versions struct {
	machine   replica.Versioned // nil: the version is always 1
	supported uint32
	required  atomic.Uint32 // of peers, and of builds that open the data directory
	heard     atomic.Uint32 // what peers have required of this replica
	applied   atomic.Pointer[Version]
	revision  revision.Gate
}

func (v *versions) init(machine replica.StateMachine) {
	v.supported = 1
	v.machine, _ = machine.(replica.Versioned)
	if v.machine != nil {
		_, v.supported = v.machine.Versions()
	}
	revised, _ := machine.(revision.Machine)
	v.revision.Init(revised)
	v.required.Store(1)
	v.applied.Store(&Version{Cluster: 1, Supported: v.supported})
}

func (v *versions) require(version uint32) {
	for old := v.required.Load(); old < version && !v.required.CompareAndSwap(old, version); {
		old = v.required.Load()
	}
}

// noteEntries looks for upgrades among entries that are being appended to the log.
func (v *versions) noteEntries(entries []core.Entry) {
	v.revision.NoteEntries(entries)
	if v.required.Load() == v.supported {
		return
	}
	for i := range entries {
		if e := &entries[i]; e.Kind == core.EntryCommand {
			if version := v.machine.UpgradeVersion(e.Data); version <= v.supported {
				v.require(version)
			}
		}
	}
}

// noteState publishes the state machine's versions. Only its owner may call it.
func (v *versions) noteState() {
	if v.machine == nil {
		return
	}
	now := Version{Supported: v.supported, Revision: v.revision.NoteState()}
	now.Cluster, _ = v.machine.Versions()
	now.History, now.Epoch = v.machine.History()
	if now != *v.applied.Load() {
		v.require(now.Cluster) // a snapshot brings a version without its entry
		changed := now
		v.applied.Store(&changed)
	}
}

// checkState returns an error if the state has a version that this build does not support. Only a backup can cause
// that, because it comes without an identity file.
func (v *versions) checkState() error {
	if v.machine == nil {
		return nil
	}
	if current, _ := v.machine.Versions(); current > v.supported {
		return fmt.Errorf("%w: the backup needs cluster version %d, and this build supports only %d; start this "+
			"directory with a newer build", ErrDirectory, current, v.supported)
	}
	return nil
}

// allowedVersion applies Config.ClusterVersionMax to the highest version of a build.
func allowedVersion(supported, limit uint32) uint32 { return min(supported, cmp.Or(limit, supported)) }

// announcedVersion returns what older builds take for this one's highest version. It is never below a version that the
// cluster is known to have reached, or they would refuse this replica.
func (s *Server) announcedVersion() uint32 {
	v := &s.versions
	return max(allowedVersion(v.supported, s.Tuning().ClusterVersionMax), v.required.Load(), v.heard.Load())
}

// upgrade is a leader's progress in raising the cluster version or the revision.
type upgrade struct {
	term     core.Term
	opened   core.Index // the last entry when this replica became leader
	proposed uint32     // the highest version proposed in term
}

// maybeUpgrade proposes the highest revision and version that all members support and allow, unless they are in effect.
func (l *loop) maybeUpgrade() {
	v := &l.s.versions
	now := v.applied.Load()
	if g := &v.revision; now.Revision < g.Supported {
		l.maybeRaise(&l.revise, "revision", now.Revision, g.Required(), g.Machine.RevisionCommand, allowedRevision,
			func(id core.ReplicaID, k *transport.Link) bool {
				// Until its log is replayed, a cluster that is in use looks new.
				replaying := l.replica.Core().Status().Applied < l.revise.opened
				return (replaying && l.s.dir.Identity().Met[id] != "") || builds{l.s}.holdsBackRevision(id, k)
			})
	}
	if now.Cluster < v.supported {
		l.maybeRaise(&l.upgrade, "version", now.Cluster, v.required.Load(),
			func(target uint32) []byte { return v.machine.UpgradeCommand(target, newHistory()) },
			func(b transport.Build) uint32 { return allowedVersion(b.Supported, b.VersionMax) },
			func(core.ReplicaID, *transport.Link) bool { return true })
	}
}

// maybeRaise proposes what builds.allowed returns for allowed and matters, if that is above current.
func (l *loop) maybeRaise(u *upgrade, what string, current, required uint32, command func(uint32) []byte,
	allowed func(transport.Build) uint32, matters func(core.ReplicaID, *transport.Link) bool) {
	s := l.s
	target := allowed(transport.Build{Supported: s.versions.supported, Revision: s.versions.revision.Supported,
		VersionMax: s.tuning.Load().ClusterVersionMax})
	if current >= target || l.replica.Leader() != s.config.ID {
		return
	}
	st := l.replica.Core().Status()
	if u.term != st.Term {
		*u = upgrade{term: st.Term, opened: st.Last.Index}
	}
	target = builds{s}.allowed(allowed, matters)
	replaying := required >= target && st.Applied < u.opened // the log may hold the upgrade already
	if target <= max(current, u.proposed) || replaying {
		return
	}
	u.proposed = target
	r := &request{kind: requestPropose, done: func(_ Result, err error) {
		if err != nil {
			u.proposed = 0
			return
		}
		s.logger.Info("the cluster "+what+" has been raised; older builds can no longer join", what, target)
	}}
	l.replica.Propose(l.wait(r), command(target))
}

// newHistory returns an even ID. Commit 3456f39 drew odd ones, by which package service recognizes its clusters.
func newHistory() uint64 { return rand.Uint64()&^1 | 2 }
