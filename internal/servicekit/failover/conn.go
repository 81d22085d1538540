package failover

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"time"
)

// dialFunc is the type of http.Transport.DialContext.
type dialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// closeWait bounds the time for which closing a connection may delay a call whose context is done.
const closeWait = 10 * time.Millisecond

// handshakeTimeout bounds a TLS handshake. net/http lets a dial outlive its request, so each call to a hung replica would
// otherwise leave a connection behind. It exceeds attemptTimeoutMax, so that a later attempt can use a slow handshake.
const handshakeTimeout = 10 * time.Second

// dialBeneathTLS wraps dial, which may be nil, for a transport that adds TLS. The transport closes the connection of a
// canceled request before it returns, and crypto/tls then waits for up to five seconds to send its alert if the peer has
// stopped reading. That is the only write deadline that either of them sets.
func dialBeneathTLS(dial dialFunc) dialFunc {
	if dial == nil {
		dial = new(net.Dialer).DialContext
	}
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return promptConn{conn}, nil
	}
}

// dialTrusting adds TLS to dial. Each connection trusts the CAs of its time. base may be nil.
func dialTrusting(dial dialFunc, base *tls.Config, cas func() *x509.CertPool) dialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		config := cmp.Or(base.Clone(), new(tls.Config))
		host, _, _ := net.SplitHostPort(address) // the transport always names a port
		config.ServerName, config.RootCAs = cmp.Or(config.ServerName, host), cas()

		// The transport does not apply its TLSHandshakeTimeout to the connections of DialTLSContext.
		ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
		defer cancel()
		secure := tls.Client(conn, config)
		err = secure.HandshakeContext(ctx)
		if err != nil {
			_ = conn.Close() // no request was sent
			return nil, err
		}
		return secure, nil
	}
}

type promptConn struct{ net.Conn }

// SetWriteDeadline implements net.Conn.
func (c promptConn) SetWriteDeadline(t time.Time) error {
	if limit := time.Now().Add(closeWait); t.After(limit) {
		t = limit
	}
	return c.Conn.SetWriteDeadline(t)
}
