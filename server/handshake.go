package server

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/resources"
	"github.com/seaworthy-raft/seaworthy/server/internal/datadir"
	"github.com/seaworthy-raft/seaworthy/wire"
)

// A handshake is two hellos (hello.go) and, if both replicas speak protocol 2, two introductions (introduction.go):
//
//	dialer                        acceptor
//	hello         ───────────────►
//	              ◄─────────────── welcome or refusal
//	introduction  ───────────────►
//	              ◄─────────────── introduction
//	refusal frame ───────────────►   only if the dialer refuses the acceptor's hello
//
// Introductions follow a refusal too, because they may show that the refusing replica is the one at fault.

// handshakeTimeout bounds a handshake, and handshakesMax the number of inbound handshakes in progress.
const (
	handshakeTimeout = 5 * time.Second
	handshakesMax    = 256
)

// accept admits peers until the listener is closed.
func (s *Server) accept() {
	handshakes := make(chan struct{}, min(handshakesMax, max(resources.DescriptorsMax()/16, 4)))
	for {
		c, err := s.config.Listener.Accept()
		if err != nil {
			if errors.Is(err, net.ErrClosed) || isClosed(s.closed) {
				return
			}
			s.logger.Error("cannot accept a connection", "error", err)
			time.Sleep(pingInterval) // too many open files, most likely
			continue
		}
		select {
		case handshakes <- struct{}{}:
		default:
			_ = c.Close()
			continue
		}
		s.running.Go(func() {
			admitted, err := s.admit(c)
			<-handshakes
			if err != nil {
				_ = c.Close()
				s.logger.Warn("a connection was refused", "from", c.RemoteAddr(), "error", err)
				return
			}
			s.serveConn(admitted)
		})
	}
}

// admit performs the acceptor's side of a handshake.
func (s *Server) admit(c net.Conn) (*conn, error) {
	defer context.AfterFunc(s.context, func() { _ = c.Close() })()
	if err := c.SetDeadline(time.Now().Add(handshakeTimeout)); err != nil {
		return nil, err
	}
	theirs, err := readHello(c)
	if err != nil {
		return nil, err
	}
	ours := s.hello(helloWelcome, theirs.from)
	k, reason := s.checkHello(&theirs, c)
	if reason != 0 {
		ours.kind, ours.reason = helloRefusal, reason
	}
	if reason == refusedVersion {
		ours.version = protocolLatest // the older build prints it
	}
	_, err = c.Write(ours.encode())
	intro := legacyIntroduction
	if err == nil && introduced(&ours, &theirs) {
		if intro, err = readIntroduction(c); err == nil {
			_, err = c.Write(s.introduction(theirs.from).encode())
		}
	}
	if err == nil {
		s.checkOwnLife(&theirs, &intro, c, theirs.to == s.config.ID)
	}
	if reason != 0 {
		return nil, &HelloError{Peer: theirs.from, What: reason.explain(&ours, &theirs)}
	}
	if err != nil {
		return nil, err
	}
	return s.establish(c, k, &theirs, &intro)
}

// unreachableError means that no replica answers at an address.
type unreachableError struct{ error }

// dial opens a connection to a peer.
func (s *Server) dial(ctx context.Context, k *link, address string) (*conn, error) {
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	c, err := s.config.Dial(ctx, address)
	if errors.As(err, new(*tls.CertificateVerificationError)) {
		return nil, err
	} else if err != nil {
		return nil, unreachableError{err}
	}
	used, err := s.greet(c, k)
	if err != nil {
		_ = c.Close()
		if errors.Is(err, io.EOF) || errors.Is(err, errConnReset) { // a proxy with no replica behind it
			err = unreachableError{err}
		}
		return nil, err
	}
	s.founding.welcomedBy(k.id)
	s.running.Go(func() { s.serveConn(used) })
	return used, nil
}

// greet performs the dialer's side of a handshake.
func (s *Server) greet(c net.Conn, k *link) (*conn, error) {
	defer context.AfterFunc(s.context, func() { _ = c.Close() })()
	if err := c.SetDeadline(time.Now().Add(handshakeTimeout)); err != nil {
		return nil, err
	}
	ours := s.hello(helloAsk, k.id)
	if _, err := c.Write(ours.encode()); err != nil {
		return nil, err
	}
	theirs, err := readHello(c)
	if err != nil {
		return nil, err
	}
	intro := legacyIntroduction
	if introduced(&ours, &theirs) {
		if _, err := c.Write(s.introduction(theirs.from).encode()); err != nil {
			return nil, err
		}
		if intro, err = readIntroduction(c); err != nil {
			return nil, err
		}
	}
	s.checkOwnLife(&theirs, &intro, c, theirs.from == k.id)
	if theirs.kind == helloRefusal {
		return nil, &HelloError{Peer: k.id, Theirs: true, What: theirs.reason.explain(&theirs, &ours)}
	}
	if theirs.from != k.id {
		return nil, &HelloError{Peer: k.id, What: fmt.Sprintf("replica %d is at its address", theirs.from)}
	}
	if _, reason := s.checkHello(&theirs, c); reason != 0 {
		_, _ = c.Write(wire.AppendFrame(nil, []byte{refusalByte, byte(reason)})) // so that the other side knows too
		return nil, &HelloError{Peer: k.id, What: reason.explain(&ours, &theirs)}
	}
	return s.establish(c, k, &theirs, &intro)
}

// establish completes a handshake whose hellos were accepted. Both sides reach the same verdict on the introductions.
func (s *Server) establish(c net.Conn, k *link, theirs *hello, intro *introduction) (*conn, error) {
	if what := s.introduction(theirs.from).conflict(intro); what != "" {
		return nil, &HelloError{Peer: k.id, What: what}
	}
	switch adopted, err := s.dir.Follow(intro.Recovery); {
	case errors.Is(err, datadir.ErrRival):
		return nil, &HelloError{Peer: k.id, What: err.Error()}
	case err != nil:
		return nil, err
	case adopted && !s.empty.Load():
		s.logger.Warn("this replica follows a recovery from the loss of quorum, and discards any later entries of the old "+
			"history, even committed ones", "peer", k.id, "after", intro.Recovery.After, "committed", s.committed.Load())
	}
	if err := s.dir.LearnPeers(intro.Lives, linksMax); err != nil {
		s.logger.Warn("cannot record the data directories that a peer knows", "peer", k.id, "error", err)
	}
	k.introduce(intro)
	s.addresses.learn(k.id, s.config.ID, intro.Moves, s.membership.Load())
	s.addresses.learnLeader(intro.Leader, intro.LeaderAt, s.membership.Load())
	return newConn(c, k, theirs, intro), c.SetDeadline(time.Time{})
}

// checkHello returns the link of the peer that sent h, or the reason to refuse it.
func (s *Server) checkHello(h *hello, c net.Conn) (*link, refusal) {
	switch {
	case h.version != helloVersion:
		return nil, refusedVersion
	case h.cluster != s.config.Cluster:
		return nil, refusedCluster
	case h.from == s.config.ID:
		return nil, refusedSelf
	case h.to != s.config.ID:
		return nil, refusedTo
	case s.otherFounders(h):
		return nil, refusedFounders
	case !s.certified(c, h.from):
		return nil, refusedCertificate
	case s.removed(h.from):
		return nil, refusedRemoved
	case s.dir.Contradicts(h.from, h.life):
		return nil, refusedLife
	case h.protocol < protocolIntroduced && s.versions.required.Load() > 1:
		return nil, refusedVersion
	}
	// An unknown peer is admitted, because it may be a new member. Only the directory IDs of known members are
	// recorded, so that other peers cannot fill the identity file.
	if s.membership.Load().has(h.from) {
		switch same, err := s.dir.RecordPeer(h.from, h.life); {
		case err != nil:
			s.logger.Error("cannot write the identity file", "error", err)
			return nil, refusedIdentity
		case !same:
			return nil, refusedLife
		}
	}
	k := s.link(h.from)
	switch {
	case k == nil:
		return nil, refusedMany
	case k.noteProcess(h.boot, h.process):
		return nil, refusedProcess
	}
	return k, 0
}

func (s *Server) otherFounders(h *hello) bool {
	return h.founders != 0 && s.founders != 0 && h.founders != s.founders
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
