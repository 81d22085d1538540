package testca

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
)

// Exposed wraps a listener on loopback, and reports the wildcard address that a listener for other machines has.
type Exposed struct{ net.Listener }

// Addr implements net.Listener.
func (e Exposed) Addr() net.Addr {
	return &net.TCPAddr{IP: net.IPv6unspecified, Port: e.Listener.Addr().(*net.TCPAddr).Port}
}

// Listen adds TLS to a listener, with a new certificate from ca.
func (ca *Pair) Listen(l net.Listener, auth tls.ClientAuthType) net.Listener {
	own := ca.Issue(x509.Certificate{})
	return tls.NewListener(l, &tls.Config{Certificates: []tls.Certificate{own.Certificate}, ClientCAs: Pool(ca), ClientAuth: auth})
}

// Dialer returns a function that dials with TLS, trusts ca, and presents the given certificates.
func (ca *Pair) Dialer(own ...*Pair) func(context.Context, string) (net.Conn, error) {
	dialer := &tls.Dialer{Config: &tls.Config{RootCAs: Pool(ca)}}
	for _, pair := range own {
		dialer.Config.Certificates = append(dialer.Config.Certificates, pair.Certificate)
	}
	return func(ctx context.Context, address string) (net.Conn, error) {
		return dialer.DialContext(ctx, "tcp", address)
	}
}
