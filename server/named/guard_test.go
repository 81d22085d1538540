package named

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testca"
)

func TestPlainPeersNeedATrustedNetwork(t *testing.T) {
	t.Parallel()
	c := newConfig("a", t.TempDir())
	c.Server.Listener = testca.Exposed{Listener: c.Server.Listener}
	if _, err := Start(c); err == nil || !strings.Contains(err.Error(), "set TrustNetwork") {
		t.Errorf("Start returns %v", err)
	}

	c = newConfig("a", t.TempDir())
	c.Server.Listener = testca.Exposed{Listener: c.Server.Listener}
	c.Server.TrustNetwork = true
	start(t, c)
}

func TestNodeWithoutACertificateGetsNoAnswer(t *testing.T) {
	t.Parallel()
	ca := testca.New()
	member := ca.Issue(x509.Certificate{})
	c := newConfig("a", t.TempDir())
	c.Server.Listener = ca.Listen(testca.Exposed{Listener: c.Server.Listener}, tls.VerifyClientCertIfGiven)
	c.Server.Dial = ca.Dialer(member)
	start(t, c)

	for _, certificates := range [][]*testca.Pair{nil, {member}} {
		conn := must(ca.Dialer(certificates...)(t.Context(), c.Server.Address))
		defer conn.Close()
		_ = send(conn, &message{Kind: kindAsk, Name: "b"})
		if _, err := io.ReadFull(conn, make([]byte, 1)); (err == nil) != (len(certificates) > 0) {
			t.Errorf("with %d certificates, the wait for an answer ends with %v", len(certificates), err)
		}
	}
}
