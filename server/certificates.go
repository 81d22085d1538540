package server

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"sync"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/server/internal/transport"
)

// A peer's certificate must name the host of the member that it claims to be. A replica that knows no members has nothing to
// compare it with, and answers over the connections that it accepts. So it would join with certificates that fail once it
// reconnects, or needs another follower. To find that out before it takes an entry, it dials each peer back.

// certificates checks the certificates of peers, and has peers check this replica's. The transport's goroutines use it.
type certificates struct {
	id    core.ReplicaID
	peers *transport.Transport

	published *published
	addresses *addressBook

	mu       sync.Mutex
	refusals map[core.ReplicaID]transport.Refusal // by vet; at most transport.LinksMax
}

// certified reports whether the peer's certificate names the address of the member that it claims to be. Without TLS,
// or without a known address, there is nothing to check.
func (v *certificates) certified(c net.Conn, id core.ReplicaID) bool {
	m := v.published.membership()
	given := v.addresses.givenFor(id) // an address that the peer itself announces proves nothing
	return names(c, m.address(id)) || (m.committed.Has(id) && names(c, m.committed.Member(id).Address)) ||
		(given != "" && names(c, given))
}

// vet decides whether a joining replica refuses a peer that has dialed it. The hellos have been sent by then, so the peer
// learns the reason at its next attempt, which is vetted again. A replica that has data belongs to a running cluster, which a
// further check must not stop.
func (v *certificates) vet(h *transport.Handshake, theirs *introduction) {
	if !v.published.isBlank() || peerCertificate(h.Conn) == nil {
		return
	}
	reason := v.judge(h, theirs)

	v.mu.Lock()
	defer v.mu.Unlock()
	if v.refusals == nil || len(v.refusals) >= transport.LinksMax {
		v.refusals = map[core.ReplicaID]transport.Refusal{}
	}
	v.refusals[h.Hello.From] = reason
}

// refusal returns what vet has last decided about a peer, or zero once this replica has joined.
func (v *certificates) refusal(peer core.ReplicaID) transport.Refusal {
	if !v.published.isBlank() {
		return 0
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.refusals[peer]
}

// judge returns why the certificates would keep this replica from working with the cluster later, or zero.
func (v *certificates) judge(h *transport.Handshake, theirs *introduction) transport.Refusal {
	peer := h.Hello.From
	address := theirs.At
	if address == "" && theirs.Leader == peer { // its build sends no At
		address = theirs.LeaderAt
	}
	if address == "" {
		return 0
	}

	back, err := v.peers.Probe(peer, cmp.Or(theirs.Moves[peer], address))
	answered := err == nil && back.Hello.Cluster == h.Hello.Cluster && back.Hello.From == peer
	switch {
	case isDistrust(err), answered && back.Hello.Reason == transport.RefusedCertificate:
		// Two members with such certificates could not talk to each other.
		return transport.RefusedDialBack
	case names(h.Conn, address), answered && names(back.Conn, address):
		// One direction suffices, and the other may just be unreachable.
		return 0
	}
	return transport.RefusedCertificate
}

// failsOwnCheck reports whether a replica that knows the members would refuse this one for its certificate. Only Config.Dial knows
// the client certificate, so the replica dials itself. If that shows nothing, the result is false.
func (v *certificates) failsOwnCheck() bool {
	address := peerAddress(v.published.membership().address(v.id))
	if address == "" {
		return false
	}
	back, err := v.peers.Probe(v.id, address)
	if err != nil {
		return errors.As(err, new(x509.HostnameError))
	}
	return back.Hello.From == v.id && back.Hello.Reason == transport.RefusedCertificate
}

// isDistrust reports whether a dial has failed because one side does not trust the other's certificate. A wrong host name does
// not count, because it concerns only the address that was dialed.
func isDistrust(err error) bool {
	if alert, ok := errors.AsType[*net.OpError](err); ok && alert.Op == "remote error" { // as crypto/tls reports it
		return true
	}
	return errors.As(err, new(*tls.CertificateVerificationError)) && !errors.As(err, new(x509.HostnameError))
}

// names reports whether the peer's certificate names the host of a member's address. It is true if either is missing.
func names(c net.Conn, address string) bool {
	shown := peerCertificate(c)
	host, _, err := net.SplitHostPort(peerAddress(address))
	return shown == nil || err != nil || shown.VerifyHostname(host) == nil
}

// peerCertificate returns the certificate that the peer has shown, or nil.
func peerCertificate(c net.Conn) *x509.Certificate {
	secure, ok := c.(interface{ ConnectionState() tls.ConnectionState })
	if !ok {
		return nil
	}
	if shown := secure.ConnectionState().PeerCertificates; len(shown) > 0 {
		return shown[0]
	}
	return nil
}
