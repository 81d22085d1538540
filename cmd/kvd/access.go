package main

import (
	"log/slog"
	"net"
	"slices"
	"strings"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/internal/address"
	"github.com/seaworthy-raft/seaworthy/internal/secrets"
	"github.com/seaworthy-raft/seaworthy/kvserver"
	"github.com/seaworthy-raft/seaworthy/server"
)

// access decides who may connect to a replica.
type access struct {
	secrets *secrets.Store
	hosts   []string // as in kvserver.Options
}

// openAccess returns the access of a replica without TLS and without a token.
func openAccess() access { return access{secrets: new(secrets.Store)} }

func (o *startOptions) secretFiles() secrets.Files {
	return secrets.Files{Cert: o.cert, Key: o.key, CA: o.ca, Token: o.token}
}

// access reads the secrets. It requires that config has succeeded.
func (o *startOptions) access(logger *slog.Logger) (a access, err error) {
	var own []string
	for _, at := range []string{o.self.Address, o.self.Client} {
		if host, _, err := net.SplitHostPort(at); err == nil && !address.IsWildcard(at) {
			own = append(own, host)
		}
	}
	a.hosts = slices.Concat(own, splitList(strings.Join(o.allowedHosts, ",")))
	if !address.IsLoopback(o.clients) { // a sidecar proxy delivers the requests of other machines over loopback
		a.hosts = []string{"*"}
	}
	a.secrets, err = secrets.Open(o.secretFiles(), own, logger)
	return a, err
}

// configure makes the replica and its APIs use the current secrets for each connection and request.
func (a access) configure(c *server.Config, o *kvserver.Options) {
	o.Hosts = a.hosts
	if a.secrets.Tokens() != nil {
		o.Tokens = a.secrets.Tokens
	}
	if a.secrets.HasTLS() {
		c.Dial, o.DialTLS = a.secrets.Dial, a.secrets.Dial
	}
	o.Secrets = func() kvserver.SecretsStatus { return kvserver.SecretsStatus(a.secrets.Status()) }
}

// client returns a short-lived client of other replicas.
func (a access) client(addresses ...string) (*client.Client, error) {
	return client.New(client.Config{Addresses: addresses, TLS: a.secrets.TLS(), Tokens: a.secrets.Tokens})
}
