//go:build unix

package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testca"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/kvserver"
	"github.com/seaworthy-raft/seaworthy/server/servertest"
)

// A holder, a standby and a watch follow --token-file and --tls-ca. A holder that cannot says why.
func TestLongCommandsFollowARotation(t *testing.T) {
	testsize.Slow(t)
	t.Parallel()
	var token atomic.Pointer[string]
	var certificate atomic.Pointer[tls.Certificate]
	machine := kv.New(kv.DefaultLimits())
	changes := kvserver.NewChanges(machine)
	var watches atomic.Int32
	api := kvserver.New(servertest.Start(t, machine)[0], kvserver.Options{Changes: changes, Token: func() string { return *token.Load() }})
	web := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
		if q.URL.Path == "/v1/watch" {
			watches.Add(1)
		}
		api.ServeHTTP(w, q)
	}))
	web.Config.ErrorLog = log.New(io.Discard, "", 0)
	web.Listener = tls.NewListener(web.Listener, &tls.Config{
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return certificate.Load(), nil }})
	web.Start()
	defer web.Close()
	defer changes.Close()

	dir := t.TempDir()
	c := &cluster{t: t, flags: []string{"--at", web.Listener.Addr().String(), "--timeout", "1m",
		"--token-file", filepath.Join(dir, "token"), "--tls-ca", filepath.Join(dir, "ca")}}
	rotate := func(name string, tellClients bool) {
		ca := testca.New()
		if tellClients {
			_ = os.WriteFile(filepath.Join(dir, "token"), []byte(name), 0o600)
			_ = os.WriteFile(filepath.Join(dir, "ca"), ca.CertPEM, 0o600)
			time.Sleep(200 * time.Millisecond) // the files are read ten times a second at most
			token.Store(&name)
		}
		certificate.Store(&ca.Issue(x509.Certificate{}).Certificate)
		web.CloseClientConnections()
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	// start returns the command's input, and a function that reads its next line.
	start := func(args ...string) (io.Closer, func(want string)) {
		stdin, input, _ := os.Pipe()
		output, stdout, _ := os.Pipe()
		t.Cleanup(func() { _, _, _ = stdin.Close(), input.Close(), output.Close() })
		go func() {
			defer stdout.Close()
			if run(ctx, append(c.flags[:len(c.flags):len(c.flags)], args...), stdin, stdout, stdout) == 0 {
				_, _ = io.WriteString(stdout, "success\n")
			}
		}()
		_ = output.SetReadDeadline(time.Now().Add(time.Minute))
		lines := bufio.NewReader(output)
		return input, func(want string) {
			t.Helper()
			if line, err := lines.ReadString('\n'); !strings.Contains(line, want) {
				t.Fatalf("kvctl %s has printed %q (%v), want %q", args[0], line, err, want)
			}
		}
	}
	rotate("first", true)
	job := []string{"lock", "helm", "--ttl", "4s", "--", "sh", "-c", "echo began; read line; true"}
	input, holder := start(job...)
	holder("began")
	_, standby := start(job...)
	_, watch := start("watch", "ship", "--from", "1")
	for watches.Load() < 2 {
		time.Sleep(10 * time.Millisecond)
	}
	rotate("second", true)
	c.ok("put ship Fram", anything)
	watch("Fram")
	_ = input.Close()
	holder("success")
	standby("began")
	rotate("third", false)
	standby("unknown authority")
}
