package multiraft

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testca"
	"github.com/seaworthy-raft/seaworthy/server"
)

// exposedConfig returns the settings of a host whose listener other machines could reach.
func exposedConfig(w *world) Config {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	w.must(err)
	return Config{Cluster: 7, Dir: w.TempDir(), Address: l.Addr().String(), Listener: testca.Exposed{Listener: l},
		Configure: func(_ string, c *server.Config) error {
			c.Machine = &counter{}
			return nil
		}}
}

func TestPlainPeersNeedATrustedNetwork(t *testing.T) {
	w := &world{T: t}
	if _, err := Start(exposedConfig(w)); err == nil || !strings.Contains(err.Error(), "set TrustNetwork") {
		t.Errorf("Start returns %v", err)
	}

	c := exposedConfig(w)
	c.TrustNetwork = true
	h, err := Start(c)
	w.must(err)
	w.must(h.Create(w.ctx(), "g", c.Address))
	w.must(h.Close())
}

func TestHostWithoutACertificateGetsNoAnswer(t *testing.T) {
	w, ca := &world{T: t}, testca.New()
	member := ca.Issue(x509.Certificate{})
	c := exposedConfig(w)
	c.Listener = ca.Listen(c.Listener, tls.VerifyClientCertIfGiven)
	c.Dial = ca.Dialer(member)
	h, err := Start(c)
	w.must(err)
	defer h.Close()

	for _, certificates := range [][]*testca.Pair{nil, {member}} {
		conn, err := ca.Dialer(certificates...)(t.Context(), c.Address)
		w.must(err)
		defer conn.Close()
		_, _ = conn.Write(make([]byte, 80)) // as long as a hello
		if _, err := io.ReadFull(conn, make([]byte, 1)); (err == nil) != (len(certificates) > 0) {
			t.Errorf("with %d certificates, the wait for an answer ends with %v", len(certificates), err)
		}
	}
}
