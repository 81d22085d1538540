package main

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/host/serverenv"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/secrets"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/loopback"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testca"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testleader"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/server"
)

// install writes a certificate and its key to files.
func install(t *testing.T, files secrets.Files, pair *testca.Pair) {
	t.Helper()
	write(t, files.Cert, string(pair.CertPEM))
	write(t, files.Key, string(pair.KeyPEM))
}

// secretFiles writes the files of a replica whose token is "sesame".
func secretFiles(t *testing.T, ca, pair *testca.Pair) secrets.Files {
	t.Helper()
	dir := t.TempDir() + string(filepath.Separator)
	files := secrets.Files{Cert: dir + "replica.crt", Key: dir + "replica.key", CA: dir + "ca.crt", Token: dir + "token"}
	install(t, files, pair)
	write(t, files.CA, string(ca.CertPEM))
	write(t, files.Token, "sesame\n")
	return files
}

// logBuffer collects the logs of several replicas.
type logBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (w *logBuffer) Write(b []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.text.Write(b)
}

func (w *logBuffer) String() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.text.String()
}

// A cluster works with TLS and a token. A certificate that has expired, names another address or is from another CA is
// refused with that reason, and the replica connects without a restart once it is replaced. No log contains a token or
// a value.
func TestTLS(t *testing.T) {
	testsize.Slow(t)
	t.Parallel()
	ca, valid := testca.New(), x509.Certificate{}
	all := []secrets.Files{secretFiles(t, ca, ca.Issue(valid)), secretFiles(t, ca, ca.Issue(valid)),
		secretFiles(t, ca, ca.Issue(x509.Certificate{NotAfter: time.Now().Add(-time.Minute)}))}
	var founding []core.Member
	var redis []string
	for i := range all {
		var text []string
		for range 3 {
			free, err := loopback.Free()
			if err != nil {
				t.Fatal(err)
			}
			text = append(text, free)
		}
		founding = append(founding, core.Member{ID: core.ReplicaID(i + 1), Address: strings.Join(text[:2], " ")})
		redis = append(redis, text[2])
	}
	var logs logBuffer
	debug := slog.New(slog.NewTextHandler(io.MultiWriter(t.Output(), &logs), &slog.HandlerOptions{Level: slog.LevelDebug}))
	var running []*process
	for i, m := range founding {
		peers, clients, _ := strings.Cut(m.Address, " ")
		c := server.Config{ID: m.ID, Cluster: 1, Dir: filepath.Join(t.TempDir(), "data"), Founding: founding}
		serverenv.EnvOf(&c).GuardsFounding = true // a running cluster, which the third replica cannot delay
		store, err := secrets.Open(all[i], []string{"127.0.0.1"}, debug)
		if err != nil {
			t.Fatal(err)
		}
		p, err := launch(c, storeOptions{engine: memory}, peers, clients, redis[i], access{secrets: store}, false, 100, debug)
		if err != nil {
			t.Fatal(err)
		}
		running = append(running, p)
		defer func() {
			if err := p.kill(); err != nil {
				t.Error(err)
			}
		}()
	}
	testleader.Hold(t, []*server.Server{running[0].replica, running[1].replica})
	_, clients, _ := strings.Cut(founding[1].Address, " ")
	web := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: testca.Pool(ca)}}}
	defer web.CloseIdleConnections()
	for token, want := range map[string]int{"sesame": http.StatusOK, "guess": http.StatusUnauthorized} {
		q, err := http.NewRequest(http.MethodPut, "https://"+clients+"/v1/kv/ship", strings.NewReader("Fram"))
		if err != nil {
			t.Fatal(err)
		}
		q.Header.Set("Authorization", "Bearer "+token)
		r, err := web.Do(q)
		if err != nil {
			t.Fatal(err)
		}
		_ = r.Body.Close()
		if r.StatusCode != want {
			t.Errorf("with the token %s: %s", token, r.Status)
		}
	}
	metrics := httptest.NewRecorder()
	scrape := httptest.NewRequest(http.MethodGet, "/metrics", nil)
	scrape.SetBasicAuth("", "sesame")
	running[2].http.Handler.ServeHTTP(metrics, scrape)
	for _, want := range []string{"seaworthy_secrets_invalid 1",
		fmt.Sprint(`seaworthy_certificate_expiry_timestamp_seconds{certificate="ca"} `, float64(ca.Leaf.NotAfter.Unix()))} {
		if !strings.Contains(metrics.Body.String(), want) {
			t.Errorf("the replica with an expired certificate does not export %s", want)
		}
	}
	for _, address := range redis[:2] { // at least one is a follower, which forwards the write
		c, err := tls.Dial("tcp", address, &tls.Config{RootCAs: testca.Pool(ca)})
		if err != nil {
			t.Fatal(err)
		}
		_, err1 := io.WriteString(c, "SET ship Maud\r\nAUTH sesame\r\nSET ship Gjoa\r\nGET ship\r\nQUIT\r\n")
		got, err2 := io.ReadAll(c)
		if want := "-NOAUTH Authentication required.\r\n+OK\r\n+OK\r\n$4\r\nGjoa\r\n+OK\r\n"; string(got) != want || err1 != nil || err2 != nil {
			t.Errorf("%q, %v, %v", got, err1, err2)
		}
		_ = c.Close()
	}
	wait := func(from int, peer core.ReplicaID, state server.LinkState, refused string) {
		t.Helper()
		for range 2000 {
			s, err := running[from-1].replica.Status(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			for _, k := range s.Links {
				if k.Peer == peer && k.State == state && strings.Contains(k.Refused, refused) {
					return
				}
			}
			time.Sleep(5 * time.Millisecond)
		}
		t.Fatalf("the link from replica %d to %d is never %s %q", from, peer, state, refused)
	}
	wait(1, 3, server.LinkBackoff, "expired")
	install(t, all[2], ca.Issue(x509.Certificate{IPAddresses: []net.IP{net.IPv4(10, 9, 9, 9)}}))
	wait(3, 1, server.LinkBackoff, "its certificate does not name the address that replica 3 has as a member")
	install(t, all[2], testca.New().Issue(valid))
	wait(1, 3, server.LinkBackoff, "unknown authority")
	install(t, all[2], ca.Issue(valid))
	wait(1, 3, server.LinkConnected, "")
	logs.mu.Lock()
	defer logs.mu.Unlock()
	for _, secret := range []string{"sesame", "guess", "Fram", "Maud", "Gjoa"} {
		if bytes.Contains(logs.text.Bytes(), []byte(secret)) {
			t.Errorf("the logs have %q", secret)
		}
	}
	if !bytes.Contains(logs.text.Bytes(), []byte("level=")) {
		t.Error("nothing was logged")
	}
}
