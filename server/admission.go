package server

import (
	"crypto/tls"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"net"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/buildinfo"
	"github.com/seaworthy-raft/seaworthy/server/internal/datadir"
	"github.com/seaworthy-raft/seaworthy/server/internal/revision"
	"github.com/seaworthy-raft/seaworthy/server/internal/transport"
)

// This file has the handler's part of a handshake: what this replica tells its peers, and which of them it admits.

// introduction is what replicas of protocol 2 exchange after their hellos. Unknown fields are ignored, so later builds
// can add some. Its text is JSON.
type introduction struct {
	Build string `json:"build"`
	// Supported is the highest cluster version that the sender's state machine supports, and Required the lowest that
	// its peers must support. See replica.Versioned.
	Supported uint32 `json:"supported"`
	Required  uint32 `json:"required"`
	// VersionMax is Config.ClusterVersionMax. A leader that ignores it still stops at the version of its own build.
	VersionMax uint32         `json:"version_max,omitempty"`
	Revision   revision.Offer `json:"revision,omitzero"`
	// Empty is set while the sender has neither a term nor an entry.
	Empty bool `json:"empty,omitempty"`
	// Lives are the directory IDs (wal.Life) that the sender knows for the members and for the receiver.
	Lives map[core.ReplicaID]string `json:"lives,omitempty"`
	// Recovery is the latest one that the sender has made, or has learned of from a peer.
	Recovery datadir.Recovery `json:"recovery,omitzero"`
	// Tick is Config.Tick, from protocol 3 on.
	Tick time.Duration `json:"tick_ns,omitempty"`
	// Moves are the new peer addresses of members, including the sender, that the sender's membership lacks.
	Moves map[core.ReplicaID]string `json:"moves,omitempty"`
	// Leader is the leader that the sender knows, if any, and LeaderAt its peer address in the sender's membership.
	Leader   core.ReplicaID `json:"leader,omitempty"`
	LeaderAt string         `json:"leader_at,omitempty"`
}

func (s *Server) introduction(to core.ReplicaID) *introduction {
	members := s.membership.Load()
	identity := s.dir.Identity()
	lives := maps.Clone(identity.Met)
	maps.DeleteFunc(lives, func(id core.ReplicaID, _ string) bool { return id != to && !members.has(id) })
	leader := s.leadership.Load().leader
	return &introduction{Build: buildinfo.Version(), Supported: s.versions.supported, Required: s.versions.required.Load(),
		Empty: s.empty.Load(), Lives: lives, Recovery: identity.Recovery, Tick: s.config.Tick, VersionMax: s.Tuning().ClusterVersionMax,
		Revision: s.versions.revision.Offer(),
		Moves:    s.addresses.moves(s.config.ID), Leader: leader, LeaderAt: peerAddress(members.latest.Member(leader).Address)}
}

// introductionOf returns the peer's introduction, or the stand-in for a peer of protocol 1, which sends none.
func introductionOf(h *transport.Handshake) (*introduction, error) {
	if h.Introduction == nil {
		return &introduction{Supported: 1, Required: 1}, nil
	}
	i := &introduction{}
	if json.Unmarshal(h.Introduction, i) != nil {
		return nil, transport.ErrIntroduction
	}
	return i, nil
}

// conflict returns why replicas with these introductions cannot work together, or "".
func (ours *introduction) conflict(theirs *introduction) string {
	switch {
	case theirs.Supported < ours.Required:
		return fmt.Sprintf("the cluster needs version %d, and its build supports only %d; upgrade it",
			ours.Required, theirs.Supported)
	case ours.Supported < theirs.Required:
		return fmt.Sprintf("the cluster needs version %d, and this build supports only %d; upgrade this replica",
			theirs.Required, ours.Supported)
	case theirs.Tick != 0 && theirs.Tick != ours.Tick:
		return fmt.Sprintf("its tick is %v, and this replica's is %v; timeouts and times to live need the same tick everywhere",
			theirs.Tick, ours.Tick)
	}
	return ours.Revision.Conflict(theirs.Revision)
}

// foundersOf returns transport.Hello.Founders.
func foundersOf(c *core.Configuration) uint32 {
	if len(c.Voters) == 0 {
		return 0
	}
	var b []byte
	for _, id := range c.Voters {
		b = binary.LittleEndian.AppendUint64(b, uint64(id))
	}
	return crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli)) | 1
}

// Greet implements transport.Handler.
func (s peerHandler) Greet(to core.ReplicaID) (transport.Hello, []byte) {
	life, boot := s.storage.Identity()
	text, _ := json.Marshal(s.introduction(to)) // its types cannot fail
	return transport.Hello{Cluster: s.config.Cluster, From: s.config.ID, Boot: boot, Process: s.process, Life: life,
		Founders: s.founders}, text
}

// Check implements transport.Handler.
func (s peerHandler) Check(h *transport.Hello, c net.Conn) transport.Refusal {
	switch {
	case h.Cluster != s.config.Cluster:
		return transport.RefusedCluster
	case h.From == s.config.ID:
		return transport.RefusedSelf
	case h.To != s.config.ID:
		return transport.RefusedTo
	case s.otherFounders(h):
		return transport.RefusedFounders
	case !s.certified(c, h.From):
		return transport.RefusedCertificate
	case s.removed(h.From):
		return transport.RefusedRemoved
	case s.dir.Contradicts(h.From, h.Life):
		return transport.RefusedLife
	case h.Protocol < transport.ProtocolIntroduced && (s.versions.required.Load() > 1 || s.versions.revision.Required() > 0):
		return transport.RefusedVersion
	}
	// An unknown peer is admitted, because it may be a new member. Only the directory IDs of known members are
	// recorded, so that other peers cannot fill the identity file.
	if s.membership.Load().has(h.From) {
		switch same, err := s.dir.RecordPeer(h.From, h.Life); {
		case err != nil:
			s.logger.Error("cannot write the identity file", "error", err)
			return transport.RefusedIdentity
		case !same:
			return transport.RefusedLife
		}
	}
	return 0
}

// Admit implements transport.Handler. Both sides reach the same verdict on the introductions.
func (s peerHandler) Admit(h *transport.Handshake) (b transport.Build, err error) {
	peer := h.Hello.From
	intro, err := introductionOf(h)
	if err != nil {
		return b, err
	}
	if what := s.introduction(peer).conflict(intro); what != "" {
		return b, &HelloError{Peer: peer, What: what}
	}
	switch adopted, err := s.dir.Follow(intro.Recovery); {
	case errors.Is(err, datadir.ErrRival):
		return b, &HelloError{Peer: peer, What: err.Error()}
	case err != nil:
		return b, err
	case adopted && !s.empty.Load():
		s.logger.Warn("this replica follows a recovery from the loss of quorum, and discards any later entries of the old "+
			"history, even committed ones", "peer", peer, "after", intro.Recovery.After, "committed", s.committed.Load())
	}
	if err := s.dir.LearnPeers(intro.Lives, transport.LinksMax); err != nil {
		s.logger.Warn("cannot record the data directories that a peer knows", "peer", peer, "error", err)
	}
	s.addresses.learn(peer, s.config.ID, intro.Moves, s.membership.Load())
	s.addresses.learnLeader(intro.Leader, intro.LeaderAt, s.membership.Load())
	return transport.Build{Name: intro.Build, Supported: intro.Supported, VersionMax: intro.VersionMax,
		Revision: intro.Revision.Supported}, nil
}

func (s *Server) otherFounders(h *transport.Hello) bool {
	return h.Founders != 0 && s.founders != 0 && h.Founders != s.founders
}

// removed reports whether id has left the cluster permanently. Only a committed configuration proves that: a later one
// may still be truncated, and the replica that it removes may be needed for the quorum that does so.
func (s *Server) removed(id core.ReplicaID) bool {
	return s.membership.Load().retired(id)
}

// certified reports whether the peer's certificate names the address of the member that it claims to be. Without TLS,
// or without a known address, there is nothing to check.
func (s *Server) certified(c net.Conn, id core.ReplicaID) bool {
	secure, ok := c.(interface{ ConnectionState() tls.ConnectionState })
	if !ok {
		return true
	}
	shown := secure.ConnectionState().PeerCertificates
	names := func(address string) bool {
		peers, _ := SplitAddress(address)
		host, _, err := net.SplitHostPort(peers)
		return err != nil || len(shown) == 0 || shown[0].VerifyHostname(host) == nil
	}
	m := s.membership.Load()
	given := s.addresses.givenFor(id) // an address that the peer itself announces proves nothing
	return names(m.address(id)) || m.committed.Has(id) && names(m.committed.Member(id).Address) || given != "" && names(given)
}
