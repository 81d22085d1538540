package server

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"log"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testca"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/server/internal/transport"
)

// exposedConfig returns the settings of a replica that waits to be added, and whose listener other machines could reach.
func exposedConfig(t *testing.T) (c Config, address string) {
	l := listen(t, "127.0.0.1:0")
	return Config{ID: 2, Cluster: 1, Dir: t.TempDir(), Machine: kv.New(kv.DefaultLimits()), Listener: testca.Exposed{Listener: l},
		Logger: slog.New(slog.NewTextHandler(t.Output(), nil))}, l.Addr().String()
}

func TestPlainPeersNeedATrustedNetwork(t *testing.T) {
	t.Parallel()
	for _, trusts := range []bool{false, true} {
		c, _ := exposedConfig(t)
		c.TrustNetwork = trusts
		s, err := Start(c)
		if err == nil {
			_ = s.Close()
		} else {
			wantContains(t, err.Error(), "set TrustNetwork")
		}
		if (err == nil) != trusts {
			t.Errorf("with TrustNetwork %t, Start returns %v", trusts, err)
		}
	}
}

func TestPeerWithoutACertificateGetsNoAnswer(t *testing.T) {
	t.Parallel()
	ca := testca.New()
	member := ca.Issue(x509.Certificate{})
	c, address := exposedConfig(t)
	c.Listener = ca.Listen(c.Listener, tls.VerifyClientCertIfGiven)
	c.Dial = ca.Dialer(member)
	s, err := Start(c)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()

	for _, certificates := range [][]*testca.Pair{nil, {member}} {
		conn, err := ca.Dialer(certificates...)(t.Context(), address)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		hello := transport.Hello{Version: 1, Kind: transport.Ask, Cluster: 1, From: 1, To: 2}
		_, _ = conn.Write(hello.Encode())
		if _, err := transport.ReadHello(conn); (err == nil) != (len(certificates) > 0) {
			t.Errorf("with %d certificates, the wait for an answer ends with %v", len(certificates), err)
		}
	}
}

// The test is not parallel, because it replaces the process's logger.
func TestDefaultLoggerGetsAlarmsAndLittleElse(t *testing.T) {
	var text bytes.Buffer
	defer log.SetOutput(log.Writer())
	log.SetOutput(&text)
	unset := func(c *Config) { c.Logger = nil }

	inLab(t, func(l *lab) {
		// All replicas listen before the first one dials. Otherwise scheduling decides how many report a peer as unreachable.
		for _, config := range []Config{l.config(1, unset), l.config(2, unset), l.config(3, unset)} {
			s, err := Start(config)
			l.must(err)
			l.servers[config.ID] = s
		}
		time.Sleep(5 * time.Second) // as in startThree
		l.submit(l.servers[1], put("k", "v"))
		for id := core.ReplicaID(1); id <= 3; id++ {
			ctx, cancel := context.WithTimeout(l.t.Context(), time.Minute)
			l.must(l.servers[id].Shutdown(ctx))
			cancel()
		}
	})
	if lines := strings.Count(text.String(), "\n"); lines > 3*4 || strings.Contains(text.String(), "ERROR") {
		t.Errorf("three replicas log %d lines for an ordinary start and stop:\n%s", lines, &text)
	}
	t.Log(text.String())

	text.Reset()
	inLab(t, func(l *lab) {
		l.start(1, unset)
		time.Sleep(time.Minute)
	})
	wantContains(t, text.String(), `waiting_for="[2 3]"`)
}
