package server

import (
	"strings"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/server/internal/membercheck"
)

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

// Locate gives this replica a peer address at which to look for a member that is not at its address in the membership.
// The addresses in Config.Founding are used in the same way. Locate is needed only if so many replicas have moved at
// once that no leader can be elected. It changes nothing in the cluster, and lasts until the replica stops.
func (s *Server) Locate(id core.ReplicaID, address string) {
	if !s.published.membership().has(id) {
		return
	}
	s.addresses.give(id, address)
}

// Address returns the address that this replica was started with; see Config.Address. moving reports that the
// membership does not have it yet.
func (s *Server) Address() (address string, moving bool) {
	return s.config.Address, s.mover.moving.Load()
}
