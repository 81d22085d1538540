package failover

import (
	"context"
	"net"
	"time"
)

// dialFunc is the type of http.Transport.DialContext.
type dialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// closeWait bounds the time for which closing a connection may delay a call whose context is done.
const closeWait = 10 * time.Millisecond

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

type promptConn struct{ net.Conn }

// SetWriteDeadline implements net.Conn.
func (c promptConn) SetWriteDeadline(t time.Time) error {
	if limit := time.Now().Add(closeWait); t.After(limit) {
		t = limit
	}
	return c.Conn.SetWriteDeadline(t)
}
