package bearer

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
)

func TestTransport(t *testing.T) {
	const notAdmin = `{"code":"forbidden","applied":"no"}`
	var attempts atomic.Int32
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
		attempts.Add(1)
		switch q.Header.Get("Authorization") {
		case "Bearer right":
			_, _ = io.Copy(w, q.Body)
		case "Bearer client":
			w.WriteHeader(http.StatusForbidden)
			_, _ = io.WriteString(w, notAdmin)
		case "Bearer denied":
			w.WriteHeader(http.StatusForbidden)
			_, _ = io.WriteString(w, "by a proxy")
		default:
			w.WriteHeader(http.StatusUnauthorized)
		}
	}))
	defer s.Close()
	fixed := func(tokens ...string) func() []string { return func() []string { return tokens } }
	for _, c := range []struct {
		name      string
		tokens    func() []string
		authorize bool
		want      string
	}{
		{"first", fixed("right", "wrong"), true, "200 Fram after 1"},
		{"second", fixed("wrong", "right"), true, "200 Fram after 2"},
		{"as read from a file", fixed("\ufeffright\r\n"), true, "200 Fram after 1"},
		{"two lines", fixed("right\nwrong"), true, "401  after 1"},
		{"after one that cannot be sent", fixed("\x00", "\n", "right"), true, "200 Fram after 2"},
		{"neither", fixed("wrong", "worse"), true, "401  after 2"},
		{"admin token second", fixed("client", "right"), true, "200 Fram after 2"},
		{"no admin token", fixed("client", "wrong"), true, "403 " + notAdmin + " after 2"},
		{"no admin token, and the known one last", fixed("wrong", "client"), true, "403 " + notAdmin + " after 2"},
		{"forbidden for another reason", fixed("denied", "right"), true, "403 by a proxy after 1"},
		{"no tokens", nil, true, "401  after 1"},
		{"header removed by a redirect", fixed("right"), false, "401  after 1"},
		{"replaced in flight", func() []string { return []string{"wrong", "right"}[attempts.Load():][:1] }, true, "200 Fram after 2"},
		{"always another", func() []string { return []string{fmt.Sprint(attempts.Load())} }, true, "401  after 16"},
	} {
		attempts.Store(0)
		transport := &Transport{Transport: &http.Transport{}, Tokens: c.tokens}
		q, err := http.NewRequest(http.MethodPut, s.URL, strings.NewReader("Fram"))
		if err != nil {
			t.Fatal(err)
		}
		if c.authorize {
			transport.Authorize(q)
		}
		r, err := transport.RoundTrip(q)
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(r.Body)
		if got := fmt.Sprintf("%d %s after %d", r.StatusCode, body, attempts.Load()); got != c.want || err != nil {
			t.Errorf("%s: %q, %v; want %q", c.name, got, err, c.want)
		}
		_ = r.Body.Close()
		transport.CloseIdleConnections()
	}
}
