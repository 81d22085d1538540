package server

import (
	"log/slog"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/server/internal/transport"
)

// upgrader has a leader raise the cluster version and the revision. See versions.go for why that is safe.
type upgrader struct {
	*raftState
	logger *slog.Logger

	versions *versions
	builds   *builds
	pending  *pending

	revision, version upgrade
}

// upgrade is a leader's progress in raising the cluster version or the revision.
type upgrade struct {
	term     core.Term
	opened   core.Index // the last entry when this replica became leader
	proposed uint32     // the highest version proposed in term
}

// maybeUpgrade proposes the highest revision and version that all members support and allow, unless they are in effect.
func (g *upgrader) maybeUpgrade() {
	if g.replica.Leader() != g.id {
		return
	}

	v := g.versions
	now := v.current()
	if gate := &v.revision; now.Revision < gate.Supported {
		g.maybeRaise(&g.revision, "revision", now.Revision, gate.Required(), gate.Machine.RevisionCommand, allowedRevision,
			func(id core.ReplicaID, k *transport.Link) bool {
				// Until its log is replayed, a cluster that is in use looks new.
				replaying := g.replica.Core().Status().Applied < g.revision.opened
				return (replaying && g.builds.hasMet(id)) || g.builds.holdsBackRevision(id, k)
			})
	}
	if now.Cluster < v.supported {
		g.maybeRaise(&g.version, "version", now.Cluster, v.required.Load(),
			func(target uint32) []byte { return v.machine.UpgradeCommand(target, newHistory()) },
			func(b transport.Build) uint32 { return allowedVersion(b.Supported, b.VersionMax) },
			func(core.ReplicaID, *transport.Link) bool { return true })
	}
}

// maybeRaise proposes what builds.allowed returns for allowed and matters, if that is above current.
func (g *upgrader) maybeRaise(u *upgrade, what string, current, required uint32, command func(uint32) []byte,
	allowed func(transport.Build) uint32, matters func(core.ReplicaID, *transport.Link) bool) {
	target := allowed(g.builds.own())
	if current >= target {
		return
	}
	st := g.replica.Core().Status()
	if u.term != st.Term {
		*u = upgrade{term: st.Term, opened: st.Last.Index}
	}
	target = g.builds.allowed(allowed, matters)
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
		g.logger.Info("the cluster "+what+" has been raised; older builds can no longer join", what, target)
	}}
	g.replica.Propose(g.pending.wait(r), command(target))
}
