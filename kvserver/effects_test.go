package kvserver

import (
	"bytes"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testleader"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/testkit"
	"github.com/seaworthy-raft/seaworthy/server"
)

func header(t *testing.T, url, name string) string {
	t.Helper()
	r, err := http.Get(url)
	if err != nil {
		t.Fatal(err)
	}
	r.Body.Close()
	return r.Header.Get(name)
}

func wantPrefix(t *testing.T, what, got, prefix string) {
	t.Helper()
	if !strings.HasPrefix(got, prefix) {
		t.Errorf("%s: %.200s, want %s", what, got, prefix)
	}
}

func openTxn(t *testing.T, url string) string {
	var id uint64
	_, rest, _ := strings.Cut(testkit.Ask(t, url, "POST /v1/txns", nil, ""), `"txn":`)
	if _, err := fmt.Sscanf(rest, "%d", &id); err != nil {
		t.Fatal(err)
	}
	return fmt.Sprint("/v1/txns/", id)
}

// An input that a route would ignore is refused, and the request has no effect.
func TestInputsAreHonouredOrRefused(t *testing.T) {
	t.Parallel()
	urls, _ := start(t, 1, Options{})
	url := urls[0]
	testkit.Ask(t, url, "PUT /v1/kv/k", nil, "5")
	txn := openTxn(t, url)
	put := string(kv.AppendCommand(nil, &kv.Command{Op: kv.OpPut, Key: []byte("k")}))
	const write = `"write":[{"key":"k","put":"x"}]`
	for _, c := range []struct{ request, header, body, status string }{
		{"PUT /v1/kv/k", "If-Match: ", "x", "400"},
		{"PUT /v1/kv/k", "If-None-Match: ", "x", "400"},
		{"PUT /v1/kv/k", `If-Match: "7", "8"`, "x", "412"},
		{"PUT /v1/kv/k", `If-Match: W/"1"`, "x", "412"},
		{"PUT /v1/kv/k", `If-Match: "7,1"`, "x", "412"},
		{"PUT /v1/kv/k", `If-Match: "1`, "x", "400"},
		{"PUT /v1/kv/k", `If-Match: "1", *`, "x", "400"},
		{"PUT /v1/kv/k", "If-Match: " + strings.Repeat(`"1",`, 17), "x", "400"},
		{"DELETE /v1/kv/k", `If-Match: "abc"`, "", "412"},
		{"GET /v1/kv/k", `If-Match: W/"1"`, "", "412"},
		{"GET /v1/kv/k", `If-None-Match: "a,b",, ` + strings.Repeat(`"7",`, 17) + `"1"`, "", "304"},
		{"HEAD /v1/kv/k", "If-None-Match: *", "", "304"},
		{"PUT /v1/kv/absent", "If-Match: *", "x", "412"},
		{"PUT /v1/kv/k", "Content-Range: bytes 0-0/9", "x", "400"},
		{"PUT /v1/kv/k", "Content-Encoding: gzip", "x", "400"},
		{"PUT /v1/kv/k", "If-Unmodified-Since: Sat, 01 Jan 2000 00:00:00 GMT", "x", "400"},
		{"PUT /v1/kv/k", "Session: ", "x", "400"},
		{"PUT /v1/kv/k", "Timeout-Ms: soon", "x", "400"},
		{"PUT /v1/kv/k", "Seaworthy-Cluster: 0000000000000002", "x", "409"},
		{"PUT /v1/kv/k", "Seaworthy-History: 0000000000000002-0", "x", "409"},
		{"PUT /v1/kv/k", "Seaworthy-History: " + strings.Replace(header(t, url+"/readyz", "Seaworthy-History"), "-0", "-9", 1), "x", "409"},
		{"DELETE /v1/kv/k", "If-Match: ", "", "400"},
		{"GET /v1/kv/k", `If-Match: "7"`, "", "412"},
		{"GET /v1/kv/k", `If-None-Match: W/"1"`, "", "304"},
		{"GET /v1/kv/k?consistency=stale&max_age=", "", "", "400"},
		{"POST /v1/kv/k?append&increment=1", "", "", "400"},
		{"POST /v1/kv/k?increment=1", "", "2", "400"},
		{"DELETE /v1/scan?all", `If-Match: "7"`, "", "400"},
		{"DELETE /v1/scan?all", "", `{"prefix":"other"}`, "400"},
		{"POST /v1/txn", `If-Match: "7"`, "{" + write + "}", "400"},
		{"POST /v1/txn?ttl=1s", "", "{" + write + "}", "400"},
		{"POST /v1/txn", "", `{"if":[{"key":"k","exists":false}],"IF":[],` + write + "}", "400"},
		{"POST /v1/command?if=7", "", put, "400"},
		{"POST /v1/command", "Session: 99", put, "400"},
		{"POST /v1/command", "", string(kv.New(kv.DefaultLimits()).UpgradeCommand(2, 1)), "400"},
		{"POST /v1/txns?ttl=1s", "", "", "400"},
		{"DELETE " + txn + "/kv/k?ttl=1s", "", "", "400"},
		{"PUT " + txn + "/kv/k", "", strings.Repeat("x", kv.ValueBytesMax+1), "413"},
		{"GET " + txn + "/kv/k?keys", "", "", "400"},
		{"GET /v1/scan", "", `{"prefix":"other"}`, "400"},
		{"GET /v1/scan", `If-None-Match: "abc"`, "", "200"},
		{"GET /v1/kv/k", `If-None-Match: "abc"`, "", "200"},
		{"GET /v1/status?_=1", "Timeout-Ms: 1500.0", "", "200"},
		{"POST " + txn, `If-Match: "7"`, "", "400"},
		{"POST /v1/members", "", `{"id":2,"address":"a:1","client":"a:2","learner":true}`, "400"},
		{"POST /v1/members/1?promote&demote", "", "", "400"},
		{"POST /v1/leader?to=", "", "", "400"},
		{"POST /v1/leader", "Session: 1", "", "400"},
		{"POST /riot?key=k&ttl=1s", "", "x", "403"},
		{"DELETE /riot?key=k", `If-Match: "7"`, "", "403"},
		{"PUT /v1/status", "", "", "405"},
	} {
		var headers []string
		if c.header != "" {
			headers = append(headers, c.header)
		}
		wantPrefix(t, c.request+" "+c.header, testkit.Ask(t, url, c.request, headers, c.body), c.status)
	}
	want(t, "the store", testkit.Ask(t, url, "GET /v1/scan", nil, ""), `200 {"items":[{"key":"k","value":"5","version":1}],"more":false}`)

	wantPrefix(t, "a list", testkit.Ask(t, url, "PUT /v1/kv/k", []string{`If-Match: "abc", "8",, "1"`}, "x"), "200")
	wantPrefix(t, "any version", testkit.Ask(t, url, "DELETE /v1/kv/k", []string{"If-Match: *"}, ""), "200")
	testkit.Ask(t, url, "PUT "+txn+"/kv/k?ttl=1h", nil, "x")
	wantPrefix(t, "a malformed commit", testkit.Ask(t, url, "POST "+txn, []string{"Serial: 1"}, ""), "400")
	wantPrefix(t, "the commit", testkit.Ask(t, url, "POST "+txn, nil, "{}"), "200")
	if header(t, url+"/v1/kv/k", "Ttl-Ms") == "" {
		t.Error("the key of the transaction has no time to live")
	}
}

// A client that has lost the answer to a commit can build the same transaction again under the same serial.
func TestRebuiltTransactionIsARetry(t *testing.T) {
	t.Parallel()
	urls, _ := start(t, 1, Options{})
	var session int
	scan(testkit.Ask(t, urls[0], "POST /v1/sessions", nil, ""), `200 {"session":%d`, &session)
	headers := []string{fmt.Sprint("Session: ", session), "Serial: 1"}
	for _, c := range [][2]string{{"x", `200 {"version":1,`}, {"x", `200 {"version":1,`}, {"y", `409 {"code":"serial_reused"`}} {
		txn := openTxn(t, urls[0])
		testkit.Ask(t, urls[0], "GET "+txn+"/kv/absent", nil, "")
		testkit.Ask(t, urls[0], "PUT "+txn+"/kv/k", headers, c[0])
		wantPrefix(t, "commit of "+c[0], testkit.Ask(t, urls[0], "POST "+txn, headers, ""), c[1])
	}
}

// The leader's removal succeeds, and says so, whichever replica and protocol is asked.
func TestRemovalOfTheLeaderIsAcknowledged(t *testing.T) {
	t.Parallel()
	for _, through := range []string{"leader", "follower", "Redis"} {
		urls, servers := start(t, 3, Options{})
		addresses, _ := serveRedis(t, servers)
		var leader int
		testkit.Ask(t, urls[0], "PUT /v1/kv/k", nil, "")
		if !scan(testkit.Ask(t, urls[0], "GET /v1/leader", nil, ""), `200 {"id":%d`, &leader) {
			t.Fatal("no leader")
		}
		switch path := fmt.Sprint("DELETE /v1/members/", leader); through {
		case "leader":
			wantPrefix(t, through, testkit.Ask(t, urls[leader-1], path, nil, ""), `200 {"members"`)
		case "follower":
			wantPrefix(t, through, testkit.Ask(t, urls[leader%3], path, nil, ""), `200 {"members"`)
		default:
			wantPrefix(t, through, testkit.DialRedis(t, addresses[leader-1]).Do(fmt.Sprint("RAFT REMOVE ", leader)), "*2 $7 members *2")
		}
	}
}

func scan(text, format string, into *int) bool {
	_, err := fmt.Sscanf(text, format, into)
	return err == nil
}

// A follower's writes do not go to whatever answers at the leader's client address.
func TestWritesAreNotForwardedOverHTTP(t *testing.T) {
	t.Parallel()
	var strays atomic.Int32
	impostor := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { strays.Add(1) }))
	defer impostor.Close()
	var members []core.Member
	var peers []net.Listener
	for id := core.ReplicaID(1); id <= 2; id++ {
		peers = append(peers, listen(t))
		members = append(members, core.Member{ID: id, Address: peers[id-1].Addr().String() + " " + impostor.Listener.Addr().String()})
	}
	var urls []string
	var servers []*server.Server
	for i, m := range members {
		url, s := serve(t, server.Config{ID: m.ID, Cluster: 1, Dir: t.TempDir(), Founding: members, Listener: peers[i]})
		urls, servers = append(urls, url), append(servers, s)
	}
	testleader.Hold(t, servers)
	for i, url := range urls {
		want(t, "increment", testkit.Ask(t, url, "POST /v1/kv/n?increment=1", []string{"Idempotency-Key: 7"}, ""),
			fmt.Sprintf(`200 {"version":%d,"number":%[1]d}`, i+1))
	}
	if strays.Load() > 0 {
		t.Error("a request went to the client address")
	}
}

func listen(t *testing.T) net.Listener {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// serve starts a replica of the store with its HTTP interface.
func serve(t *testing.T, c server.Config) (string, *server.Server) {
	m := kv.New(kv.DefaultLimits())
	o := Options{Changes: NewChanges(m)}
	c.Machine = m
	s, err := server.Start(c)
	if err != nil {
		t.Fatal(err)
	}
	web := httptest.NewServer(New(s, o))
	t.Cleanup(func() {
		web.Close()
		_ = s.Close()
	})
	return web.URL, s
}

// While the cluster version cannot rise, absent keys are still checked, and a reused serial does no harm.
func TestChecksBeforeTheUpgrade(t *testing.T) {
	testsize.Slow(t)
	t.Parallel()
	var members []core.Member
	var peers []net.Listener
	for id := core.ReplicaID(1); id <= 2; id++ {
		peers = append(peers, listen(t))
		members = append(members, core.Member{ID: id, Address: peers[id-1].Addr().String()})
	}
	var servers []*server.Server
	for i, m := range members {
		_, s := serve(t, server.Config{ID: m.ID, Cluster: 1, Dir: t.TempDir(), Founding: members, Listener: peers[i], ClusterVersionMax: 1})
		servers = append(servers, s)
	}
	testleader.Hold(t, servers)
	addresses, _ := serveRedis(t, servers)
	c, other := testkit.DialRedis(t, addresses[0]), testkit.DialRedis(t, addresses[1])
	for meanwhile, outcome := range map[string]string{"PING": "*1 +OK", "SET voucher 1": "*-1"} {
		c.Do("WATCH voucher")
		other.Do(meanwhile)
		other.Do("DEL voucher")
		c.Do("MULTI")
		c.Do("SET spent 1")
		want(t, "EXEC after "+meanwhile, c.Do("EXEC"), outcome)
	}
	once := "ONCE " + c.Do("SESSION NEW")[1:] + " 1 "
	want(t, "first use", c.Do(once+"SET ship Fram"), "+OK")
	wantPrefix(t, "second use", other.Do(once+"INCR n"), "-ERR the session has used this serial")
	if v := servers[0].Version(); v.Cluster != 1 {
		t.Errorf("the cluster version is %d", v.Cluster)
	}
}

// With HTTP/1.0, only the announced length tells a complete backup from one whose replica has failed.
func TestBackupAnnouncesItsLength(t *testing.T) {
	t.Parallel()
	url, _ := serve(t, server.Config{ID: 1, Cluster: 1, Dir: t.TempDir(), Founding: []core.Member{{ID: 1}}, Listener: listen(t)})
	testkit.Ask(t, url, "PUT /v1/kv/k", nil, strings.Repeat("v", 100_000))

	r, err := http.Get(url + "/v1/backup")
	if err != nil {
		t.Fatal(err)
	}
	defer r.Body.Close()
	if info, err := server.CheckBackup(r.Body); err != nil || r.ContentLength <= int64(info.Bytes) {
		t.Errorf("the length is %d for %+v: %v", r.ContentLength, info, err)
	}
}

func TestWatchPositionsOfOtherHistories(t *testing.T) {
	t.Parallel()
	only := core.Member{ID: 1}
	old, s := serve(t, server.Config{ID: 1, Cluster: 1, Dir: t.TempDir(), Founding: []core.Member{only}, Listener: listen(t)})
	testkit.Ask(t, old, "PUT /v1/kv/k", nil, "")
	var backup bytes.Buffer
	if _, err := s.Backup(t.Context(), &backup); err != nil {
		t.Fatal(err)
	}
	restore := func() string {
		dir := t.TempDir()
		if _, err := server.Restore(dir, 2, only, bytes.NewReader(backup.Bytes())); err != nil {
			t.Fatal(err)
		}
		url, _ := serve(t, server.Config{ID: 1, Cluster: 2, Dir: dir, Listener: listen(t)})
		indexOf(t, url)
		time.Sleep(2 * time.Millisecond) // indexes follow the clock
		return url
	}
	first, second := restore(), restore()
	for _, pair := range [][2]string{{old, first}, {first, old}, {first, second}, {second, first}} {
		from, at := pair[0], pair[1]
		request := fmt.Sprint("GET /v1/watch?wait=0s&from=", indexOf(t, from)+1)
		wantPrefix(t, "the same history", testkit.Ask(t, from, request, nil, ""), "200")
		wantPrefix(t, "another history", testkit.Ask(t, at, request, nil, ""), `410 {"code":"compacted"`)
	}
}
