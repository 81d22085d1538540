package serversim

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"net/http"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/bearer"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/failover"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/secrets"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/respclient"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testca"
)

// The functions in this file connect clients, with TLS and the current token if the run has them.

// HasFixedSecrets reports whether the run has credentials, and never rotates them.
func (w *World) HasFixedSecrets() bool { return w.credentials != nil && !w.Plan.Has(plan.Rotate) }

// ClientConfig returns the settings of a Go client, which convert to a client.Config.
func (w *World) ClientConfig(dial func(ctx context.Context, network, address string) (net.Conn, error), addresses ...string) failover.Config {
	plain := w.clientTLS() == nil
	if w.HasFixedSecrets() {
		return failover.Config{Addresses: addresses, Dial: dial, Token: w.clientTokens()[0], TLS: w.clientTLS(), TrustNetwork: plain}
	}

	config := failover.Config{Addresses: addresses, Dial: dial, Tokens: w.clientTokens, TrustNetwork: plain}
	if c := w.credentials; c != nil && c.cas != nil { // a client gets a new CA together with the new token
		config.CAs = func() *x509.CertPool { return testca.Pool(c.cas[:c.clientGeneration()+1]...) }
	}
	return config
}

// NewTransport returns a transport for plain requests to the cluster. URLs begin with http:// even if it uses TLS. Pass
// each request to Authorize.
func (c *Cluster) NewTransport() *bearer.Transport {
	return &bearer.Transport{Transport: &http.Transport{DialContext: c.dialSecurely}, Tokens: c.world.clientTokens}
}

// DialRedis returns an authenticated connection to a slot's Redis server.
func (c *Cluster) DialRedis(ctx context.Context, slot int) (net.Conn, error) {
	conn, err := c.dialSecurely(ctx, "tcp", RedisAddress(slot))
	tokens := c.world.clientTokens()
	if err != nil || tokens == nil {
		return conn, err
	}
	deadline, _ := ctx.Deadline()
	return conn, respclient.Auth(conn, tokens[0], deadline)
}

func (c *Cluster) dialSecurely(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := c.Dial(ctx, network, address)
	if config := c.world.clientTLS(); err == nil && config != nil {
		ctx, cancel := context.WithTimeout(ctx, 10*time.Second) // package http lets a dial outlive its request
		defer cancel()
		return secrets.Handshake(ctx, conn, address, config)
	}
	return conn, err
}

func (w *World) clientTLS() *tls.Config {
	if w.credentials == nil {
		return nil
	}
	return w.credentials.clientTLS.Clone()
}

func (w *World) clientTokens() []string {
	if w.credentials == nil {
		return nil
	}
	return []string{token(w.credentials.clientGeneration())}
}

// AdminTokens returns the operator's current token, or nil if the run has none.
func (w *World) AdminTokens() []string {
	if w.credentials == nil || !w.credentials.admin {
		return w.clientTokens()
	}
	return []string{adminToken(w.credentials.clientGeneration())}
}
