package redisapi

import (
	"errors"
	"io"
	"net"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/seaworthy-raft/seaworthy/kvserver/internal/store"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/testkit"
	"github.com/seaworthy-raft/seaworthy/server"
)

// No test leaves a goroutine running.
func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// startRedis starts a cluster of n replicas, and returns their Redis addresses. Its commands have a long timeout,
// because a single fsync on a busy machine can exceed commandTimeout.
func startRedis(t *testing.T, n int, o store.Options) (addresses []string, apis []*Server, servers []*server.Server) {
	t.Helper()
	servers = testkit.Start(t, n)
	addresses, apis = serveRedis(t, servers, o, time.Minute)
	return addresses, apis, servers
}

// startRedisInBubble starts one replica within synctest.Test, and connects a client to it.
func startRedisInBubble(t *testing.T) (*testkit.RedisClient, *Server) {
	t.Helper()
	r := serveInBubble(t, testkit.StartInBubble(t), store.Options{})
	return connectTo(t, r), r
}

// serveInBubble returns a server without a listener, for connectTo.
func serveInBubble(t *testing.T, s *server.Server, o store.Options) *Server {
	r := New(store.New(s, o))
	t.Cleanup(func() { _ = r.Close() })
	return r
}

func connectTo(t *testing.T, r *Server) *testkit.RedisClient {
	ours, theirs := net.Pipe()
	r.connect(ours)
	return testkit.Dialed(t, theirs)
}

// serveRedis starts a Redis server for each replica.
func serveRedis(t *testing.T, servers []*server.Server, o store.Options, timeout time.Duration) (addresses []string, apis []*Server) {
	t.Helper()
	for _, s := range servers {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		r := New(store.New(s, o))
		r.timeout = timeout
		served := make(chan error, 1)
		go func() { served <- r.Serve(l) }()
		t.Cleanup(func() {
			if err := errors.Join(r.Close(), <-served); err != nil {
				t.Error(err)
			}
		})
		addresses, apis = append(addresses, l.Addr().String()), append(apis, r)
	}
	return addresses, apis
}

// A session of commands, with the exact replies. It runs in virtual time, because the replies to TTL depend on the clock.
func TestRedisCommands(t *testing.T) {
	t.Parallel()
	synctest.Test(t, testRedisCommands)
}

func testRedisCommands(t *testing.T) {
	c, _ := startRedisInBubble(t)
	for _, s := range []struct{ command, want string }{
		{"PING", "+PONG"},
		{"ping hello", "$5 hello"},
		{"GET ship", "$-1"},
		{"SET ship Fram", "+OK"},
		{"get ship", "$4 Fram"},
		{"SET ship Gjoa NX", "$-1"},
		{"SET ship Gjoa XX GET", "$4 Fram"},
		{"SET ship Maud NX GET", "$4 Gjoa"},
		{"SET ship Maud EX 500", "+OK"},
		{"APPEND ship !", ":5"},
		{"TTL ship", ":500"},
		{"EXPIRE ship 400 GT", ":0"},
		{"PERSIST ship", ":1"},
		{"TTL ship", ":-1"},
		{"TTL none", ":-2"},
		{"SET boat x PX 0", "-ERR invalid expire time in 'set' command"},
		{"SET boat x PXAT 1", "+OK"},
		{"GET boat", "$-1"},
		{"INCR voyages", ":1"},
		{"DECRBY voyages 5", ":-4"},
		{"INCR ship", "-ERR value is not an integer or out of range"},
		{"INCRBYFLOAT voyages 0.1", "$4 -3.9"},
		{"MSET a 1 b 2", "+OK"},
		{"MGET a none b", "*3 $1 1 $-1 $1 2"},
		{"MSETNX b 3 c 3", ":0"},
		{"EXISTS a a c", ":2"},
		{"DEL a a c", ":1"},
		{"SETRANGE b 3 x", ":4"},
		{"GETRANGE b 0 -2", "$3 2\x00\x00"},
		{"RENAME b c", "+OK"},
		{"RENAME b c", "-ERR no such key"},
		{"COPY c ship", ":0"},
		{"GETDEL c", "$4 2\x00\x00x"},
		{"KEYS s*", "*1 $4 ship"},
		{"DBSIZE", ":2"},
		{"SCAN 0 COUNT 100", "*2 $1 0 *2 $4 ship $7 voyages"},
		{"TYPE ship", "+string"},
		{"LPUSH list a", "-ERR unknown command 'LPUSH', with args beginning with: 'list' 'a' "},
		{"GET", "-ERR wrong number of arguments for 'get' command"},
		{"CLIENT KILL x", "-ERR unknown subcommand 'KILL'. Try CLIENT HELP."},
		{"CLIENT SETNAME me", "+OK"},
		{"CLIENT GETNAME", "$2 me"},
		{"SELECT 0", "+OK"},
		{"SELECT 1", "-ERR DB index is out of range"},
		{"CONFIG GET save appendonly", "*4 $10 appendonly $3 yes $4 save $0 "},
		{"CLUSTER SLOTS", "-ERR This instance has cluster support disabled"},
		{"RAFT PROMOTE 0", "-ERR a member's id is a number"},
		{"HELLO 3", "%7 $6 server $9 seaworthy $7 version $6 7.0.15 $5 proto :3 $2 id :1 $4 mode $10 standalone $4 role $6 " + redisLeader + " $7 modules *0"},
		{"GET none", "_"},
		{"CONFIG GET save", "%1 $4 save $0 "},
		{"RESET", "+RESET"},
		{"GET none", "$-1"},
		{"FLUSHALL", "+OK"},
		{"DBSIZE", ":0"},
	} {
		if got := c.Do(s.command); strings.TrimSpace(got) != strings.TrimSpace(s.want) {
			t.Errorf("%s\ngot  %q\nwant %q", s.command, got, s.want)
		}
	}
	if got := c.Do("RAFT LEADER"); !strings.HasPrefix(got, "*8 $2 id :1 $4 kind $5 voter $7 address") {
		t.Error(got)
	}
	if got := c.Do("RAFT TRANSFER 9"); !strings.HasPrefix(got, "-ERR") {
		t.Error(got)
	}
	if got := c.Do("COMMAND DOCS get"); got != "*2 $3 get *4 $7 summary $25 Return the value of a key $5 group $7 generic" {
		t.Error(got)
	}
	if got := c.Do("QUIT"); got != "+OK" {
		t.Error(got)
	}
	if _, err := c.In.ReadByte(); err != io.EOF {
		t.Errorf("after QUIT: %v", err)
	}
}

// Every replica reports a key's TTL, also if the query reaches the leader in a batch with a write.
func TestRedisTimeLeftAnywhere(t *testing.T) {
	t.Parallel()
	addresses, _, _ := startRedis(t, 3, store.Options{})
	for _, address := range addresses {
		c := testkit.DialRedis(t, address)
		c.Send("SET ship Fram EX 500000\r\n")
		if got := c.Reply(); got != "+OK" {
			t.Fatal(got)
		}
		c.Send("SET other x\r\nPTTL ship\r\n")
		got := c.Reply() + c.Reply()
		if ms, err := strconv.ParseInt(strings.TrimPrefix(got, "+OK:"), 10, 64); err != nil || ms <= 0 || ms > 500_000_000 {
			t.Errorf("%s of 500000000", got)
		}
	}
}

// A malformed command gets an error, after the replies to the commands before it.
func TestRedisProtocolError(t *testing.T) {
	t.Parallel()
	addresses, _, _ := startRedis(t, 1, store.Options{})
	c := testkit.DialRedis(t, addresses[0])
	c.Send("SET a 1\r\nGET a\r\n*1\r\n:1\r\nGET a")
	for _, want := range []string{"+OK", "$1 1", "-ERR Protocol error: expected '$', got ':'"} {
		if got := c.Reply(); got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
	if _, err := c.In.ReadByte(); err == nil {
		t.Error("the connection stays open")
	}
	// The client receives the error even if it keeps sending an oversized command.
	c = testkit.DialRedis(t, addresses[0])
	c.Send("*2\r\n$4\r\nECHO\r\n$5000000")
	if _, err := c.Conn.Write(make([]byte, 5_000_000)); err != nil {
		t.Error(err)
	}
	if got := c.Reply(); got != "-ERR Protocol error: invalid bulk length" {
		t.Error(got)
	}
}
