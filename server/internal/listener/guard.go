package listener

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"reflect"
	"strings"

	"github.com/seaworthy-raft/seaworthy/internal/host/address"
)

// remedy ends each refusal.
const remedy = "Call serverkit.MutualTLS(&config, certFile, keyFile, caFile) before Start, or use a TLS listener with ClientAuth: " +
	"tls.RequireAndVerifyClientCert and a Dial that presents a certificate. " +
	"If only trusted machines can connect, or your own listener authenticates peers, set TrustNetwork: true instead"

const notSecure = "does not use TLS, or its wrapper neither embeds it nor has its method ConnectionState. "

// A Guard keeps out peers that have not been authenticated, because a peer can read and change all data. The zero value admits all.
type Guard struct {
	exposed net.Listener // nil if no authentication is needed
}

// NewGuard returns the guard of a program's listener, which may be nil. Peers need a certificate if other machines can reach that
// listener, unless the program trusts its network.
func NewGuard(l net.Listener, trustNetwork bool) Guard {
	if l == nil || trustNetwork || !isExposed(l.Addr()) {
		return Guard{}
	}
	return Guard{exposed: l}
}

// isExposed reports whether other machines can reach an address. They cannot reach a Unix socket or a pipe in memory.
func isExposed(a net.Addr) bool {
	if a == nil {
		return false
	}
	usesIP := strings.HasPrefix(a.Network(), "tcp") || strings.HasPrefix(a.Network(), "udp")
	return usesIP && !address.IsLoopback(a.String())
}

// Check returns an error if it is certain that the guard would refuse every peer. dialsTCP says that the program has no dialer.
// Refusing at the start matters in a rolling upgrade, which would otherwise continue until no two replicas could talk.
func (g Guard) Check(dialsTCP bool) error {
	if g.exposed == nil {
		return nil
	}
	_, isTCP := g.exposed.(*net.TCPListener)
	if isTCP || dialsTCP || ignoresClientCertificates(g.exposed) {
		return fmt.Errorf("other machines can reach the Listener at %v, and any of them could act as a peer. %s", g.exposed.Addr(), remedy)
	}
	return nil
}

// ignoresClientCertificates reports whether l is from package tls, and never verifies a client's certificate. That package does not
// export a listener's configuration. Should its fields change, the result is false, and CheckAccepted still refuses each peer.
func ignoresClientCertificates(l net.Listener) bool {
	if reflect.TypeOf(l) != reflect.TypeOf(tls.NewListener(nil, nil)) {
		return false
	}
	field := reflect.ValueOf(l).Elem().FieldByName("config")
	if !field.IsValid() || field.Type() != reflect.TypeFor[*tls.Config]() || field.IsNil() {
		return false
	}
	config := field.Elem()
	auth := tls.ClientAuthType(config.FieldByName("ClientAuth").Int())
	verifies := auth == tls.VerifyClientCertIfGiven || auth == tls.RequireAndVerifyClientCert
	return !verifies && config.FieldByName("GetConfigForClient").IsNil()
}

// secureConn is a connection that uses TLS.
type secureConn interface{ ConnectionState() tls.ConnectionState }

// secureConnOf returns the TLS connection that c is or wraps, or nil. Limiters and port multiplexers embed a net.Conn, which hides
// the other methods of a tls.Conn. Refusing those would stop a cluster with mutual TLS, and only once all its replicas were upgraded.
func secureConnOf(c net.Conn) secureConn {
	for c != nil {
		if secure, ok := c.(secureConn); ok {
			return secure
		}
		wrapper := reflect.Indirect(reflect.ValueOf(c))
		if wrapper.Kind() != reflect.Struct {
			return nil
		}
		field, ok := wrapper.Type().FieldByName("Conn")
		if !ok || !field.Anonymous {
			return nil
		}
		inner, err := wrapper.FieldByIndexErr(field.Index)
		if err != nil {
			return nil
		}
		c, _ = reflect.TypeAssert[net.Conn](inner)
	}
	return nil
}

// CheckAccepted returns an error unless the peer on an accepted connection may be served. Call it after the first read, which
// completes a TLS handshake, and before the first write.
func (g Guard) CheckAccepted(c net.Conn) error {
	if g.exposed == nil {
		return nil
	}
	secure := secureConnOf(c)
	if secure == nil {
		return errors.New("the connection from Listener " + notSecure + remedy)
	}
	if len(secure.ConnectionState().VerifiedChains) == 0 {
		return errors.New("the peer has no verified client certificate. " + remedy)
	}
	return nil
}

// A Dialer connects to a peer.
type Dialer = func(ctx context.Context, address string) (net.Conn, error)

// Dial returns a dialer that refuses the connections of dial that do not use TLS.
func (g Guard) Dial(dial Dialer) Dialer {
	if g.exposed == nil {
		return dial
	}
	return func(ctx context.Context, address string) (net.Conn, error) {
		c, err := dial(ctx, address)
		if err != nil {
			return nil, err
		}
		if secureConnOf(c) == nil {
			_ = c.Close()
			return nil, errors.New("the connection from Dial " + notSecure + remedy)
		}
		return c, nil
	}
}
