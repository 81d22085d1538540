package server

import (
	"crypto/tls"
	"encoding/json"
	"errors"
	"maps"
	"net"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/buildinfo"
	"github.com/seaworthy-raft/seaworthy/internal/cause"
	"github.com/seaworthy-raft/seaworthy/server/internal/datadir"
	"github.com/seaworthy-raft/seaworthy/server/internal/intro"
	"github.com/seaworthy-raft/seaworthy/server/internal/transport"
)

// This file has the handler's part of a handshake: what this replica tells its peers, and which of them it admits.

type introduction = intro.Text

func (s *Server) introduction(to core.ReplicaID) *introduction {
	members := s.membership.Load()
	identity := s.dir.Identity()
	lives := maps.Clone(identity.Met)
	maps.DeleteFunc(lives, func(id core.ReplicaID, _ string) bool { return id != to && !members.has(id) })
	leader := s.leadership.Load().leader
	return &introduction{Build: buildinfo.Version(), Supported: s.versions.supported, Required: s.versions.required.Load(),
		Empty: s.empty.Load(), Lives: lives, Recovery: identity.Recovery, Tick: s.config.Tick, VersionMax: s.Tuning().ClusterVersionMax,
		Revision:     s.versions.revision.Offer(),
		Founders:     identity.Founders,
		Announcement: s.config.env.Announcement,
		Moves:        s.addresses.moves(s.config.ID), Leader: leader, LeaderAt: peerAddress(members.latest.Member(leader).Address)}
}

// Greet implements transport.Handler.
func (s peerHandler) Greet(to core.ReplicaID) (transport.Hello, []byte) {
	life, boot := s.storage.Identity()
	ours := s.introduction(to)
	ours.Capable = ours.Supported
	ours.Supported = s.announcedVersion()
	text, _ := json.Marshal(ours) // its types cannot fail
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
	case s.otherFounders(h), s.mistakenFounder(h):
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
			s.logger.ErrorContext(cause.FileNotWritten.Context(), "cannot write the identity file", "error", err)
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
	theirs, err := intro.Of(h)
	if err != nil {
		return b, err
	}
	if what := s.introduction(peer).Conflict(theirs); what != "" {
		return b, &HelloError{Peer: peer, What: what}
	}
	if theirs.Required > s.versions.heard.Load() {
		s.versions.heard.Store(theirs.Required)
	}
	switch adopted, err := s.dir.Follow(theirs.Recovery); {
	case errors.Is(err, datadir.ErrRival):
		return b, &HelloError{Peer: peer, What: err.Error()}
	case err != nil:
		return b, err
	case adopted && !s.empty.Load():
		s.logger.Warn("this replica follows a recovery from the loss of quorum, and discards any later entries of the old "+
			"history, even committed ones", "peer", peer, "after", theirs.Recovery.After, "committed", s.committed.Load())
	}
	if err := s.dir.LearnPeers(theirs.Lives, transport.LinksMax); err != nil {
		s.logger.Warn("cannot record the data directories that a peer knows", "peer", peer, "error", err)
	}
	s.learnFounders(h.Hello, theirs)
	s.addresses.learn(peer, s.config.ID, theirs.Moves, s.membership.Load())
	s.addresses.learnLeader(theirs.Leader, theirs.LeaderAt, s.membership.Load())
	return transport.Build{Name: theirs.Build, Supported: theirs.Supported, VersionMax: theirs.VersionMax,
		Announcement: theirs.Announcement,
		Revision:     theirs.Revision.Supported, Underrates: theirs.Capable == 0 && s.announcedVersion() < s.versions.supported}, nil
}

func (s *Server) otherFounders(h *transport.Hello) bool {
	return foundersDiffer(h.Founders, s.founders)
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
	return names(m.address(id)) || (m.committed.Has(id) && names(m.committed.Member(id).Address)) || (given != "" && names(given))
}
