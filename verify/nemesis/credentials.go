package nemesis

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testca"
)

// credentials holds the certificates and the token of a cluster that uses TLS. Each place has its own files, which a
// replica that takes over the place inherits.
type credentials struct {
	dir string

	mu        sync.Mutex
	trusted   []*testca.Pair // by clients; the last one signs
	token     string         // that clients present
	installed []*testca.Pair // by place
	issued    []*testca.Pair // all certificates so far
}

// secure makes a cluster that has not been started use TLS and a token.
func (c *Cluster) secure() error {
	ca := testca.New()
	k := &credentials{dir: c.dir, trusted: []*testca.Pair{ca}, token: rand.Text(), installed: make([]*testca.Pair, len(c.replicas))}
	c.credentials = k
	c.transport = &http.Transport{TLSClientConfig: k.clientTLS()}
	c.Links.credentials.Store(k)
	var err error
	for i := range c.replicas {
		err = errors.Join(err, os.MkdirAll(k.file(i, ""), 0o700), k.allow(i, k.trusted, k.token), k.install(i, k.issue(ca)))
	}
	return err
}

func (k *credentials) file(i int, name string) string {
	return filepath.Join(k.dir, fmt.Sprintf("secrets-%d", i+1), name)
}

// flags returns the flags of the replica at place i. k may be nil.
func (k *credentials) flags(i int) []string {
	if k == nil {
		return nil
	}
	return []string{"--tls-cert=" + k.file(i, "replica.crt"), "--tls-key=" + k.file(i, "replica.key"),
		"--tls-ca=" + k.file(i, "ca.crt"), "--token-file=" + k.file(i, "token")}
}

// write overwrites a file in place, as cp does, so that the replica may find it incomplete.
func (k *credentials) write(i int, name string, text []byte) error {
	return os.WriteFile(k.file(i, name), text, 0o600)
}

// allow writes the CAs and the tokens that place i accepts.
func (k *credentials) allow(i int, cas []*testca.Pair, tokens ...string) error {
	var bundle []byte
	for _, ca := range cas {
		bundle = append(bundle, ca.CertPEM...)
	}
	return errors.Join(k.write(i, "ca.crt", bundle), k.write(i, "token", []byte(strings.Join(tokens, "\n")+"\n")))
}

func (k *credentials) issue(ca *testca.Pair) *testca.Pair {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.issued = append(k.issued, ca.Issue(x509.Certificate{}))
	return k.issued[len(k.issued)-1]
}

// install gives place i a certificate.
func (k *credentials) install(i int, pair *testca.Pair) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.installed[i] = pair
	return errors.Join(k.write(i, "replica.crt", pair.CertPEM), k.write(i, "replica.key", pair.KeyPEM))
}

// current returns what clients present and trust.
func (k *credentials) current() (token string, trusted []*testca.Pair) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.token, k.trusted
}

// tellClients changes what clients present and trust.
func (k *credentials) tellClients(token string, trusted ...*testca.Pair) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.token, k.trusted = token, trusted
}

func (k *credentials) tokens() []string {
	token, _ := k.current()
	return []string{token}
}

// clientTLS returns a configuration that verifies replicas with the CAs that clients trust at the time.
func (k *credentials) clientTLS() *tls.Config {
	return &tls.Config{InsecureSkipVerify: true, VerifyConnection: func(s tls.ConnectionState) error {
		_, trusted := k.current()
		_, err := s.PeerCertificates[0].Verify(x509.VerifyOptions{DNSName: "127.0.0.1", Roots: testca.Pool(trusted...)})
		return err
	}}
}

// client returns a client that follows rotations. k may be nil.
func (k *credentials) client(config client.Config) (*client.Client, error) {
	if k != nil {
		config.TLS, config.Tokens = k.clientTLS(), k.tokens
	}
	return client.New(config)
}

// The proxies of Links terminate TLS, because they must read who has dialed, and because corrupt bytes should reach the
// replicas' own checksums. Each replica still verifies the certificate of the other, which the proxy presents for it.

// acceptAs returns the proxy's end of a connection to the replica at place i. k may be nil.
func (k *credentials) acceptAs(c net.Conn, i int) net.Conn {
	if k == nil {
		return c
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	return tls.Server(c, &tls.Config{Certificates: []tls.Certificate{k.installed[i].Certificate},
		ClientAuth: tls.RequireAnyClientCert, SessionTicketsDisabled: true})
}

// dialAs returns a connection that presents the same certificate as the caller that acceptAs has accepted. k may be nil.
func (k *credentials) dialAs(c, caller net.Conn) net.Conn {
	if k == nil {
		return c
	}
	shown := caller.(*tls.Conn).ConnectionState().PeerCertificates[0]
	config := &tls.Config{InsecureSkipVerify: true}
	k.mu.Lock()
	defer k.mu.Unlock()
	if i := slices.IndexFunc(k.issued, func(p *testca.Pair) bool { return p.Leaf.Equal(shown) }); i >= 0 {
		config = presenting(k.issued[i])
	}
	return tls.Client(c, config)
}

// presenting returns a configuration that presents a certificate to any server.
func presenting(pair *testca.Pair) *tls.Config {
	return &tls.Config{InsecureSkipVerify: true,
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair.Certificate, nil }}
}
