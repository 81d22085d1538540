package main

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"io"
	"log/slog"
	"math/big"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/loopback"
	"github.com/seaworthy-raft/seaworthy/internal/testleader"
	"github.com/seaworthy-raft/seaworthy/server"
)

// authority is a CA for tests.
type authority struct {
	t    *testing.T
	dir  string
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

func newAuthority(t *testing.T) *authority {
	a := &authority{t: t, dir: t.TempDir()}
	a.cert, a.key = a.sign(a.file("ca"), &x509.Certificate{IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign}, time.Now().Add(time.Hour))
	return a
}

func (a *authority) file(name string) string { return filepath.Join(a.dir, name) }

// sign writes NAME.crt and NAME.key.
func (a *authority) sign(name string, c *x509.Certificate, until time.Time) (*x509.Certificate, *ecdsa.PrivateKey) {
	a.t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		a.t.Fatal(err)
	}
	c.SerialNumber, c.Subject = big.NewInt(time.Now().UnixNano()), pkix.Name{CommonName: name}
	c.NotBefore, c.NotAfter = time.Now().Add(-time.Hour), until
	parent, signer := a.cert, a.key
	if parent == nil {
		parent, signer = c, key
	}
	der, err := x509.CreateCertificate(rand.Reader, c, parent, &key.PublicKey, signer)
	if err != nil {
		a.t.Fatal(err)
	}
	keyDER, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		a.t.Fatal(err)
	}
	for file, block := range map[string]*pem.Block{name + ".crt": {Type: "CERTIFICATE", Bytes: der}, name + ".key": {Type: "PRIVATE KEY", Bytes: keyDER}} {
		if err := os.WriteFile(file, pem.EncodeToMemory(block), 0o600); err != nil {
			a.t.Fatal(err)
		}
	}
	signed, err := x509.ParseCertificate(der)
	if err != nil {
		a.t.Fatal(err)
	}
	return signed, key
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

func (a *authority) leaf(name string, until time.Time, ip net.IP) *credentials {
	a.t.Helper()
	a.sign(a.file(name), &x509.Certificate{IPAddresses: []net.IP{ip}}, until)
	c, err := loadCredentials(a.file(name)+".crt", a.file(name)+".key", a.file("ca.crt"))
	if err != nil {
		a.t.Fatal(err)
	}
	return c
}

// A cluster works with TLS and a token. A certificate that has expired, names another address or is from another CA is
// refused with that reason, and the replica connects without a restart once it is replaced. No log contains a token or
// a value.
func TestTLS(t *testing.T) {
	t.Parallel()
	a := newAuthority(t)
	hour := time.Now().Add(time.Hour)
	here, elsewhere := net.IPv4(127, 0, 0, 1), net.IPv4(10, 9, 9, 9)
	all := []*credentials{a.leaf("1", hour, here), a.leaf("2", hour, here), a.leaf("3", time.Now().Add(-time.Minute), here)}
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
		p, err := launch(c, memory, peers, clients, redis[i], all[i], "secret", false, 100, debug)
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
	web := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: all[0].ca}}}
	defer web.CloseIdleConnections()
	for token, want := range map[string]int{"secret": http.StatusOK, "guess": http.StatusUnauthorized} {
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
	for _, address := range redis[:2] { // at least one is a follower, which forwards the write
		c, err := tls.Dial("tcp", address, &tls.Config{RootCAs: all[0].ca})
		if err != nil {
			t.Fatal(err)
		}
		_, err1 := io.WriteString(c, "SET ship Maud\r\nAUTH secret\r\nSET ship Gjoa\r\nGET ship\r\nQUIT\r\n")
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
	a.leaf("3", hour, elsewhere)
	wait(3, 1, server.LinkBackoff, "its certificate does not name the address that replica 3 has as a member")
	newAuthority(t).sign(a.file("3"), &x509.Certificate{IPAddresses: []net.IP{here}}, hour)
	wait(1, 3, server.LinkBackoff, "unknown authority")
	a.leaf("3", hour, here)
	wait(1, 3, server.LinkConnected, "")
	logs.mu.Lock()
	defer logs.mu.Unlock()
	for _, secret := range []string{"secret", "guess", "Fram", "Maud", "Gjoa"} {
		if bytes.Contains(logs.text.Bytes(), []byte(secret)) {
			t.Errorf("the logs have %q", secret)
		}
	}
	if !bytes.Contains(logs.text.Bytes(), []byte("level=")) {
		t.Error("nothing was logged")
	}
}
