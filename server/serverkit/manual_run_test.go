package serverkit_test

import (
	"context"
	"crypto/tls"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testca"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
)

func TestManualService(t *testing.T) {
	testsize.Slow(t)
	t.Parallel()
	ca, reported := testca.New(), make(chan uint64, 100)
	var running sync.WaitGroup
	defer running.Wait()
	ctx, stop := context.WithCancel(patience(t))
	defer stop()
	launch := func(p process) (url string) {
		f := newFiles(t, ca)
		p.certFile, p.keyFile, p.caFile, p.token = f.cert, f.key, f.ca, "secret"
		p.config.Machine = &lock{}
		p.config.Sessions = true
		p.notify = func(_ context.Context, version uint64) error {
			reported <- version
			return nil
		}
		running.Go(func() {
			if err := p.run(ctx); err != nil {
				t.Log(err) // replicas that stop together may find no successor
			}
		})
		return "https://" + p.listener.Addr().String()
	}
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: testca.Pool(ca)}}}
	defer client.CloseIdleConnections()
	ask := func(method, url string, status int) string {
		t.Helper()
		q, err := http.NewRequestWithContext(ctx, method, url, nil)
		check(t, err)
		q.Header.Set("Authorization", "Bearer secret")
		r, err := client.Do(q)
		check(t, err)
		defer r.Body.Close()
		body, err := io.ReadAll(r.Body)
		if err != nil || r.StatusCode != status {
			t.Fatalf("%s %s: %s %s (%v)", method, url, r.Status, body, err)
		}
		return string(body)
	}

	var urls []string
	configs, clients := founders(t, 3)
	for i, c := range configs {
		urls = append(urls, launch(process{config: c, listener: clients[i]}))
	}
	// The client's first address is dead.
	gone := httptest.NewServer(nil)
	gone.Close()
	remote := remoteClient{web: client, urls: append([]string{gone.URL}, urls...)}
	if version, err := remote.write(ctx, "/take/ada"); err != nil || string(version) != "1" {
		t.Fatalf("the remote client gets %q, %v", version, err)
	}
	take := "/take/ada?serial=1&session=" + remote.session
	for _, url := range urls {
		if version := ask("POST", url+take, 200); version != "1" {
			t.Errorf("a retry gets %q", version)
		}
	}
	if reused := ask("POST", urls[0]+strings.Replace(take, "ada", "bob", 1), 409); !strings.Contains(reused, `"applied":"no"`) {
		t.Errorf("a reused serial gets %s", reused)
	}
	if state := ask("GET", urls[1]+"/watch?after=1", 200); state != "2 " {
		t.Errorf("after the expiry, the watch gets %q", state)
	}
	select {
	case version := <-reported:
		if version != 1 {
			t.Errorf("the worker reports version %d", version)
		}
	case <-ctx.Done():
		t.Fatal("the worker reports nothing")
	}

	file := filepath.Join(t.TempDir(), "backup")
	check(t, os.WriteFile(file, []byte(ask("GET", urls[2]+"/v1/backup", 200)), 0o600))
	configs, clients = founders(t, 1)
	c := configs[0]
	c.Cluster = 2
	c.Address = c.Founding[0].Address
	c.Founding = nil
	check(t, restore(c, file))
	restored := launch(process{config: c, listener: clients[0]})
	version, _, _ := strings.Cut(ask("GET", restored+"/watch?after=2", 200), " ")
	if n, err := strconv.ParseUint(version, 10, 64); err != nil || n < 1<<34 {
		t.Errorf("after a restore, the version is %s", version)
	}
	if ended := ask("POST", restored+take, 410); !strings.Contains(ended, `"applied":"unknown"`) {
		t.Errorf("after a restore, a retry gets %s", ended)
	}

	remote.urls, remote.current = []string{restored}, 0
	if _, err := remote.write(ctx, "/take/bob"); err == nil {
		t.Error("after a restore, the remote client still writes in its session")
	}
	if _, err := remote.write(ctx, "/take/bob"); err != nil {
		t.Errorf("the remote client opens no new session: %v", err)
	}
}
