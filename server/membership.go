package server

import (
	"strings"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/server/internal/membercheck"
)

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

// noteMembers publishes the core's configurations, and points the links at the members.
func (s *Server) noteMembers(r *core.Raft) {
	m := &membership{r.Configuration(), committedConfiguration(r)}
	s.membership.Store(m)
	s.addresses.prune(m)
	var peers []core.Member
	for _, c := range []*core.Configuration{&m.latest, &m.committed} {
		c.Each(func(id core.ReplicaID) {
			if id != s.config.ID {
				peers = append(peers, core.Member{ID: id, Address: peerAddress(m.address(id))})
			}
		})
	}
	s.peers.SetAddresses(peers)
}

// ErrAddress means that a member's peer address is malformed, belongs to another member, or is a wildcard such as
// 0.0.0.0 although some member is on another machine. The request had no effect.
var ErrAddress = membercheck.ErrAddress

// SplitAddress splits a member's address at the first space, into the address for peers and the rest, which is for
// clients. "10.0.0.1:7000 10.0.0.1:8000" yields "10.0.0.1:7000" and "10.0.0.1:8000".
func SplitAddress(address string) (peers, clients string) {
	peers, clients, _ = strings.Cut(address, " ")
	return peers, clients
}

func peerAddress(address string) string { return membercheck.PeerAddress(address) }

// checkChange validates the addresses that a change sets in c.
func (s *Server) checkChange(c *core.Configuration, change *core.Change) error {
	return membercheck.Change(c, change, s.dialsTCP, s.addresses.announcedBy)
}
