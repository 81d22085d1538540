package main

import (
	"bytes"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/server/multiraft"
)

func TestAdministrativeRequestsCanBeRepeated(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	address := listener.Addr().String()
	host, err := multiraft.Start(multiraft.Config{Cluster: 1, Dir: t.TempDir(), Address: address, Listener: listener,
		Configure: func(_ string, c *server.Config) error {
			c.Machine = newShard()
			c.SegmentBytes = 64 << 10
			return nil
		}})
	if err != nil {
		t.Fatal(err)
	}
	defer host.Close()
	if err := host.Create(t.Context(), "g", address); err != nil {
		t.Fatal(err)
	}

	group, err := host.Group("g")
	if err != nil {
		t.Fatal(err)
	}
	for group.Barrier(t.Context()) != nil { // a backup needs a leader
		time.Sleep(10 * time.Millisecond)
	}

	handler := (&router{host: host, address: address}).handler()
	request := func(method, url string, body []byte, want int) []byte {
		t.Helper()
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), method, url, bytes.NewReader(body)))
		if w.Code != want {
			t.Fatalf("%s %s returns %d %s", method, url, w.Code, w.Body)
		}
		return w.Body.Bytes()
	}
	current := func() string { return fmt.Sprint("/groups/g?id=", host.Status(t.Context()).Catalog[0].ID) }

	backup := request("GET", "/groups/g/backup", nil, http.StatusOK)
	first := current()
	request("PUT", first, backup, http.StatusOK)
	second := current()
	request("PUT", first, backup, http.StatusOK)
	request("DELETE", first, nil, http.StatusOK)
	if first == second || current() != second {
		t.Errorf("the name has had %s, %s and %s", first, second, current())
	}

	request("POST", "/drain?id=2", nil, http.StatusConflict)
	request("DELETE", second, nil, http.StatusOK)
	if groups := host.Groups(); len(groups) > 0 {
		t.Errorf("the host still has %v", groups)
	}
}
