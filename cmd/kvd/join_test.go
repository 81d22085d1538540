package main

import (
	"context"
	"crypto/x509"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/servicekit/secrets"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testca"
)

// started is a run of the command start.
type started struct {
	log    logBuffer
	exited chan struct{}
	code   int // once it has exited
}

// startWith runs start on a directory until the test ends.
func startWith(t *testing.T, dir string, flags ...string) *started {
	s := &started{exited: make(chan struct{})}
	ctx, stop := context.WithCancel(t.Context())
	go func() {
		s.code = run(ctx, append([]string{"start", "--dir", dir}, flags...), &s.log, &s.log)
		close(s.exited)
	}()
	t.Cleanup(func() {
		stop()
		<-s.exited
	})
	return s
}

// joins waits until the replica has joined or has exited, and reports which.
func (s *started) joins(t *testing.T) (joined bool) {
	t.Helper()
	eventually(t, "the end of the join", func() bool {
		select {
		case <-s.exited:
			return true
		default:
			joined = strings.Contains(s.log.String(), "has joined the cluster")
			return joined
		}
	})
	return joined
}

func secretFlags(f secrets.Files) []string {
	return []string{"--tls-cert", f.Cert, "--tls-key", f.Key, "--tls-ca", f.CA, "--token-file", f.Token}
}

// A replica does not become a member with a certificate that no peer can accept. It still does with one that may work.
func TestJoinChecksTheCertificate(t *testing.T) {
	t.Parallel()
	ca := testca.New()
	for name, c := range map[string]struct {
		pair       *testca.Pair
		clientHost string
		joins      bool
		says       string
	}{
		"valid":           {pair: ca.Issue(x509.Certificate{}), joins: true},
		"another host":    {pair: ca.Issue(x509.Certificate{IPAddresses: []net.IP{net.IPv4(127, 0, 0, 5)}}), says: "does not name this replica's host"},
		"expired":         {pair: ca.Issue(x509.Certificate{NotAfter: time.Now().Add(-time.Minute)}), says: "it expired at"},
		"only for client": {pair: ca.Issue(x509.Certificate{ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}}), says: "serverAuth"},
		"valid soon":      {pair: ca.Issue(x509.Certificate{NotBefore: time.Now().Add(time.Hour)}), joins: true, says: "not valid before"},
		"another CA":      {pair: testca.New().Issue(x509.Certificate{}), joins: true, says: "no CA in that file"},
		"only the peer host": {pair: ca.Issue(x509.Certificate{}), clientHost: "localhost", joins: true,
			says: "does not name this replica's host localhost"},
	} {
		t.Run(name, func(t *testing.T) {
			first, second := addresses(t), addresses(t)
			_, at, _ := strings.Cut(first, ",")
			if c.clientHost != "" {
				second = strings.Replace(second, ",127.0.0.1", ","+c.clientHost, 1)
			}
			founder := secretFiles(t, ca, ca.Issue(x509.Certificate{}))
			startWith(t, t.TempDir(), append(secretFlags(founder), "--id=1", "--member=1="+first)...)

			dir, files := t.TempDir(), secretFiles(t, ca, c.pair)
			flags := append(secretFlags(files), "--id=2", "--member=2="+second, "--join="+at)
			joiner := startWith(t, dir, flags...)
			if joiner.joins(t) != c.joins || !strings.Contains(joiner.log.String(), c.says) {
				t.Fatalf("want joined %t, and %q:\n%s", c.joins, c.says, joiner.log.String())
			}
			if c.joins {
				return
			}

			// The refusal has cost neither the ID nor the directory.
			install(t, files, ca.Issue(x509.Certificate{}))
			if again := startWith(t, dir, flags...); joiner.code != exitFailed || !again.joins(t) {
				t.Errorf("after exit code %d, with a valid certificate:\n%s", joiner.code, again.log.String())
			}
		})
	}
}

func TestJoinWithAnotherClusterName(t *testing.T) {
	t.Parallel()
	first := addresses(t)
	_, at, _ := strings.Cut(first, ",")
	startWith(t, t.TempDir(), "--id=1", "--cluster=kvd-2", "--member=1="+first)
	eventually(t, "the cluster's history", func() bool {
		r, err := http.Get("http://" + at + "/readyz")
		return err == nil && r.Body.Close() == nil && r.Header.Get("Seaworthy-History") != ""
	})

	joiner := startWith(t, t.TempDir(), "--id=2", "--member=2="+addresses(t), "--join="+at)
	joined := joiner.joins(t)
	log := joiner.log.String()
	if joined || !strings.Contains(log, "not the one that --cluster names") || strings.Contains(log, "has the same name") {
		t.Error(log)
	}
}
