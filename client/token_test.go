package client

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// A client with Tokens succeeds whichever of them a replica accepts.
func TestTokens(t *testing.T) {
	t.Parallel()
	for _, accepted := range []string{"old", "new"} {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
			if q.Header.Get("Authorization") != "Bearer "+accepted {
				http.Error(w, `{"code":"unauthorized","applied":"no"}`, http.StatusUnauthorized)
			}
		}))
		defer s.Close()
		c, err := New(Config{Addresses: []string{strings.TrimPrefix(s.URL, "http://")},
			Tokens: func() []string { return []string{"old", "new"} }})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if _, err := c.Call(t.Context(), http.MethodPost, "/v1/snapshot", nil); err != nil {
			t.Errorf("with %s accepted: %v", accepted, err)
		}
	}
}
