package kvserver

import (
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/testkit"
)

// A key expires in an idle cluster, and not early. The Go client takes durations.
func TestKeyExpiresInAnIdleCluster(t *testing.T) {
	t.Parallel()
	urls, _ := start(t, 3, Options{})
	var at []string
	for _, url := range urls {
		at = append(at, strings.TrimPrefix(url, "http://"))
	}
	c, err := client.New(client.Config{Addresses: at})
	if err != nil {
		t.Fatal(err)
	}
	const ttl = 300 * time.Millisecond
	begun := time.Now()
	if _, err := c.PutFor(t.Context(), "watch", []byte("Amundsen"), ttl); err != nil {
		t.Fatal(err)
	}
	r, err := c.Do(t.Context(), &kv.Command{Op: kv.OpGet, Key: []byte("watch")})
	if err != nil || (r.Status == kv.StatusOK && (r.Deadline == 0 || r.Lives > ttl)) {
		t.Errorf("%+v, %v", r, err)
	}
	for _, url := range urls { // a stale read also misses the key at a follower that has not applied the write yet
		testkit.Ask(t, url, "GET /v1/kv/watch", nil, "")
	}
	for _, url := range urls {
		for strings.HasPrefix(testkit.Ask(t, url, "GET /v1/kv/watch?consistency=stale", nil, ""), "200") {
			time.Sleep(5 * time.Millisecond)
		}
		if lived := time.Since(begun); lived < ttl {
			t.Errorf("it has lived for %v", lived)
		}
	}
	if _, err := c.PutFor(t.Context(), "watch", nil, 0); err == nil {
		t.Error("a time to live of nothing")
	}
	if _, err := c.DoFor(t.Context(), &kv.Command{Op: kv.OpDelete}, ttl); err == nil {
		t.Error("a deletion with a time to live")
	}
	if _, err := c.PutFor(t.Context(), "watch", nil, time.Hour); err != nil {
		t.Error(err)
	}
	if err := c.Expire(t.Context(), "watch", 0); err != nil {
		t.Error(err)
	}
	if r, err := c.Do(t.Context(), &kv.Command{Op: kv.OpGet, Key: []byte("watch")}); err != nil || r.Deadline != 0 {
		t.Errorf("it never expires, and has the deadline %d, %v", r.Deadline, err)
	}
}

func TestTimesToLive(t *testing.T) {
	t.Parallel()
	urls, _ := start(t, 1, Options{})
	const wrong = `400 {"code":"bad_request","message":"ttl must be a duration, such as 30s or 1h30m, of at most 292 years","applied":"no"}`
	for _, c := range []struct{ request, header, want string }{
		{"PUT /v1/kv/watch?ttl=1h", "", `200 {"version":1}`},
		{"PUT /v1/kv/watch?ttl=1h", `If-Match: "1"`, `200 {"version":2}`},
		{"PUT /v1/kv/watch?ttl=", "", wrong},
		{"PUT /v1/kv/watch?ttl=30", "", wrong},
		{"PUT /v1/kv/watch?ttl=never", "", wrong},
		{"PUT /v1/kv/watch?ttl=9999999h", "", wrong},
		{"PUT /v1/kv/watch?ttl=0s", "", `400 {"code":"bad_request","message":"ttl must be positive","applied":"no"}`},
		{"PUT /v1/kv/watch?ttl=-1s", "", `400 {"code":"bad_request","message":"ttl must be positive","applied":"no"}`},
		{"POST /v1/kv/watch?ttl=1h&append", "", `400 {"code":"bad_request","message":"use only one of ?append, ?increment=N and ?ttl=TIME","applied":"no"}`},
		{"POST /v1/kv/none?ttl=1h", "", `404 {"code":"not_found","message":"there is no such key","applied":"no"}`},
	} {
		var headers []string
		if c.header != "" {
			headers = []string{c.header}
		}
		if got := testkit.Ask(t, urls[0], c.request, headers, ""); got != c.want {
			t.Errorf("%s\ngot  %s\nwant %s", c.request, got, c.want)
		}
	}
	left := func() time.Duration {
		r, err := http.Get(urls[0] + "/v1/kv/watch")
		if err != nil {
			t.Fatal(err)
		}
		r.Body.Close()
		ms, err := strconv.Atoi(r.Header.Get("Ttl-Ms"))
		if err != nil {
			return -1
		}
		return time.Duration(ms) * time.Millisecond
	}
	if got := left(); got <= 0 || got > time.Hour {
		t.Errorf("%v are left of an hour", got)
	}
	for first := left(); left() == first; { // the TTL also shrinks in an idle cluster
		time.Sleep(time.Millisecond)
	}
	testkit.Ask(t, urls[0], "POST /v1/kv/watch?ttl=2h", nil, "")
	if got := left(); got <= time.Hour || got > 2*time.Hour {
		t.Errorf("%v are left of two hours", got)
	}
	testkit.Ask(t, urls[0], "POST /v1/kv/watch?ttl=never", nil, "")
	if got := left(); got != -1 {
		t.Errorf("a key that never expires has %v left", got)
	}
	for _, c := range []struct{ body, want string }{
		{`{"write":[{"key":"watch","ttl":"never"},{"key":"other","put":"x","ttl":"3h"}]}`, `200 {"version":5,"items":[]}`},
		{`{"write":[{"key":"watch","ttl":"3h"}]}`, `200 {"version":6,"items":[]}`},
		{`{"write":[{"key":"watch","append":"x","ttl":"3h"}]}`, `400 {"code":"bad_request","message":"a ttl is that of a put, or of a key that stays as it is","applied":"no"}`},
		{`{"write":[{"key":"watch","put":"x","ttl":"0s"}]}`, `400 {"code":"bad_request","message":"ttl must be positive","applied":"no"}`},
	} {
		if got := testkit.Ask(t, urls[0], "POST /v1/txn", nil, c.body); got != c.want {
			t.Errorf("%s\ngot  %s\nwant %s", c.body, got, c.want)
		}
	}
	if got := left(); got <= 2*time.Hour || got > 3*time.Hour {
		t.Errorf("%v are left of three hours", got)
	}
}
