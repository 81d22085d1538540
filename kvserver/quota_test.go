package kvserver

import (
	"errors"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testleader"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/testkit"
	"github.com/seaworthy-raft/seaworthy/server"
)

const overQuota = `507 {"code":"quota_exceeded"`

func TestQuota(t *testing.T) {
	t.Parallel()
	urls, servers := start(t, 3, Options{QuotaBytes: 1000})
	value := strings.Repeat("x", 600)
	for i, url := range urls {
		for servers[i].Version().Cluster < servers[i].Version().Supported {
			time.Sleep(time.Millisecond)
		}
		wantPrefix(t, "within", testkit.Ask(t, url, "PUT /v1/kv/a", nil, value), "200")
		wantPrefix(t, "beyond", testkit.Ask(t, url, "PUT /v1/kv/b", nil, value), overQuota)
		wantPrefix(t, "refused", testkit.Ask(t, url, "GET /v1/kv/b", nil, ""), "404")
		for request, part := range map[string]string{
			"GET /v1/status": `"keys":1,"store_bytes":729,"quota_bytes":1000`, "GET /metrics": "\nseaworthy_keys 1\n"} {
			for !strings.Contains(testkit.Ask(t, url, request, nil, ""), part) { // a busy replica gives older figures
				time.Sleep(5 * time.Millisecond)
			}
		}
		wantPrefix(t, "delete", testkit.Ask(t, url, "DELETE /v1/kv/a", nil, ""), "200")
	}

	c, err := client.New(client.Config{Addresses: []string{strings.TrimPrefix(urls[0], "http://")}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	large := make([]byte, 1000)
	r, err := c.Do(t.Context(), &kv.Command{Op: kv.OpPut, Value: large, Quota: 1 << 30})
	if err != nil || r.Status != kv.StatusFull {
		t.Errorf("a command with a larger quota of its own: %v, %v", r.Status, err)
	}
	var refused *client.Error
	if _, err := c.Call(t.Context(), "PUT", "/v1/kv/a", large); !errors.As(err, &refused) || refused.Applied != "no" {
		t.Errorf("Call: %v", err)
	}
}

func TestMemoryLimit(t *testing.T) {
	t.Parallel()
	urls, _ := start(t, 1, Options{MemoryBytes: 1000})
	await := func(status string) {
		for !strings.HasPrefix(testkit.Ask(t, urls[0], "PUT /v1/kv/b", nil, ""), status) {
			testkit.Ask(t, urls[0], "DELETE /v1/kv/b", nil, "")
			time.Sleep(5 * time.Millisecond)
		}
	}
	wantPrefix(t, "put", testkit.Ask(t, urls[0], "PUT /v1/kv/a", nil, strings.Repeat("x", 1000)), "200")
	await(overQuota)
	wantPrefix(t, "delete", testkit.Ask(t, urls[0], "DELETE /v1/kv/a", nil, ""), "200")
	await("200")
}

// While the cluster version cannot rise, the quota is estimated, and absolute times become relative.
func TestQuotaAndAbsoluteTimesBeforeTheUpgrade(t *testing.T) {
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
	r, l := NewRedis(servers[0], Options{QuotaBytes: 100}), listen(t)
	go r.Serve(l)
	defer r.Close()
	c := testkit.DialRedis(t, l.Addr().String())
	want(t, "set", c.Do("SET a 1 EXAT 4000000000"), "+OK")
	wantPrefix(t, "expiry", c.Do("PERSIST a"), ":1")
	for !strings.HasPrefix(c.Do("SET a 2"), "-OOM") {
		time.Sleep(5 * time.Millisecond)
	}
	wantPrefix(t, "in a session", c.Do("ONCE "+c.Do("SESSION NEW")[1:]+" 1 SET b 1"), "-OOM")
	want(t, "delete", c.Do("DEL a"), ":1")
}

// A large range costs the feed nothing, and ends only the watches of that range.
func TestChangesSkipLargeRanges(t *testing.T) {
	for _, o := range []kv.RangeObserver{NewChanges(kv.New(kv.DefaultLimits())), NewChanges(kv.New(kv.DefaultLimits())).feed} {
		if o.SkipRange(kv.KeyRange{}, 1000, 1<<20) || !o.SkipRange(kv.KeyRange{}, 1_000_000, 1<<20) {
			t.Errorf("%T must list a thousand keys, and skip a million", o)
		}
	}
}
