package redisapi

import (
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/store"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/testkit"
)

// step is a command of one of several clients, and its reply.
type step struct {
	client        int
	command, want string
}

func (s *step) check(t *testing.T, clients []*testkit.RedisClient) {
	t.Helper()
	if got := clients[s.client].Do(s.command); got != s.want {
		t.Errorf("client %d: %s\ngot  %q\nwant %q", s.client, s.command, got, s.want)
	}
}

// MULTI and WATCH, with clients on different replicas.
func TestRedisMulti(t *testing.T) {
	t.Parallel()
	addresses, _, _ := startRedis(t, 3, store.Options{})
	clients := []*testkit.RedisClient{testkit.DialRedis(t, addresses[0]), testkit.DialRedis(t, addresses[1])}
	for _, s := range []step{
		{0, "EXEC", "-ERR EXEC without MULTI"},
		{0, "DISCARD", "-ERR DISCARD without MULTI"},
		{0, "MULTI", "+OK"},
		{0, "MULTI", "-ERR MULTI calls can not be nested"},
		{0, "SET a 1", "+QUEUED"},
		{0, "INCR a", "+QUEUED"},
		{0, "GET a", "+QUEUED"},
		{1, "GET a", "$-1"},
		{0, "EXEC", "*3 +OK :2 $1 2"},
		{1, "GET a", "$1 2"},
		// A command that fails during EXEC does not abort the others.
		{0, "MULTI", "+OK"},
		{0, "SET a x", "+QUEUED"},
		{0, "INCR a", "+QUEUED"},
		{0, "SETRANGE a 1 y", "+QUEUED"},
		{0, "SET a z NX", "+QUEUED"},
		{0, "PING", "+QUEUED"},
		{0, "EXEC", "*5 +OK -ERR value is not an integer or out of range :2 $-1 +PONG"},
		{1, "GET a", "$2 xy"},
		// A command that is refused when it is queued does.
		{0, "MULTI", "+OK"},
		{0, "SET a 1", "+QUEUED"},
		{0, "SET a", "-ERR wrong number of arguments for 'set' command"},
		{0, "EXEC", "-EXECABORT Transaction discarded because of previous errors."},
		{1, "GET a", "$2 xy"},
		{0, "MULTI", "+OK"},
		{0, "SET a 1", "+QUEUED"},
		{0, "DISCARD", "+OK"},
		{0, "GET a", "$2 xy"},
		// A watched key aborts the transaction only if it has changed.
		{0, "WATCH a b", "+OK"},
		{1, "SET b 1", "+OK"},
		{0, "MULTI", "+OK"},
		{0, "SET a 1", "+QUEUED"},
		{0, "EXEC", "*-1"},
		{0, "WATCH a", "+OK"},
		{1, "SET b 2", "+OK"},
		{0, "MULTI", "+OK"},
		{0, "WATCH b", "-ERR WATCH inside MULTI is not allowed"},
		{0, "SETRANGE a 0 1", "+QUEUED"},
		{0, "EXEC", "*1 :2"},
		{0, "WATCH a", "+OK"},
		{1, "SET a 5", "+OK"},
		{0, "UNWATCH", "+OK"},
		{0, "MULTI", "+OK"},
		{0, "KEYS *", "-ERR Command not allowed inside a transaction"},
		{0, "EXEC", "-EXECABORT Transaction discarded because of previous errors."},
		{0, "WATCH a", "+OK"},
		{1, "SET a 6", "+OK"},
		{0, "MULTI", "+OK"},
		{0, "GET a", "+QUEUED"},
		{0, "EXEC", "*-1"},
	} {
		s.check(t, clients)
	}
}

// An open transaction sees its own writes. Other clients see them only after the commit.
func TestRedisOpenTransaction(t *testing.T) {
	t.Parallel()
	addresses, _, _ := startRedis(t, 3, store.Options{})
	clients := []*testkit.RedisClient{testkit.DialRedis(t, addresses[0]), testkit.DialRedis(t, addresses[1])}
	for _, s := range []step{
		{0, "COMMIT", "-ERR COMMIT without BEGIN"},
		{0, "SET a 1", "+OK"},
		{0, "BEGIN", "+OK"},
		{0, "BEGIN", "-ERR a transaction is open already"},
		{0, "INCR a", ":2"},
		{0, "SET b x", "+OK"},
		{0, "MGET a b", "*2 $1 2 $1 x"},
		{0, "DEL b", ":1"},
		{0, "GET b", "$-1"},
		{0, "SET c 3 NX", "+OK"},
		{1, "MGET a b c", "*3 $1 1 $-1 $-1"},
		{0, "COMMIT", "+OK"},
		{1, "MGET a b c", "*3 $1 2 $-1 $1 3"},
		{0, "BEGIN", "+OK"},
		{0, "SET a 9", "+OK"},
		{0, "ROLLBACK", "+OK"},
		{0, "GET a", "$1 2"},
		// A transaction conflicts if a key that it has read has changed, but not one that it has only written.
		{0, "BEGIN", "+OK"},
		{0, "GET a", "$1 2"},
		{1, "INCR a", ":3"},
		{0, "SET b 1", "+OK"},
		{0, "COMMIT", "-" + errConflict},
		{0, "GET b", "$-1"},
		{0, "AUTOCOMMIT OFF", "+OK"},
		{0, "SET a 7", "+OK"},
		{1, "INCR a", ":4"},
		{0, "COMMIT", "+OK"},
		{1, "GET a", "$1 7"},
		{0, "SET a 8", "+OK"},
		{0, "FLUSHALL", "-ERR Command not allowed inside a transaction"},
		{1, "GET a", "$1 7"},
		{0, "AUTOCOMMIT ON", "+OK"},
		{1, "GET a", "$1 8"},
		{0, "BEGIN", "+OK"},
		{0, "SET a 9", "+OK"},
	} {
		s.check(t, clients)
	}
	_ = clients[0].Conn.Close() // which rolls back
	if got := clients[1].Do("GET a"); got != "$1 8" {
		t.Error(got)
	}
}

// Concurrent updates of one key on all replicas lose nothing, whether they are single, pipelined, queued, or read the
// value first.
func TestRedisAtOnce(t *testing.T) {
	t.Parallel()
	addresses, _, _ := startRedis(t, 3, store.Options{})
	times := testsize.Pick(10, 40)
	ways := []string{
		"INCR n\r\n",
		"SET x 1\r\nINCR n\r\nGET x\r\n",
		"MULTI\r\nINCR n\r\nGET n\r\nEXEC\r\n",
		"MULTI\r\nINCR n\r\nSETRANGE x 0 1\r\nEXEC\r\n",
		"INCRBYFLOAT n 1\r\n",
	}
	var all sync.WaitGroup
	for i, way := range ways {
		for _, address := range addresses {
			c := testkit.DialRedis(t, address)
			all.Go(func() {
				for done := 0; done < times; {
					if _, err := fmt.Fprint(c.Conn, way); err != nil {
						t.Error(err)
						return
					}
					done++
					for range strings.Count(way, "\n") {
						if r, err := testkit.ReadReply(c.In); strings.HasPrefix(r, "-BUSY") {
							done-- // no effect: every attempt had a conflict
						} else if err != nil || strings.Contains(r, "-") {
							t.Errorf("way %d: %q, %v", i, r, err)
							return
						}
					}
				}
			})
		}
	}
	all.Wait()
	want := fmt.Sprint(times * len(ways) * len(addresses))
	if got := testkit.DialRedis(t, addresses[0]).Do("GET n"); got != fmt.Sprintf("$%d %s", len(want), want) {
		t.Errorf("%s, want %s", got, want)
	}
}

func TestRedisTransactionsMissNothing(t *testing.T) {
	t.Parallel()
	addresses, _, _ := startRedis(t, 1, store.Options{})
	clients := []*testkit.RedisClient{testkit.DialRedis(t, addresses[0]), testkit.DialRedis(t, addresses[0])}
	large := strings.Repeat("x", 400_000)
	many := ""
	for i := range 100 {
		many += fmt.Sprint(" k", i)
	}
	comeAndGo := []step{{1, "SET k 1", "+OK"}, {1, "FLUSHDB", "+OK"}}
	exec := func(command, outcome string) []step {
		return []step{{0, "MULTI", "+OK"}, {0, command, "+QUEUED"}, {0, "EXEC", outcome}}
	}
	watch := []step{{0, "WATCH k", "+OK"}}
	refusedWatch := []step{{0, "WATCH " + strings.Repeat("k", 1025), "-ERR a key may have 1 KiB"}}
	for _, s := range slices.Concat(
		watch, comeAndGo, exec("SET a 1", "*-1"),
		watch, comeAndGo, exec("RENAME a b", "*-1"),
		watch, comeAndGo, exec("PING", "*-1"),
		watch, exec("PING", "*1 +PONG"),
		refusedWatch, exec("SET a 1", "-"+errWatchFailed),
		watch, refusedWatch, exec("SET a 1", "-"+errWatchFailed),
		refusedWatch, watch, exec("SET a 1", "*-1"),
		[]step{{0, "BEGIN", "+OK"}, {0, "GET k", "$-1"}, {0, "SET a 1", "+OK"}}, comeAndGo, []step{{0, "COMMIT", "-" + errConflict}},
		[]step{{0, "BEGIN", "+OK"}}, watch, comeAndGo, []step{{0, "COMMIT", "-" + errConflict}},
		watch, comeAndGo, []step{{0, "BEGIN", "+OK"}, {0, "GET k", "$-1"}, {0, "COMMIT", "-" + errConflict}},
		[]step{{0, "BEGIN", "+OK"}, {0, "WATCH" + many, "+OK"}, {0, "EXISTS" + many, ":0"}, {0, "COMMIT", "+OK"}},
		[]step{
			{0, bulk("SET", "chart", large), "+OK"},
			{0, "BEGIN", "+OK"}, {0, bulk("SET", "a", large), "+OK"}, {0, bulk("SET", "b", large), "+OK"},
			{0, "RENAME chart other", "-ERR a transaction may write 1 MiB and read 4 MiB, and all open transactions share a memory limit"},
			{0, "COMMIT", "+OK"}, {0, "EXISTS chart b", ":2"}, {0, "EXISTS other", ":0"},
		}) {
		s.check(t, clients)
	}
}

func TestPanicEndsOnlyItsConnection(t *testing.T) {
	r := New(store.New(nil, store.Options{})) // without a replica, a command that needs one panics
	connect := func() *testkit.RedisClient {
		ours, theirs := net.Pipe()
		r.connect(ours)
		return testkit.Dialed(t, theirs)
	}
	victim, other := connect(), connect()
	victim.Send("GET k")
	if _, err := victim.In.ReadByte(); err != io.EOF {
		t.Errorf("the connection ends with %v", err)
	}
	if got := other.Do("PING"); got != "+PONG" {
		t.Error(got)
	}
	_ = r.Close()
}
