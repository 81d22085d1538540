package kvserver

import (
	"bufio"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/kvserver/internal/testkit"
)

// Both protocols accept every listed token, and no other.
func TestSeveralTokens(t *testing.T) {
	t.Parallel()
	var tokens atomic.Pointer[[]string]
	o := Options{Tokens: func() []string { return *tokens.Load() }}
	urls, servers := start(t, 1, o)
	for _, valid := range [][]string{{"old"}, {"old", "new"}, {"new"}, {}} {
		tokens.Store(&valid)
		api := o.service(servers[0])
		for _, token := range []string{"old", "new", "", "ol"} {
			want := slices.Contains(valid, token)
			got := testkit.Ask(t, urls[0], "GET /v1/status", []string{"Authorization: Bearer " + token}, "")
			if strings.HasPrefix(got, "200") != want || api.Accepts([]byte(token)) != want {
				t.Errorf("the token %q, with %q valid: %.40s", token, valid, got)
			}
		}
	}
}

// Without a token, a page of another site can neither read nor write, even if its name resolves to loopback.
func TestForeignPages(t *testing.T) {
	t.Parallel()
	open, _ := start(t, 1, Options{Hosts: []string{"proxy.test"}})
	guarded, _ := start(t, 1, Options{Token: func() string { return "secret" }})
	for _, c := range []struct {
		url, request, host, origin string
		want                       int
	}{
		{open[0], "PUT /v1/kv/ship", "localhost:1", "", http.StatusOK},
		{open[0], "PUT /v1/kv/ship", "proxy.test", "", http.StatusOK},
		{open[0], "PUT /v1/kv/ship", "other.test", "http://other.test", http.StatusForbidden},
		{open[0], "GET /v1/kv/ship", "other.test", "", http.StatusForbidden},
		{open[0], "GET /metrics", "other.test", "", http.StatusForbidden},
		{open[0], "GET /v1/backup", "", "http://other.test", http.StatusForbidden},
		{guarded[0], "PUT /v1/kv/ship", "other.test", "", http.StatusOK},
		{guarded[0], "PUT /v1/kv/ship", "", "http://other.test", http.StatusForbidden},
	} {
		method, path, _ := strings.Cut(c.request, " ")
		q, err := http.NewRequest(method, c.url+path, nil)
		if err != nil {
			t.Fatal(err)
		}
		q.Host, q.Close = c.host, true
		q.Header.Set("Authorization", "Bearer secret")
		q.Header.Set("Origin", c.origin)
		r, err := http.DefaultClient.Do(q)
		if err != nil {
			t.Fatal(err)
		}
		_ = r.Body.Close()
		if r.StatusCode != c.want || r.Header.Get("X-Content-Type-Options") != "nosniff" {
			t.Errorf("%+v: %s, with headers %v", c, r.Status, r.Header)
		}
	}
}

// The status page reports an invalid file, and a CA that expires before the certificate that it has signed.
func TestStatusPageShowsSecrets(t *testing.T) {
	t.Parallel()
	urls, _ := start(t, 1, Options{Secrets: func() SecretsStatus {
		return SecretsStatus{CertificateExpiry: time.Date(2200, 1, 1, 0, 0, 0, 0, time.UTC),
			CAExpiry: time.Date(2001, 2, 3, 4, 5, 0, 0, time.UTC), Problem: errors.New("damaged")}
	}})
	page := testkit.Ask(t, urls[0], "GET /", nil, "")
	for _, want := range []string{"invalid TLS or token file", "valid only until 2001-02-03 04:05 UTC"} {
		if !strings.Contains(page, want) {
			t.Errorf("the page has no %q:\n%s", want, page)
		}
	}
}

// A stream of events ends when its token is withdrawn, and one with another token goes on.
func TestWithdrawnTokenEndsItsWatch(t *testing.T) {
	t.Parallel()
	var tokens atomic.Pointer[[]string]
	tokens.Store(&[]string{"old", "new"})
	urls, _ := start(t, 1, Options{Tokens: func() []string { return *tokens.Load() }})
	watch := func(token string) *bufio.Scanner {
		q, err := http.NewRequestWithContext(t.Context(), http.MethodGet, urls[0]+"/v1/watch?key=ship", nil)
		if err != nil {
			t.Fatal(err)
		}
		q.Close = true
		q.Header.Set("Authorization", "Bearer "+token)
		q.Header.Set("Accept", "text/event-stream")
		r, err := http.DefaultClient.Do(q)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = r.Body.Close() })
		return bufio.NewScanner(r.Body)
	}
	delivers := func(lines *bufio.Scanner, value string) bool {
		for lines.Scan() {
			if strings.Contains(lines.Text(), value) {
				return true
			}
		}
		return false
	}
	put := func(value string) {
		wantPrefix(t, "the write", testkit.Ask(t, urls[0], "PUT /v1/kv/ship", []string{"Authorization: Bearer new"}, value), "200")
	}

	withdrawn, kept := watch("old"), watch("new")
	put("Fram")
	if !delivers(withdrawn, "Fram") {
		t.Fatal("the watch has ended while its token was valid")
	}
	tokens.Store(&[]string{"new"})
	put("Maud")
	if delivers(withdrawn, "Maud") {
		t.Error("the withdrawn token has received a later change")
	}
	if !delivers(kept, "Maud") {
		t.Error("the watch with the new token has ended")
	}
}
