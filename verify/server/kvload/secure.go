package kvload

import (
	"fmt"
	"net/http"

	"github.com/seaworthy-raft/seaworthy/internal/serversim"
	"github.com/seaworthy-raft/seaworthy/kvserver"
)

// secure adds a process's tokens and TLS to the options of its protocols, as kvd does.
func (l *workload) secure(p *serversim.Process, o kvserver.Options) kvserver.Options {
	o.Secrets = func() kvserver.SecretsStatus { return kvserver.SecretsStatus(p.Secrets.Status()) }
	o.TrustNetwork = !p.Secrets.HasTLS()
	if p.Secrets.AdminTokens() != nil {
		o.AdminTokens = p.Secrets.AdminTokens
	}
	if l.world.HasFixedSecrets() {
		o.Token = func() string { return p.Secrets.Tokens()[0] }
		o.TLS = p.Secrets.TLS()
		return o
	}

	if p.Secrets.Tokens() != nil {
		o.Tokens = p.Secrets.Tokens
	}
	if p.Secrets.HasTLS() {
		o.DialTLS = p.DialTLS
	}
	return o
}

// Forbidden implements serversim.Guarded. The judge would find no request for its effect.
func (l *workload) Forbidden(*serversim.Cluster) serversim.Write {
	value := fmt.Sprint("forbidden-", l.unique())
	return serversim.Write{Method: http.MethodPut, Path: "/v1/kv/" + firstKey, Body: value, Redis: fmt.Sprint("SET ", firstKey, " ", value)}
}
