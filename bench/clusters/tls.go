package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"os"
	"path/filepath"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testca"
)

// credentials are the files with which all replicas of a cluster authenticate each other. The zero value means plain
// TCP.
type credentials struct{ CAFile, CertFile, KeyFile string }

// issueCredentials writes a new CA and one certificate into dir.
func issueCredentials(dir string) (credentials, error) {
	ca := testca.New()
	pair := ca.Issue(x509.Certificate{})
	c := credentials{
		CAFile:   filepath.Join(dir, "ca.pem"),
		CertFile: filepath.Join(dir, "cert.pem"),
		KeyFile:  filepath.Join(dir, "key.pem"),
	}
	return c, errors.Join(os.WriteFile(c.CAFile, ca.CertPEM, 0o600), os.WriteFile(c.CertFile, pair.CertPEM, 0o600),
		os.WriteFile(c.KeyFile, pair.KeyPEM, 0o600))
}

type dialer func(ctx context.Context, address string) (net.Conn, error)

// listen returns a listener, and a dialer for the replicas that have the same credentials.
func (c credentials) listen(address string) (net.Listener, dialer, error) {
	if c == (credentials{}) {
		l, err := net.Listen("tcp", address)
		return l, func(ctx context.Context, peer string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", peer)
		}, err
	}

	pair, err := tls.LoadX509KeyPair(c.CertFile, c.KeyFile)
	if err != nil {
		return nil, nil, err
	}
	ca, err := os.ReadFile(c.CAFile)
	if err != nil {
		return nil, nil, err
	}
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(ca)

	config := &tls.Config{
		Certificates: []tls.Certificate{pair},
		RootCAs:      pool,
		ClientCAs:    pool,
		ClientAuth:   tls.RequireAndVerifyClientCert,
	}
	l, err := tls.Listen("tcp", address, config)
	return l, func(ctx context.Context, peer string) (net.Conn, error) {
		return (&tls.Dialer{Config: config}).DialContext(ctx, "tcp", peer)
	}, err
}
