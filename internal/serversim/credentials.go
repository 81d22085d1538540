package serversim

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/host/system"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/secrets"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testca"
)

// credentials are the certificates and tokens of a secure run. They come in generations, one for each rotation.
// Generation 0 was withdrawn before the run began.
//
// Package crypto/tls holds a mutex while it waits for the network, which stalls an ordinary bubble. Without the patched
// runtime, a secure run therefore has only tokens.
type credentials struct {
	cas       []*testca.Pair // by generation; nil without TLS
	admin     bool           // administration has tokens of its own
	clientTLS *tls.Config    // trusts all of them; for plain HTTP and Redis clients

	mu       sync.Mutex
	clients  int // the generation of the clients' token
	machines [Slots]installed
	flaws    map[*Node]flaw
	hosts    map[core.ReplicaID][]string // at which each replica has listened for peers
	issued   map[certificate]*testca.Pair
}

// installed holds the generations in a machine's files. Those of CAs and tokens have all from oldest to newest.
type installed struct{ oldest, newest, key, certificate int }

// A flaw makes a replica's credentials invalid.
type flaw string

const (
	rotatedOut    flaw = "a certificate of a withdrawn CA"
	expired       flaw = "an expired certificate"
	otherHost     flaw = "the certificate of another host"
	noCertificate flaw = "no certificate"
	noTLS         flaw = "no TLS"
)

// certificate identifies a certificate.
type certificate struct {
	generation     int
	peers, clients string // hosts, separated by spaces
	expired        bool
}

func token(generation int) string { return fmt.Sprintf("token-%d-of-the-simulation", generation) }

func adminToken(generation int) string { return "admin-" + token(generation) }

// newCredentials returns nil unless the plan is secure and the workload supports that.
func (w *World) newCredentials() *credentials {
	if _, ok := w.workload.(Guarded); (!ok && w.Plan.Groups == 0) || !w.Plan.Secure {
		return nil
	}
	c := &credentials{clients: 1, flaws: map[*Node]flaw{}, hosts: map[core.ReplicaID][]string{},
		issued: map[certificate]*testca.Pair{}}
	c.admin = w.Plan.Seed%2 == 1
	for slot := range c.machines {
		c.machines[slot] = installed{1, 1, 1, 1}
	}
	if Exact {
		c.cas = []*testca.Pair{testca.New(), testca.New()}
		for _, s := range w.Plan.Steps {
			if s.Kind == plan.Rotate {
				c.cas = append(c.cas, testca.New())
			}
		}
		c.clientTLS = &tls.Config{RootCAs: testca.Pool(c.cas...)}
	}
	return c
}

func (w *World) usesTLS() bool { return w.credentials != nil && w.credentials.clientTLS != nil }

func (c *credentials) locked(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
}

func (c *credentials) clientGeneration() (generation int) {
	c.locked(func() { generation = c.clients })
	return generation
}

// secretFiles is the directory with a process's secrets. It meets no disk faults, like a volume in memory.
type secretFiles struct {
	system.System // only ReadFile is used
	p             *Process
}

// ReadFile implements system.System.
func (f secretFiles) ReadFile(path string) (content []byte, err error) {
	c := f.p.world.credentials
	c.mu.Lock()
	defer c.mu.Unlock()
	m := c.machines[f.p.Slot]
	switch filepath.Base(path) {
	case "replica.crt":
		return c.pair(f.p, m.certificate).CertPEM, nil
	case "replica.key":
		return c.pair(f.p, m.key).KeyPEM, nil
	}
	for generation := m.oldest; generation <= m.newest; generation++ {
		switch filepath.Base(path) {
		case "ca.crt":
			content = append(content, c.cas[generation].CertPEM...)
		case "admin-token":
			content = fmt.Appendln(content, adminToken(generation))
		default:
			content = fmt.Appendln(content, token(generation))
		}
	}
	return content, nil
}

// pair returns a process's certificate and key. The caller holds the lock.
func (c *credentials) pair(p *Process, generation int) *testca.Pair {
	id := certificate{generation: generation}
	// Peers know a replica that has moved by its old address, until it has told them the new one.
	if host, _, _ := net.SplitHostPort(p.peerAddress); !slices.Contains(c.hosts[p.Node.id], host) {
		c.hosts[p.Node.id] = append(c.hosts[p.Node.id], host)
	}
	id.peers = strings.Join(c.hosts[p.Node.id], " ")
	id.clients, _, _ = net.SplitHostPort(ClientAddress(p.Slot))
	switch c.flaws[p.Node] {
	case rotatedOut, noCertificate, noTLS: // the last two concern the connections that it dials
		id.generation--
	case expired:
		id.expired = true
	case otherHost:
		id.peers = unusedHost
	}
	if c.issued[id] == nil {
		template := x509.Certificate{ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}}
		for _, host := range append(strings.Fields(id.peers), id.clients) {
			template.IPAddresses = append(template.IPAddresses, net.ParseIP(host))
		}
		if id.expired {
			template.NotBefore, template.NotAfter = time.Now().AddDate(0, 0, -2), time.Now().Add(-12*time.Hour)
		}
		c.issued[id] = c.cas[id.generation].Issue(template)
	}
	return c.issued[id]
}

// openSecrets sets p.Secrets, which follows its files for as long as the process lives.
func (p *Process) openSecrets() {
	w, c := p.world, p.world.credentials
	p.Secrets = new(secrets.Store)
	if c == nil {
		return
	}
	// A start between a new key and its certificate is rightly refused, so the operator completes the pair first.
	c.locked(func() { c.machines[p.Slot].certificate = c.machines[p.Slot].key })

	dir := p.Config.Dir + "-secrets"
	files := secrets.Files{Token: filepath.Join(dir, "token")}
	if c.admin {
		files.AdminToken = filepath.Join(dir, "admin-token")
	}
	if c.cas != nil {
		files.Cert, files.Key, files.CA = filepath.Join(dir, "replica.crt"), filepath.Join(dir, "replica.key"), filepath.Join(dir, "ca.crt")
	}
	unmount := system.Mount(dir, secretFiles{p: p})
	host, _, _ := net.SplitHostPort(p.peerAddress)
	store, err := secrets.Open(files, []string{host}, p.Logger)
	if err != nil {
		w.Fail(plan.NoHalt, fmt.Sprintf("%v cannot read its secrets: %v", p, err))
		store = p.Secrets
	}
	p.Secrets = store
	w.Go(func() {
		defer unmount()
		store.Watch(p.Dead.Done())
	})
}

// DialTLS is secrets.Store.Dial on the simulated network. Without TLS, it returns a plain connection.
func (p *Process) DialTLS(ctx context.Context, address string) (net.Conn, error) {
	conn, err := p.dial(ctx, address)
	config := p.Secrets.TLS()
	if err != nil || config == nil {
		return conn, err
	}
	var f flaw
	c := p.world.credentials
	c.locked(func() { f = c.flaws[p.Node] })
	switch f {
	case noTLS:
		return conn, nil
	case noCertificate:
		config.GetClientCertificate = nil
	}
	return secrets.Handshake(ctx, conn, address, config)
}
