package server

import "github.com/seaworthy-raft/seaworthy/core"

// membership is the latest configuration in the log and the latest one known to be committed. Until they are the same,
// either may prevail, so the transport serves the members of both.
type membership struct{ latest, committed core.Configuration }

func (m *membership) has(id core.ReplicaID) bool { return m.latest.Has(id) || m.committed.Has(id) }

// retired reports whether id has left the cluster permanently.
func (m *membership) retired(id core.ReplicaID) bool { return !m.has(id) && m.committed.Retired(id) }

// address returns the most recent address of a member.
func (m *membership) address(id core.ReplicaID) string {
	if m.latest.Has(id) {
		return m.latest.Member(id).Address
	}
	return m.committed.Member(id).Address
}

// committedConfiguration returns the configuration in effect at the commit index.
func committedConfiguration(r *core.Raft) core.Configuration {
	at, _ := r.SnapshotAt(r.Status().Commit)
	return at.Configuration
}
