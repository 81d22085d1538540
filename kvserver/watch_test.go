package kvserver

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/testkit"
)

// indexes matches log indexes, which differ from run to run.
var indexes = regexp.MustCompile(`("index":|"next":|"oldest":|id: )\d+`)

// indexOf returns the index of the last entry in the state that answers a scan.
func indexOf(t *testing.T, url string) (index uint64) {
	t.Helper()
	r, err := http.Get(url + "/v1/scan")
	if err != nil {
		t.Fatal(err)
	}
	r.Body.Close()
	if _, err := fmt.Sscan(r.Header.Get("Index"), &index); err != nil {
		t.Fatal(err)
	}
	return index
}

// Every kind of change is delivered once, with the others of its entry, to the watches whose range contains it.
func TestWatch(t *testing.T) {
	t.Parallel()
	urls, _ := start(t, 1, Options{})
	first := indexOf(t, urls[0]) + 1
	for _, request := range []string{
		"PUT /v1/kv/ship/a Fram", "POST /v1/kv/ship/a?append !", "PUT /v1/kv/other <", "POST /v1/kv/n?increment=2", "DELETE /v1/kv/ship/a ",
		"PUT /v1/kv/ship/empty ", "PUT /v1/kv/ship/short?ttl=20ms gone",
		`POST /v1/txn {"write":[{"key":"n","increment":1},{"key":"ship/b","put":"1"},{"key":"ship/b","append":"2"}]}`,
		`POST /v1/txn {"write":[{"key":"ship/b","put":"x"},{"key":"other","increment":1}]}`, // is undone
	} {
		method, rest, _ := strings.Cut(request, " ")
		path, body, _ := strings.Cut(rest, " ")
		testkit.Ask(t, urls[0], method+" "+path, nil, body)
	}
	poll := func(query string) string {
		return indexes.ReplaceAllString(testkit.Ask(t, urls[0], "GET /v1/watch?"+query, nil, ""), "${1}N")
	}
	for !strings.Contains(poll(fmt.Sprint("from=", first)), "expired") {
		time.Sleep(time.Millisecond)
	}
	testkit.Ask(t, urls[0], "DELETE /v1/scan?prefix=ship/", nil, "")
	const (
		fram  = `{"index":N,"key":"ship/a","value":"Fram","version":1},{"index":N,"key":"ship/a","value":"Fram!","version":2}`
		goneA = `{"index":N,"key":"ship/a","version":5,"gone":"deleted"}`
		short = `{"index":N,"key":"ship/short","value":"gone","version":7}`
		shipB = `{"index":N,"key":"ship/b","value":"12","version":8}`
	)
	for _, c := range []struct{ query, want string }{
		{"key=n", `200 {"changes":[{"index":N,"key":"n","value":"2","version":4},{"index":N,"key":"n","value":"3","version":8}],"next":N}`},
		{"key=ship/a", `200 {"changes":[` + fram + "," + goneA + `],"next":N}`},
		{"start=other&end=ship", `200 {"changes":[{"index":N,"key":"other","value":"<","version":3}],"next":N}`},
		{"prefix=none&wait=1ms", `200 {"changes":[],"next":N}`},
		{"key=n&prefix=n", `400 {"code":"bad_request","message":"use only one of key, prefix, or start and end","applied":"no"}`},
		{"wait=1h", `400 {"code":"bad_request","message":"wait must be a duration of at most a minute, such as 10s, and is not allowed for event streams","applied":"no"}`},
	} {
		want(t, c.query, poll(c.query+fmt.Sprint("&from=", first)), c.want)
	}
	want(t, "from nowhere", poll("from=x"), `400 {"code":"bad_request","message":"from must be a log index, such as the Index of a response plus one","applied":"no"}`)
	want(t, "from now on", poll("wait=0s"), `200 {"changes":[],"next":N}`)

	// The expired key may go before or after the transaction.
	got := poll(fmt.Sprintf("prefix=ship/&from=%d", first))
	expired := regexp.MustCompile(`{"index":N,"key":"ship/short","version":[78],"gone":"expired"},`)
	if !expired.MatchString(got) {
		t.Errorf("no key has expired: %s", got)
	}
	want(t, "a prefix", expired.ReplaceAllString(got, ""), `200 {"changes":[`+fram+","+goneA+`,{"index":N,"key":"ship/empty","value":"","version":6},`+short+","+shipB+
		`,{"index":N,"key":"ship/b","version":9,"gone":"deleted"},{"index":N,"key":"ship/empty","version":9,"gone":"deleted"}],"next":N}`)
}

// An event stream has one event per entry, and resumes from Last-Event-ID.
func TestWatchEvents(t *testing.T) {
	t.Parallel()
	urls, _ := start(t, 1, Options{})
	in, end := testkit.Events(t, urls[0], "prefix=s", 0)
	defer end()
	want(t, "the beginning", indexes.ReplaceAllString(testkit.ReadEvent(t, in), "${1}N"), "retry: 200\nid: N\nevent: progress\ndata: []\n\n")
	testkit.Ask(t, urls[0], "PUT /v1/kv/other", nil, "")
	testkit.Ask(t, urls[0], "POST /v1/txn", nil, `{"write":[{"key":"s1","put":"a\nb"},{"key":"s2","put":"x"},{"key":"t","put":"x"}]}`)
	got := testkit.ReadEvent(t, in)
	const event = "id: N\ndata: [{\"index\":N,\"key\":\"s1\",\"value\":\"a\\nb\",\"version\":2},\ndata: {\"index\":N,\"key\":\"s2\",\"value\":\"x\",\"version\":2}]\n\n"
	want(t, "an event", indexes.ReplaceAllString(got, "${1}N"), event)
	var id uint64
	if _, err := fmt.Sscanf(got, "id: %d", &id); err != nil {
		t.Fatal(err)
	}
	testkit.Ask(t, urls[0], "PUT /v1/kv/s3", nil, "")
	again, end := testkit.Events(t, urls[0], "prefix=s&from=1", id)
	defer end()
	want(t, "the beginning of the next one", testkit.ReadEvent(t, again), fmt.Sprintf("retry: 200\nid: %d\nevent: progress\ndata: []\n\n", id))
	want(t, "what it has missed", indexes.ReplaceAllString(testkit.ReadEvent(t, again), "${1}N"), "id: N\ndata: [{\"index\":N,\"key\":\"s3\",\"value\":\"\",\"version\":3}]\n\n")
}

// addressesOf converts URLs to client addresses.
func addressesOf(urls []string) (at []string) {
	for _, url := range urls {
		at = append(at, strings.TrimPrefix(url, "http://"))
	}
	return at
}

// Watchers of a counter see every value once and in order, although leaders are stopped while it is incremented.
func TestWatchWhileLeadersGo(t *testing.T) {
	testsize.Slow(t)
	before := goleak.IgnoreCurrent()
	t.Cleanup(func() { goleak.VerifyNone(t, before) })
	urls, servers := startUnheld(t, 5, Options{})
	dial := func() *client.Client {
		c, err := client.New(client.Config{Addresses: addressesOf(urls)})
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	r, err := dial().Do(t.Context(), &kv.Command{Op: kv.OpGet, Key: []byte("n")})
	if err != nil {
		t.Fatal(err)
	}
	const writers = 3
	total := testsize.Pick(180, 600)
	var all sync.WaitGroup
	for range 8 {
		c := dial()
		all.Go(func() {
			next, version := 1, uint64(0)
			for change, err := range c.Watch(t.Context(), client.WatchOptions{Key: "n", From: r.Index + 1}) {
				if err != nil || string(change.Value) != fmt.Sprint(next) || change.Version <= version {
					t.Errorf("%q at version %d, %v; want %d after version %d", change.Value, change.Version, err, next, version)
					return
				}
				version = change.Version
				next++
				if next > total {
					return
				}
			}
		})
	}
	for w := range writers {
		c := dial()
		all.Go(func() {
			for i := range total / writers {
				if _, err := c.Increment(t.Context(), "n", 1); err != nil {
					t.Error(err)
				}
				if w == 0 && (i == total/12 || i == total/5) {
					for _, s := range servers {
						if st, err := s.Status(t.Context()); err == nil && st.Role == core.RoleLeader {
							if err := s.Close(); err != nil {
								t.Error(err)
							}
						}
					}
				}
			}
		})
	}
	all.Wait()
}

func want(t *testing.T, what, got, want string) {
	t.Helper()
	if got != want {
		t.Errorf("%s: %q, want %q", what, got, want)
	}
}
