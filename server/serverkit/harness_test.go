package serverkit_test

import (
	"context"
	"crypto/x509"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testca"
	"github.com/seaworthy-raft/seaworthy/server"
)

// counter is a state machine in which every command adds one.
type counter struct{ sum uint64 }

func (c *counter) Apply(_, _ uint64, _, reply []byte) []byte {
	c.sum++
	return c.Query(nil, reply)
}

func (c *counter) Query(_, reply []byte) []byte { return fmt.Append(reply, c.sum) }
func (c *counter) Snapshot() io.WriterTo        { return strings.NewReader(fmt.Sprint(c.sum)) }
func (c *counter) Digest() uint64               { return c.sum }

func (c *counter) Restore(r io.Reader) error {
	_, err := fmt.Fscan(r, &c.sum)
	return err
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// patience is a context that ends only if a test has failed.
func patience(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	return ctx
}

func eventually(t *testing.T, what string, holds func() bool) {
	t.Helper()
	for ctx := patience(t); !holds(); time.Sleep(20 * time.Millisecond) {
		if ctx.Err() != nil {
			t.Fatalf("timed out waiting until %s", what)
		}
	}
}

func listen(t *testing.T) net.Listener {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	t.Cleanup(func() { _ = l.Close() })
	return l
}

func baseConfig(t *testing.T) server.Config {
	return server.Config{Dir: t.TempDir(), Listener: listen(t), SegmentBytes: 64 << 10, Logger: slog.New(slog.DiscardHandler)}
}

// founders returns the configurations of a new cluster, and the listeners at its client addresses.
func founders(t *testing.T, n int) (configs []server.Config, clients []net.Listener) {
	var members []core.Member
	for i := range n {
		c := baseConfig(t)
		c.ID = core.ReplicaID(i + 1)
		c.Cluster = 1
		c.Machine = &counter{}
		configs = append(configs, c)
		clients = append(clients, listen(t))
		members = append(members, core.Member{ID: c.ID, Address: fmt.Sprint(c.Listener.Addr(), " ", clients[i].Addr())})
	}
	for i := range configs {
		configs[i].Founding = members
	}
	return configs, clients
}

func start(t *testing.T, c server.Config) *server.Server {
	s, err := server.Start(c)
	check(t, err)
	t.Cleanup(func() { _ = s.Close() })
	return s
}

func serve(t *testing.T, l net.Listener, h http.Handler) {
	web := &http.Server{Handler: h}
	go func() { _ = web.Serve(l) }()
	t.Cleanup(func() { _ = web.Close() })
}

// files are the TLS files of a replica.
type files struct{ cert, key, ca string }

func newFiles(t *testing.T, ca *testca.Pair) files {
	dir := t.TempDir()
	f := files{filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem"), filepath.Join(dir, "ca.pem")}
	f.write(t, ca, ca.Issue(x509.Certificate{}))
	return f
}

func (f files) write(t *testing.T, ca, own *testca.Pair) {
	check(t, os.WriteFile(f.cert, own.CertPEM, 0o600))
	check(t, os.WriteFile(f.key, own.KeyPEM, 0o600))
	check(t, os.WriteFile(f.ca, ca.CertPEM, 0o600))
}
