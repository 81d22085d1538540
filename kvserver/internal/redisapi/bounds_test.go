package redisapi

import (
	"fmt"
	"io"
	"net"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testleader"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/store"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/testkit"
)

// A client resends a command after losing the reply. With ONCE the command takes effect once, on any replica; without
// it, twice.
func TestRedisOnce(t *testing.T) {
	t.Parallel()
	addresses, _, _ := startRedis(t, 3, store.Options{})
	c := testkit.DialRedis(t, addresses[0])
	var session int
	if _, err := fmt.Sscanf(c.Do("SESSION NEW"), ":%d", &session); err != nil {
		t.Fatal(err)
	}
	for i, s := range []struct{ command, want string }{
		{"INCR n", ":2"},
		{fmt.Sprintf("ONCE %d 1 INCR once", session), ":1"},
		{fmt.Sprintf("ONCE %d 2 SET once 5 XX GET", session), "$1 1"},
		{fmt.Sprintf("ONCE %d 3 APPEND once 5", session), ":2"},
		{fmt.Sprintf("ONCE %d 4 INCR once", session), ":56"},
	} {
		unanswered(t, addresses[i%3], s.command)
		if got := testkit.DialRedis(t, addresses[(i+1)%3]).Do(s.command); got != s.want {
			t.Errorf("%s, again: %s, want %s", s.command, got, s.want)
		}
	}
	for _, s := range []struct{ command, want string }{
		{fmt.Sprintf("ONCE %d 1 INCR once", session), "-UNKNOWN the session has moved on to a later serial; this copy of the request had no effect, an earlier one may have had"},
		{"ONCE 1 x INCR once", "-ERR want ONCE session serial command ..., with numbers from 1 on; SESSION NEW opens a session"},
		{fmt.Sprintf("ONCE %d 9 SETRANGE once 0 x", session), "-ERR setrange cannot be used with ONCE"},
		{fmt.Sprintf("SESSION CLOSE %d", session), "+OK"},
		{fmt.Sprintf("ONCE %d 9 INCR once", session), "-UNKNOWN the session has expired or was closed; this copy of the request had no effect, an earlier one may have had"},
	} {
		if got := c.Do(s.command); got != s.want {
			t.Errorf("%s: %s, want %s", s.command, got, s.want)
		}
	}
}

// unanswered sends a command, and closes the connection without reading the reply once it has arrived.
func unanswered(t *testing.T, address, command string) {
	t.Helper()
	c := testkit.DialRedis(t, address)
	c.Send(command)
	if _, err := c.In.Peek(1); err != nil {
		t.Fatal(err)
	}
	_ = c.Conn.Close()
}

// An unauthenticated client can only authenticate, and cannot make the server buffer much.
func TestRedisToken(t *testing.T) {
	t.Parallel()
	addresses, _, _ := startRedis(t, 1, store.Options{Tokens: func() []string { return []string{"secret"} }})
	c := testkit.DialRedis(t, addresses[0])
	for _, s := range []struct{ command, want string }{
		{"GET a", "-NOAUTH Authentication required."},
		{"FOO", "-NOAUTH Authentication required."},
		{"HELLO 3", "-NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO <proto> AUTH <user> <pass> option can be used to authenticate the client and select the RESP protocol version at the same time"},
		{"AUTH guess", "-WRONGPASS invalid username-password pair or user is disabled."},
		{"AUTH somebody secret", "-WRONGPASS invalid username-password pair or user is disabled."},
		{"AUTH secret", "+OK"},
		{"SET a 1", "+OK"},
		{"RESET", "+RESET"},
		{"GET a", "-NOAUTH Authentication required."},
		{"AUTH default secret", "+OK"},
		{"GET a", "$1 1"},
		{"RAFT LEADER", ""},
	} {
		if got := c.Do(s.command); got != s.want && (s.want != "" || strings.HasPrefix(got, "-")) {
			t.Errorf("%s: %s, want %s", s.command, got, s.want)
		}
	}
	c = testkit.DialRedis(t, addresses[0])
	if got := c.Do("HELLO 3 AUTH default secret SETNAME me"); !strings.HasPrefix(got, "%7") {
		t.Error(got)
	}
	// Pipelined, as client libraries do it.
	c = testkit.DialRedis(t, addresses[0])
	c.Send("AUTH secret\r\n*21\r\n$4\r\nMSET" + strings.Repeat("\r\n$1\r\nx", 20))
	for range 2 {
		if got := c.Reply(); got != "+OK" {
			t.Error(got)
		}
	}
	c = testkit.DialRedis(t, addresses[0])
	if got := c.Do("*11"); got != "-ERR Protocol error: unauthenticated multibulk length" {
		t.Error(got)
	}
}

// Commands at each size limit work, and larger ones are refused with a reason.
func TestRedisLargest(t *testing.T) {
	t.Parallel()
	addresses, _, servers := startRedis(t, 1, store.Options{})
	awaitUpgrade(servers)
	c := testkit.DialRedis(t, addresses[0])
	many := func(n int, word string, more ...string) (all []string) {
		all = append(all, word)
		for i := range n {
			all = append(append(all, fmt.Sprint("k", i)), more...)
		}
		return all
	}
	value := strings.Repeat("v", kv.ValueBytesMax)
	for _, s := range []struct{ name, command, want string }{
		{"a value", bulk("SET", "a", value), "+OK"},
		{"its length", "STRLEN a", fmt.Sprintf(":%d", kv.ValueBytesMax)},
		{"the value", "GET a", fmt.Sprintf("$%d %s", kv.ValueBytesMax, value)},
		{"one more byte", bulk("SET", "a", value+"v"), errPartLarge},
		{"one more at the end", "APPEND a v", errTooLong},
		{"two values for one reply", "MGET a a", fmt.Sprintf("*2 $%d %s $%[1]d %[2]s", kv.ValueBytesMax, value)},
		{"a key", bulk("SET", value[:kv.KeyBytesMax], "x"), "+OK"},
		{"a longer key", bulk("SET", value[:kv.KeyBytesMax+1], "x"), errPartLarge},
		{"a longer key to read", bulk("GET", value[:kv.KeyBytesMax+1]), errPartLarge},
		{"many keys", bulk(many(kv.WideTxnPartsMax, "MSET", "x")...), "+OK"},
		{"one more key", bulk(many(kv.WideTxnPartsMax+1, "MGET")...), errPartLarge},
		{"the longest list", bulk(many(argsMax-1, "DEL")...), errPartLarge},
		{"a transaction", "MULTI", "+OK"},
		{"its first half", bulk("SET", "b", value), "+QUEUED"},
		{"its second half", bulk("SET", "c", value), "ERR the transaction is too large"},
		{"its end", "EXEC", "-EXECABORT Transaction discarded because of previous errors."},
		{"an open transaction", "BEGIN", "+OK"},
		{"its first value", bulk("SET", "b", value[1000:]), "+OK"},
		{"its second value", bulk("SET", "c", value[1000:]), "+OK"},
		{"its third value", bulk("SET", "d", value[1000:]), "ERR a transaction may write 1 MiB and read 4 MiB, and all open transactions share a memory limit"},
		{"its end", "COMMIT", "+OK"},
		{"what it has written", "EXISTS b c d", ":2"},
		{"the end", fmt.Sprintf("*2\r\n$3\r\nGET\r\n$%d", commandBytesMax), "ERR Protocol error: invalid bulk length"},
	} {
		if got := c.Do(s.command); strings.TrimPrefix(got, "-") != strings.TrimPrefix(s.want, "-") {
			t.Errorf("%s: %.100q, want %.100q", s.name, got, s.want)
		}
	}
}

// A queue takes as many keys as a transaction may have, and its memory is bounded all the same.
func TestRedisLongestQueue(t *testing.T) {
	t.Parallel()
	addresses, _, servers := startRedis(t, 1, store.Options{})
	awaitUpgrade(servers)
	c := testkit.DialRedis(t, addresses[0])
	for _, command := range []string{"INCR n%d", "SET k%d value NX PX 600000"} {
		c.Do("MULTI")
		for i := range kv.WideTxnPartsMax {
			if got := c.Do(fmt.Sprintf(command, i)); got != "+QUEUED" {
				t.Fatalf("%s, number %d: %s", command, i, got)
			}
		}
		if got := c.Do("EXEC"); !strings.HasPrefix(got, fmt.Sprint("*", kv.WideTxnPartsMax)) {
			t.Errorf("%s: %.100q", command, got)
		}
	}

	c.Do("MULTI")
	echo, queued := bulk("ECHO", strings.Repeat("x", queueBytesMax/16)), 0
	for queued < 20 && c.Do(echo) == "+QUEUED" {
		queued++
	}
	if queued != 15 {
		t.Errorf("the queue has taken %d sixteenths of its bound", queued)
	}
}

// The longest commands are answered. One more byte or argument closes the connection with an error. A declared length
// alone takes no memory.
func TestRedisLongestCommand(t *testing.T) {
	addresses, _, _ := startRedis(t, 1, store.Options{})
	const head = "*2\r\n$4\r\nECHO\r\n$1000000\r\n"
	most := commandBytesMax - len(head)
	c := testkit.DialRedis(t, addresses[0])
	text := strings.Repeat("x", most)
	if got := c.Do(fmt.Sprintf("*2\r\n$4\r\nECHO\r\n$%d\r\n%s", most, text)); got != fmt.Sprintf("$%d %s", most, text) {
		t.Errorf("%.100q", got)
	}
	if got := c.Do(fmt.Sprintf("*%d", argsMax) + strings.Repeat("\r\n$1\r\nx", argsMax)); !strings.HasPrefix(got, "-ERR unknown command 'x'") {
		t.Errorf("%.100q", got)
	}
	for _, s := range []struct{ command, want string }{
		{fmt.Sprintf("*2\r\n$4\r\nECHO\r\n$%d", most+1), "-ERR Protocol error: invalid bulk length"},
		{fmt.Sprintf("*%d", argsMax+1), "-ERR Protocol error: invalid multibulk length"},
	} {
		c := testkit.DialRedis(t, addresses[0])
		if got := c.Do(s.command); got != s.want {
			t.Errorf("%q: %.100q, want %q", s.command, got, s.want)
		}
		if _, err := c.In.ReadByte(); err != io.EOF {
			t.Errorf("%q: %v", s.command, err)
		}
	}
	before := heapBytes()
	for range 100 {
		if got := testkit.DialRedis(t, addresses[0]).Do(fmt.Sprintf("PING\r\n*2\r\n$4\r\nECHO\r\n$%d", most)); got != "+PONG" {
			t.Error(got)
		}
	}
	if more := heapBytes() - before; more > 10<<20 {
		t.Errorf("a hundred connections that promise long commands take %d bytes", more)
	}
}

// A pipeline returns large values in order, even if they do not fit into one reply of the store.
func TestRedisLargePipeline(t *testing.T) {
	t.Parallel()
	addresses, _, _ := startRedis(t, 1, store.Options{})
	c := testkit.DialRedis(t, addresses[0])
	value := strings.Repeat("v", 300<<10)
	c.Send("SET a " + value[:60<<10])
	for range 4 {
		c.Send("APPEND a " + value[:60<<10])
	}
	c.Send("INCR a\r\n" + strings.Repeat("GET a\r\n", 40) + "INCR n")
	for range 6 {
		c.Reply()
	}
	for range 40 {
		if got := c.Reply(); got != fmt.Sprintf("$%d %s", len(value), value) {
			t.Fatalf("%.100q", got)
		}
	}
	if got := c.Reply(); got != ":1" {
		t.Error(got)
	}
}

// A client may send a long pipeline, a million commands at full size, before it reads the first reply. All are answered
// in order, and the server buffers little more than the replies.
func TestRedisMillionCommands(t *testing.T) {
	addresses, apis, _ := startRedis(t, 1, store.Options{})
	c := testkit.DialRedis(t, addresses[0])
	c.Do("SET n 0")
	n := testsize.Scale(20_000, 100_000, 1_000_000)
	sets := func(i int) bool { return i%1000 == 0 || (i%2 == 0 && i < n/10) } // writes wait for the disk, a hundred at a time
	before := heapBytes()
	var part strings.Builder
	for i := range n {
		if sets(i) {
			fmt.Fprintf(&part, "SET n %d\r\n", i%997)
		} else {
			part.WriteString("GET n\r\n")
		}
		if part.Len() < 1<<20 && i+1 < n {
			continue
		}
		if _, err := io.WriteString(c.Conn, part.String()); err != nil {
			t.Fatal(err)
		}
		part.Reset()
		if more := heapBytes() - before; more > unreadBytesMax+16<<20 {
			t.Fatalf("after %d commands, they take %d bytes", i, more)
		}
		if got := apis[0].budget.Used(); got > unreadBytesMax+2<<20 {
			t.Fatalf("after %d commands, %d bytes wait", i, got)
		}
	}
	value := ""
	for i := range n {
		want := value
		if sets(i) {
			want, value = "+OK", fmt.Sprintf("$%d %d", len(fmt.Sprint(i%997)), i%997)
		}
		if got := c.Reply(); got != want {
			t.Fatalf("command %d: %q, want %q", i, got, want)
		}
	}
}

// heapBytes returns the size of the live heap.
func heapBytes() int64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// A client that never reads is no longer served, and takes bounded memory.
func TestRedisClientThatDoesNotRead(t *testing.T) {
	t.Parallel()
	addresses, apis, _ := startRedis(t, 1, store.Options{})
	c := testkit.DialRedis(t, addresses[0])
	c.Do("SET a " + strings.Repeat("v", 60<<10))
	var sent atomic.Int64
	go func() {
		for {
			n, err := io.WriteString(c.Conn, strings.Repeat("GET a\r\n", 100))
			sent.Add(int64(n))
			if err != nil {
				return
			}
		}
	}()
	used := &apis[0].budget
	for used.Used() == 0 {
		time.Sleep(10 * time.Millisecond)
	}
	for before := int64(-1); before != sent.Load(); time.Sleep(300 * time.Millisecond) {
		before = sent.Load()
	}
	if n := used.Used(); n > unreadBytesMax+2<<20 {
		t.Errorf("%d bytes wait for a client that does not read", n)
	}
	_ = c.Conn.Close()
	for used.Used() != 0 {
		time.Sleep(10 * time.Millisecond)
	}
}

// Every replica accepts writes, also during a failover. Without a quorum, commands are refused.
func TestRedisWithoutLeader(t *testing.T) {
	testsize.Slow(t)
	t.Parallel()
	addresses, _, servers := startRedis(t, 3, store.Options{})
	for i, a := range addresses {
		if got := testkit.DialRedis(t, a).Do("INCR n"); got != fmt.Sprintf(":%d", i+1) {
			t.Error(got)
		}
	}
	st, err := servers[0].Status(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	leader := int(st.Leader) - 1
	increment := "ONCE " + testkit.DialRedis(t, addresses[leader]).Do("SESSION NEW")[1:] + " 1 INCR n"
	addresses, _ = serveRedis(t, servers, store.Options{}, commandTimeout)
	testleader.Release(t, servers)
	if err := servers[leader].Close(); err != nil {
		t.Fatal(err)
	}
	// The command may be forwarded to the old leader, and time out before the next one has resolved it.
	other := testkit.DialRedis(t, addresses[(leader+1)%3])
	got := other.Do(increment)
	for try := 0; try < 20 && (strings.HasPrefix(got, "-CLUSTERDOWN") || strings.HasPrefix(got, "-UNKNOWN")); try++ {
		got = other.Do(increment)
	}
	if got != ":4" {
		t.Error(got)
	}
	if got := testkit.DialRedis(t, addresses[leader]).Do("GET n"); !strings.HasPrefix(got, "-CLUSTERDOWN") {
		t.Error(got)
	}
	if err := servers[(leader+2)%3].Close(); err != nil {
		t.Fatal(err)
	}
	if got := other.Do("GET n"); !strings.HasPrefix(got, "-CLUSTERDOWN") {
		t.Error(got)
	}
}

// Idle connections do not delay a shutdown.
func TestRedisShutdown(t *testing.T) {
	addresses, apis, _ := startRedis(t, 1, store.Options{})
	var idle []*testkit.RedisClient
	for range 20 {
		c := testkit.DialRedis(t, addresses[0])
		c.Do("PING")
		idle = append(idle, c)
	}
	if err := apis[0].Shutdown(t.Context()); err != nil {
		t.Error(err)
	}
	for _, c := range idle {
		if _, err := c.In.ReadByte(); err == nil {
			t.Error("a connection is left")
		}
	}
	if c, err := net.Dial("tcp", addresses[0]); err == nil {
		_ = c.Close()
		t.Error("another client could connect")
	}
}

// A Redis transaction with large replies waits for the reply budget, and releases it afterwards.
func TestRoomForTransactions(t *testing.T) {
	t.Parallel()
	addresses, apis, _ := startRedis(t, 1, store.Options{})
	c := testkit.DialRedis(t, addresses[0])
	value := strings.Repeat("x", 300<<10)
	c.Do(fmt.Sprintf("*3\r\n$3\r\nSET\r\n$5\r\ncargo\r\n$%d\r\n%s", len(value), value))
	budget := apis[0].service.Replies
	if !budget.TryAcquire(node.RepliesBytesMax) {
		t.Fatal("something is taken already")
	}
	c.Do("MULTI")
	for range 4 {
		c.Do("GET cargo")
	}
	time.AfterFunc(10*time.Millisecond, func() { budget.Release(node.RepliesBytesMax) })
	if got := c.Do("EXEC"); strings.Count(got, value) != 4 {
		t.Errorf("%d bytes: %.80s", len(got), got)
	}
	if err := budget.Acquire(t.Context(), node.RepliesBytesMax); err != nil {
		t.Error("part of the budget is not released")
	}
}

// bulk encodes a command whose words may be long.
func bulk(words ...string) string {
	var out strings.Builder
	fmt.Fprintf(&out, "*%d", len(words))
	for _, w := range words {
		fmt.Fprintf(&out, "\r\n$%d\r\n%s", len(w), w)
	}
	return out.String()
}

// A large listing waits for a slot before it collects its keys. A small one needs none.
func TestLargeListingsAreBounded(t *testing.T) {
	t.Parallel()
	synctest.Test(t, testLargeListingsAreBounded)
}

func testLargeListingsAreBounded(t *testing.T) {
	c, r := startRedisInBubble(t)
	slots := r.listings
	var keys []string
	for i := range 200 {
		keys = append(keys, fmt.Sprintf("%01000d", i))
		c.Do("SET " + keys[i] + " v")
	}

	for range listingsMax {
		slots <- struct{}{}
	}
	if got := c.Do("KEYS *99"); !strings.HasPrefix(got, "*2 ") {
		t.Errorf("a small listing: %.100s", got)
	}
	if got := c.Do("KEYS *"); !strings.HasPrefix(got, "-BUSY") {
		t.Errorf("a large listing without a slot: %.100s", got)
	}

	<-slots
	if got := c.Do("KEYS *"); got != "*200 $1000 "+strings.Join(keys, " $1000 ") || len(slots) != listingsMax-1 {
		t.Errorf("%d slots are taken after a large listing: %.100s", len(slots), got)
	}
}
