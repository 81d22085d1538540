package kvserver

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/testkit"
)

// An interactive transaction commits atomically on any replica, and fails if a key that it has read has changed.
func TestOpenTransactions(t *testing.T) {
	t.Parallel()
	urls, _ := start(t, 3, Options{})
	for i, url := range urls {
		if got := testkit.Ask(t, url, "PUT /v1/kv/a", nil, "5"); !strings.HasPrefix(got, "200") {
			t.Fatal(got)
		}
		open := func() (txn uint64) {
			got := testkit.Ask(t, url, "POST /v1/txns", nil, "")
			if _, err := fmt.Sscanf(got, `200 {"idle_seconds":60,"txn":%d}`, &txn); err != nil {
				t.Fatal(got)
			}
			return txn
		}
		one, two := open(), open()
		for _, c := range []struct {
			txn                 uint64
			request, body, want string
		}{
			{one, "GET /v1/txns/%d/kv/a", "", "200 5"},
			{one, "GET /v1/txns/%d/kv/none//", "", `404 {"code":"not_found","message":"there is no such key"`},
			{one, "PUT /v1/txns/%d/kv/a", "4", "200"},
			{one, "GET /v1/txns/%d/kv/a", "", "200 4"},
			{one, "PUT /v1/txns/%d/kv/b", "1", "200"},
			{one, "DELETE /v1/txns/%d/kv/b", "", "200"},
			{one, "GET /v1/txns/%d/kv/b", "", "404"},
			{two, "GET /v1/txns/%d/kv/a", "", "200 5"}, // isolated from the other transaction
			{two, "PUT /v1/txns/%d/kv/a", "9", "200"},
			{one, "POST /v1/txns/%d", "", `200 {"version":`},
			{two, "POST /v1/txns/%d", "", `412 {"code":"conflict"`},
			{two, "POST /v1/txns/%d", "", `404 {"code":"no_txn"`},
			{open(), "DELETE /v1/txns/%d", "", "200"},
			{one, "GET /v1/txns/%d/kv/a", "", "404"},
		} {
			if got := testkit.Ask(t, url, fmt.Sprintf(c.request, c.txn), nil, c.body); !strings.HasPrefix(got, c.want) {
				t.Errorf("replica %d: %s: %s, want %s", i+1, c.request, got, c.want)
			}
		}
		if got := testkit.Ask(t, url, "GET /v1/kv/a", nil, ""); got != "200 4" {
			t.Error(got)
		}
	}
}

// While leaders change, no transaction misses an existing key, and none overwrites a value that it has not read.
func TestOpenTransactionsWhileLeadersChange(t *testing.T) {
	t.Parallel()
	urls, _ := start(t, 3, Options{})
	for i := range urls {
		if got := testkit.Ask(t, urls[0], fmt.Sprintf("PUT /v1/kv/%d", i), nil, "1000"); !strings.HasPrefix(got, "200") {
			t.Fatal(got)
		}
	}
	stop := make(chan struct{})
	var transfers sync.WaitGroup
	transfers.Go(func() {
		for {
			select {
			case <-stop:
				return
			case <-time.After(20 * time.Millisecond):
				testkit.Ask(t, urls[0], "POST /v1/leader", nil, "")
			}
		}
	})
	var all sync.WaitGroup
	for i, url := range urls {
		all.Go(func() {
			done := 0
			for range testsize.Pick(40, 200) {
				var txn uint64
				if _, err := fmt.Sscanf(testkit.Ask(t, url, "POST /v1/txns", nil, ""), `200 {"idle_seconds":60,"txn":%d}`, &txn); err != nil {
					t.Error(err)
					return
				}
				path, n := fmt.Sprintf("/v1/txns/%d/kv/%d", txn, i), 0
				got := testkit.Ask(t, url, "GET "+path, nil, "")
				if strings.HasPrefix(got, "5") {
					continue // there was no leader for too long
				}
				if _, err := fmt.Sscanf(got, "200 %d", &n); err != nil {
					t.Errorf("read %s", got)
					return
				}
				testkit.Ask(t, url, "PUT "+path, nil, fmt.Sprint(n+1))
				switch got := testkit.Ask(t, url, fmt.Sprintf("POST /v1/txns/%d", txn), nil, ""); {
				case strings.HasPrefix(got, "200"):
					done++
				case strings.HasPrefix(got, "504"): // it may have taken effect
					if got = testkit.Ask(t, url, fmt.Sprintf("GET /v1/kv/%d", i), nil, ""); got == fmt.Sprint("200 ", n+1) {
						done++
					}
				}
			}
			if got, want := testkit.Ask(t, url, fmt.Sprintf("GET /v1/kv/%d", i), nil, ""), fmt.Sprint("200 ", 1000+done); got != want {
				t.Errorf("counter %d: %s, want %s", i, got, want)
			}
		})
	}
	all.Wait()
	close(stop)
	transfers.Wait()
}
