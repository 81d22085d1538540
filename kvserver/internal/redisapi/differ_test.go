package redisapi

import (
	"bufio"
	settings "flag"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/loopback"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/store"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/testkit"
)

var (
	redisCommands = settings.Int("redis-commands", testsize.Pick(3_000, 20_000), "how many `commands` to compare with a real redis-server")
	redisSeed     = settings.Uint64("redis-seed", 0, "which ones; zero: others each time")
)

// realRedis starts a redis-server on a loopback port, and returns its address.
func realRedis(t *testing.T) string {
	t.Helper()
	program, err := exec.LookPath("redis-server")
	if err != nil {
		t.Skipf("there is nothing to compare with: %v", err)
	}
	address, err := loopback.Free()
	if err != nil {
		t.Fatal(err)
	}
	_, port, _ := net.SplitHostPort(address)
	real := exec.Command(program, "--port", port, "--bind", "127.0.0.1", "--save", "", "--appendonly", "no")
	real.Dir, real.Env = t.TempDir(), append(os.Environ(), "LC_ALL=C") // the locale orders the strings of scripts
	if err := real.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = real.Process.Kill()
		_ = real.Wait()
	})
	for range 500 {
		if c, err := net.Dial("tcp", address); err == nil {
			_ = c.Close()
			return address
		}
		time.Sleep(10 * time.Millisecond)
	}
	t.Fatal("redis-server does not answer")
	return ""
}

// inTime lists the commands that reply with a time. The two servers read their clocks at different moments.
var inTime = []string{"TTL", "PTTL", "EXPIRETIME", "PEXPIRETIME"}

// near reports whether two replies are times with less than 10 seconds between them.
func near(a, b string) bool {
	x, err1 := strconv.ParseInt(strings.Trim(a, ":\r\n"), 10, 64)
	y, err2 := strconv.ParseInt(strings.Trim(b, ":\r\n"), 10, 64)
	return err1 == nil && err2 == nil && x > 0 && y > 0 && x-y < 10_000 && y-x < 10_000
}

// The test avoids the deliberate differences that docs/kvd/redis.md lists: commands about the server itself, numbers that
// only the store accepts (+5 and 05), the order of keys, commands on all keys in a transaction, a watched key that was
// created and deleted again, and the number of keys while some have expired.
var onAllKeys = []string{"DBSIZE", "KEYS", "FLUSHDB"}

// inScripts lists commands that the test also calls from a script.
var inScripts = []string{"SET", "SETNX", "GETSET", "GETDEL", "INCR", "DECRBY", "APPEND", "INCRBYFLOAT", "GETRANGE", "MGET", "DEL",
	"EXISTS", "TYPE", "RENAME", "PERSIST", "PSETEX", "EXPIRE", "GETEX"}

// commandsOf generates supported commands, with valid, invalid and boundary arguments.
type commandsOf struct{ *rand.Rand }

func (r commandsOf) one(of ...string) string { return of[r.IntN(len(of))] }
func (r commandsOf) key() string             { return r.one("a", "b", "c", "d", "e:1", "e:2", "", "k\r\n") }

// counter returns a key that is never appended to: 0 and 5 would become 05.
func (r commandsOf) counter() string { return r.one("n", "m") }
func (r commandsOf) any() string     { return r.one(r.key(), r.counter()) }

func (r commandsOf) value() string {
	return r.one("", "x", "0", "1", "-7", "12345", "9223372036854775807", "-9223372036854775808", "3.5", "1e3", "some words", "\x00\xff\r\n", strings.Repeat("long", 100))
}

func (r commandsOf) number() string {
	return r.one("0", "1", "-1", "2", "5", "-3", "100", "9223372036854775807", "-9223372036854775808", "9223372036854775808", "01", "+1", "x", "", "1.5", " 1")
}

// time returns a random duration of several hours or more, in units of 1/parts seconds, or else an invalid one.
func (r commandsOf) time(parts int) string {
	if r.IntN(5) == 0 {
		return r.one("0", "-1", "x", "9223372036854775807", "9223372036854775806", "-9223372036854775808")
	}
	return strconv.Itoa((10_000 + r.IntN(1<<30)) * parts)
}

// moment returns a Unix time far in the past or the future, or an invalid one.
func (r commandsOf) moment() string {
	return r.one("1", "1000000000", strconv.FormatInt(time.Now().Unix()+10_000+r.Int64N(1<<30), 10), "0", "x")
}

func (r commandsOf) several(what func() string) (all []string) {
	for range 1 + r.IntN(4) {
		all = append(all, what())
	}
	return all
}

func (r commandsOf) command() []string {
	part, count, k, v, n := r.key, r.counter, r.any, r.value, r.number
	pairs := func() (all []string) {
		for range 1 + r.IntN(3) {
			all = append(all, k(), v())
		}
		if r.IntN(20) == 0 {
			all = append(all, k())
		}
		return all
	}
	all := [][]string{
		{"GET", k()}, {"SET", k(), v()}, {"SET", k(), v(), r.one("NX", "XX", "GET", "nx", "KEEPTTL", "FOO")},
		{"SET", k(), v(), r.one("NX", "XX", "GET"), r.one("NX", "XX", "GET")}, {"SETNX", k(), v()}, {"GETSET", k(), v()}, {"GETDEL", k()},
		{"INCR", count()}, {"DECR", count()}, {"INCRBY", count(), n()}, {"DECRBY", count(), n()}, {"APPEND", part(), v()}, {"STRLEN", k()},
		{"INCRBYFLOAT", k(), r.one("0.1", "1", "-2.25", "1e3", "x", "1e-5", "3.0", "inf", "")},
		{"GETRANGE", k(), n(), n()}, {"SUBSTR", k(), n(), n()}, {"SETRANGE", part(), r.one("0", "1", "5", "-1", "x", "600000000"), v()},
		append([]string{"MGET"}, r.several(k)...), append([]string{"DEL"}, r.several(k)...), append([]string{"UNLINK"}, r.several(k)...),
		append([]string{"EXISTS"}, r.several(k)...), append([]string{"TOUCH"}, r.several(k)...),
		append([]string{"MSET"}, pairs()...), append([]string{"MSETNX"}, pairs()...),
		{"TYPE", k()}, {"RENAME", part(), part()}, {"RENAMENX", part(), part()}, {"COPY", part(), part()}, {"COPY", part(), part(), r.one("REPLACE", "DB", "x")},
		{"TTL", k()}, {"PTTL", k()}, {"PERSIST", k()}, {"GETEX", k()}, {"EXPIRETIME", k()}, {"PEXPIRETIME", k()},
		{"SETEX", k(), r.time(1), v()}, {"PSETEX", k(), r.time(1000), v()}, {"SET", k(), v(), "EX", r.time(1)}, {"SET", k(), v(), "px", r.time(1000), r.one("NX", "XX", "KEEPTTL", "GET")},
		{"GETEX", k(), r.one("EX", "PERSIST", "FOO"), r.time(1)}, {"GETEX", k(), r.one("PERSIST", "PX")}, {"GETEX", k(), "EXAT", r.moment()},
		{"EXPIRE", k(), r.time(1)}, {"EXPIRE", k(), r.time(1), r.one("NX", "XX", "GT", "LT", "FOO")}, {"PEXPIRE", k(), r.time(1000), r.one("XX", "NX"), r.one("GT", "LT")},
		{"EXPIREAT", k(), r.moment()}, {"EXPIREAT", k(), r.moment(), r.one("NX", "XX", "GT", "LT")},
		{"DBSIZE"}, {"KEYS", r.one("*", "a", "e:*", "[a-c]", "[^a]", "?", "\\a", "*:?", "", "[", "k*")}, {"PING"}, {"PING", v()}, {"ECHO", v()},
		{"SELECT", r.one("0", "99", "x")}, {"CLIENT", "GETNAME"}, {"CLIENT", "SETNAME", r.one("me", "a b", "")}, {"CONFIG", "GET", "save"},
		{"MULTI"}, {"EXEC"}, {"DISCARD"}, append([]string{"WATCH"}, r.several(k)...), {"UNWATCH"}, {"CLUSTER", "SLOTS"},
		{r.one("FOO", "GET", "INCRBY", "ECHO", "CLIENT"), "x", v(), n()}, {r.one("get", "Mset", "foo", "quux\n", "expire", "keys")}, {"CLIENT", "NOSUCH"},
	}
	if r.IntN(200) == 0 {
		return []string{"FLUSHDB"}
	}
	args := all[r.IntN(len(all))]
	if r.IntN(4) == 0 && slices.Contains(inScripts, args[0]) {
		return append([]string{"EVAL", "return redis." + r.one("call", "pcall") + "(unpack(ARGV))", "0"}, args...)
	}
	return args
}

// encode encodes a command as an array, or sometimes inline.
func (r commandsOf) encode(args []string) string {
	var out strings.Builder
	if r.IntN(10) == 0 {
		for _, a := range args {
			fmt.Fprintf(&out, "\"")
			for _, b := range []byte(a) {
				fmt.Fprintf(&out, "\\x%02x", b)
			}
			fmt.Fprintf(&out, "\" ")
		}
		return out.String() + "\r\n"
	}
	fmt.Fprintf(&out, "*%d\r\n", len(args))
	for _, a := range args {
		fmt.Fprintf(&out, "$%d\r\n%s\r\n", len(a), a)
	}
	return out.String()
}

// sorted sorts a reply that is a list of keys.
func sorted(reply string) string {
	in := bufio.NewReader(strings.NewReader(reply))
	head, _ := in.ReadString('\n')
	n, _ := strconv.Atoi(strings.Trim(head, "*\r\n"))
	var parts []string
	for range n {
		part, _ := testkit.ReadReply(in)
		parts = append(parts, part)
	}
	slices.Sort(parts)
	return head + strings.Join(parts, "")
}

// Replies match those of a real redis-server byte for byte: for single commands and pipelines from two alternating
// clients, with MULTI and WATCH, in RESP2 and RESP3.
func TestRedisAgainstRealOne(t *testing.T) {
	testsize.Slow(t)
	t.Parallel()
	address := realRedis(t)
	ours, _, _ := startRedis(t, 1, store.Options{})
	seed := *redisSeed
	if seed == 0 {
		seed = rand.Uint64()
	}
	r := commandsOf{rand.New(rand.NewPCG(seed, 0))}
	type client struct {
		real, ours *testkit.RedisClient
		queues     bool // after MULTI
	}
	var clients []*client
	for range 2 {
		clients = append(clients, &client{real: testkit.DialRedis(t, address), ours: testkit.DialRedis(t, ours[0])})
	}
	var latest []string
	failed := 0
	for done := 0; done < *redisCommands && failed < 5; {
		who := r.IntN(len(clients))
		c := clients[who]
		if r.IntN(500) == 0 {
			version := r.one("HELLO 2", "HELLO 3")
			c.queues = false
			for _, one := range []*testkit.RedisClient{c.real, c.ours} {
				one.Do("RESET")
				one.Do(version)
			}
		}
		var commands [][]string
		var text strings.Builder
		add := func(args ...string) {
			commands = append(commands, args)
			text.WriteString(r.encode(args))
		}
		for range 1 + r.IntN(100)*r.IntN(2) {
			args := r.command()
			for c.queues && (slices.Contains(onAllKeys, args[0]) || slices.Contains(inTime, args[0])) {
				args = r.command()
			}
			switch args[0] {
			case "MULTI":
				c.queues = true
			case "EXEC", "DISCARD":
				c.queues = false
			}
			if args[0] == "WATCH" {
				for _, key := range args[1:] {
					add("SETNX", key, "x")
				}
			}
			add(args...)
		}
		for _, one := range []*testkit.RedisClient{c.real, c.ours} {
			if _, err := one.Conn.Write([]byte(text.String())); err != nil {
				t.Fatal(err)
			}
		}
		for _, args := range commands {
			want, err1 := testkit.ReadReply(c.real.In)
			got, err2 := testkit.ReadReply(c.ours.In)
			if err1 != nil || err2 != nil {
				t.Fatalf("seed %d: %v, %v, after %q", seed, err1, err2, args)
			}
			if args[0] == "KEYS" && want[0] == '*' {
				want, got = sorted(want), sorted(got)
			}
			latest = append(latest, fmt.Sprintf("client %d: %.100q: %.100q", who, args, want))
			if got != want && !(slices.Contains(inTime, args[0]) && near(got, want)) {
				t.Errorf("seed %d: %q\nours %.300q\nreal %.300q\nbefore that:\n%s", seed, args, got, want, strings.Join(latest[max(0, len(latest)-12):], "\n"))
				failed++
			}
			done++
		}
		latest = latest[max(0, len(latest)-12):]
	}
}
