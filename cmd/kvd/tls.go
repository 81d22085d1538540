package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/secrets"
)

// credentials holds this replica's certificate, which it presents to peers and clients, and the CA that has signed the
// certificates of all replicas.
type credentials struct {
	cert, key string // file names
	ca        *x509.CertPool

	mu      sync.Mutex
	latest  *tls.Certificate
	modTime time.Time // the later modification time of the two files
}

// loadCredentials reads the TLS files. It returns nil if none is given.
func loadCredentials(cert, key, ca string) (*credentials, error) {
	if cert == "" && key == "" && ca == "" {
		return nil, nil
	}
	if cert == "" || key == "" || ca == "" {
		return nil, errors.New("--tls-cert, --tls-key and --tls-ca must be given together")
	}
	pool, err := secrets.LoadCA(ca)
	if err != nil {
		return nil, err
	}
	c := &credentials{cert: cert, key: key, ca: pool}
	_, err = c.current()
	return c, err
}

// current returns the certificate. It reloads the files when they change, so certificates rotate without a restart.
func (c *credentials) current() (*tls.Certificate, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var newest time.Time
	for _, name := range []string{c.cert, c.key} {
		s, err := os.Stat(name)
		if err != nil && c.latest != nil {
			return c.latest, nil // it is being replaced
		}
		if err != nil {
			return nil, err
		}
		if s.ModTime().After(newest) {
			newest = s.ModTime()
		}
	}
	if c.latest != nil && newest.Equal(c.modTime) {
		return c.latest, nil
	}
	pair, err := tls.LoadX509KeyPair(c.cert, c.key)
	if err != nil {
		if c.latest != nil {
			return c.latest, nil // perhaps only one of the two files has been replaced so far
		}
		return nil, err
	}
	c.latest, c.modTime = &pair, newest
	return c.latest, nil
}

// peers returns the configuration for both ends of peer connections, which use mutual TLS.
func (c *credentials) peers() *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13, RootCAs: c.ca, ClientCAs: c.ca, ClientAuth: tls.RequireAndVerifyClientCert,
		GetCertificate:       func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return c.current() },
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return c.current() },
	}
}

// clients returns the configuration for client connections, which need no client certificate.
func (c *credentials) clients() *tls.Config {
	f := c.peers()
	f.ClientAuth, f.NextProtos = tls.NoClientCert, []string{"http/1.1"}
	return f
}

// dial opens connections to peers.
func (c *credentials) dial(ctx context.Context, address string) (net.Conn, error) {
	d := tls.Dialer{Config: c.peers()}
	return d.DialContext(ctx, "tcp", address)
}

// readToken reads the token from a file, which keeps it out of the process list.
func readToken(name string) (string, error) {
	if name == "" {
		return "", nil
	}
	text, err := os.ReadFile(name)
	token := strings.TrimSpace(string(text))
	if err == nil && token == "" {
		err = fmt.Errorf("%s is empty", name)
	}
	return token, err
}
