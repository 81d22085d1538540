package redisapi

import (
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/kvserver/internal/store"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/testkit"
	"github.com/seaworthy-raft/seaworthy/server"
)

// awaitUpgrade returns when every replica has the latest cluster version.
func awaitUpgrade(servers []*server.Server) {
	for _, s := range servers {
		for s.Version().Cluster < s.Version().Supported {
			time.Sleep(time.Millisecond)
		}
	}
}

func converse(t *testing.T, c *testkit.RedisClient, steps [][2]string) {
	t.Helper()
	for _, s := range steps {
		if got := c.Do(s[0]); got != s[1] {
			t.Errorf("%s: got %q, want %q", s[0], got, s[1])
		}
	}
}

func TestAbsoluteTimesAreKeptExactly(t *testing.T) {
	t.Parallel()
	addresses, _, servers := startRedis(t, 1, store.Options{})
	awaitUpgrade(servers)
	converse(t, testkit.DialRedis(t, addresses[0]), [][2]string{
		{"SET a v PXAT 4000000000001", "+OK"},
		{"PEXPIRETIME a", ":4000000000001"},
		{"SET a w KEEPTTL", "+OK"},
		{"RENAME a b", "+OK"},
		{"COPY b a", ":1"},
		{"PEXPIRETIME a", ":4000000000001"},
		{"PEXPIREAT a 4000000000001 GT", ":0"},
		{"PEXPIREAT a 4000000000001 LT", ":0"},
		{"PEXPIREAT a 4000000000002 GT", ":1"},
		{"EXPIRE a 1000 GT", ":0"},
		{"EXPIRE a 1000 LT", ":1"},
		{"EXPIREAT a 4000000001 LT", ":0"},
		{"GETEX a EXAT 4000000001", "$1 w"},
		{"EXPIRETIME a", ":4000000001"},
		{"PEXPIREAT a 9223372036854775807", ":1"},
		{"PEXPIRETIME a", ":9223372036854775807"},
		{"PERSIST a", ":1"},
		{"TTL a", ":-1"},
		{"PEXPIREAT a -9223372036854770000", ":1"},
		{"EXISTS a", ":0"},
		{"MULTI", "+OK"},
		{"SET a v PXAT 4000000000003", "+QUEUED"},
		{"PEXPIRETIME a", "+QUEUED"},
		{"EXEC", "*2 +OK :4000000000003"},
	})
}

// The wall clock passes while log time does not, as it does while a cluster is down. Each command is the first to
// notice.
func TestAbsoluteTimesPassWithoutLogTime(t *testing.T) {
	t.Parallel()
	var hours atomic.Int64
	servers := testkit.Start(t, 2)
	awaitUpgrade(servers)
	ahead := func() time.Time { return time.Now().Add(time.Duration(hours.Load()) * time.Hour) }
	follower, leader := servers[:1], servers[1:]
	if s, err := servers[0].Status(t.Context()); err != nil {
		t.Fatal(err)
	} else if s.Leader == s.ID {
		follower, leader = leader, follower
	}
	fast, _ := serveRedis(t, follower, store.Options{Now: ahead}, time.Minute)
	slow, _ := serveRedis(t, leader, store.Options{}, time.Minute)
	c, other := testkit.DialRedis(t, fast[0]), testkit.DialRedis(t, slow[0])
	for _, step := range [][2]string{{"GET k", "$-1"}, {"KEYS *", "*0"}, {"PERSIST k", ":0"}, {"RENAME k l", "-ERR no such key"},
		{"DEL k", ":0"}} {
		converse(t, c, [][2]string{{fmt.Sprint("SET k v EXAT ", ahead().Unix()+600), "+OK"}, {"EXISTS k", ":1"}})
		hours.Add(1)
		converse(t, c, [][2]string{step})
		converse(t, other, [][2]string{{"EXISTS k", ":0"}}) // although its clock has not reached the deadline
	}
}

// The leader removes an expired key even if no client reads it.
func TestAbsoluteTimePassesInAnIdleCluster(t *testing.T) {
	t.Parallel()
	var skew atomic.Int64
	addresses, apis, servers := startRedis(t, 1,
		store.Options{Now: func() time.Time { return time.Now().Add(time.Duration(skew.Load())) }})
	awaitUpgrade(servers)
	converse(t, testkit.DialRedis(t, addresses[0]), [][2]string{{fmt.Sprint("SET k v EXAT ", time.Now().Unix()+600), "+OK"}})
	skew.Store(int64(time.Hour))
	for apis[0].service.Usage(t.Context()).Bytes != 0 {
		time.Sleep(5 * time.Millisecond)
	}
}

func TestInfoKeyspace(t *testing.T) {
	t.Parallel()
	addresses, _, _ := startRedis(t, 1, store.Options{QuotaBytes: 5000})
	c := testkit.DialRedis(t, addresses[0])
	c.Do("SET a v")
	for section, want := range map[string]string{"keyspace": "db0:keys=1,expires=0,avg_ttl=0 ", "memory": "used_memory:130 maxmemory:5000 "} {
		if got := c.Do("INFO " + section); !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	c.Do("SET b v EX 10000")
	c.Do(fmt.Sprint("SET c v EXAT ", time.Now().Unix()+30000))
	got := c.Do("INFO keyspace")
	_, average, _ := strings.Cut(got, "db0:keys=3,expires=2,avg_ttl=")
	if ms, err := strconv.Atoi(strings.TrimSpace(average)); err != nil || ms < 19_000_000 || ms > 20_000_000 {
		t.Errorf("got %q, want an average of about 20,000 s", got)
	}
}

// At the quota, each command of a pipeline gets the reply that it would get alone.
func TestQuotaInPipelinesAndTransactions(t *testing.T) {
	t.Parallel()
	addresses, _, servers := startRedis(t, 1, store.Options{QuotaBytes: 300})
	awaitUpgrade(servers)
	c := testkit.DialRedis(t, addresses[0])
	steps := [][2]string{{"SET a 1", "+OK"}, {"SET b 1", "+OK"}, {"SET c 1", "-OOM"}, {"GET a", "$1 1"}, {"INCR d", "-OOM"},
		{"SET a 2", "+OK"}, {"DEL b", ":1"}, {"SET c 1", "+OK"}, {"SET d 1", "-OOM"}, {"RENAME c d", "+OK"}, {"COPY d e", "-OOM"},
		{"MULTI", "+OK"}, {"SET a 3", "+QUEUED"}, {"SET e 1", "+QUEUED"}, {"EXEC", "-OOM"}, {"GET a", "$1 2"},
		{"CONFIG GET maxmemory", "*2 $9 maxmemory $3 300"}, {"FLUSHALL", "+OK"}, {"SET e 1", "+OK"}}
	var pipeline []string
	for _, s := range steps {
		pipeline = append(pipeline, s[0])
	}
	c.Send(strings.Join(pipeline, "\r\n"))
	for _, s := range steps {
		if got := c.Reply(); !strings.HasPrefix(got, s[1]) {
			t.Errorf("%s: got %q, want %q", s[0], got, s[1])
		}
	}
}
