// Package certs loads the TLS files that kvd and kvctl share.
package certs

import (
	"crypto/x509"
	"fmt"
	"os"
)

// LoadCA returns a pool of the certificates in a PEM file. It fails if the file holds none.
func LoadCA(name string) (*x509.CertPool, error) {
	text, err := os.ReadFile(name)
	if err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(text) {
		return nil, fmt.Errorf("%s has no certificate in PEM form", name)
	}
	return pool, nil
}
