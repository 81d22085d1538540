package redisapi

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testleader"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/lua"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/store"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/testkit"
	"github.com/seaworthy-raft/seaworthy/server/servertest"
)

// Steps bound the scripts of these tests. The wall time of an overloaded machine must not.
func init() { briefLimits.Time, fullLimits.Time = time.Minute, time.Hour }

// array encodes a command for RedisClient.Send, which adds the last CRLF.
func array(args ...string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "*%d", len(args))
	for _, a := range args {
		fmt.Fprintf(&b, "\r\n$%d\r\n%s", len(a), a)
	}
	return b.String()
}

func eval(source string, rest ...string) string {
	return array(append([]string{"EVAL", source}, rest...)...)
}

type exchange struct{ command, want string }

// expectReplies sends each command, and expects a reply that matches want, in which "…" stands for any text.
func expectReplies(t *testing.T, c *testkit.RedisClient, all []exchange) {
	t.Helper()
	for _, e := range all {
		if got := c.Do(e.command); !matchesReply(got, e.want) {
			t.Errorf("%.200q\n got %.300q\nwant %.300q", e.command, got, e.want)
		}
	}
}

func matchesReply(got, want string) bool {
	head, tail, open := strings.Cut(want, "…")
	return got == want || (open && strings.HasPrefix(got, head) && strings.HasSuffix(got, tail))
}

const unlock = `if redis.call("get", KEYS[1]) == ARGV[1] then return redis.call("del", KEYS[1]) end return 0`

func TestScriptCommands(t *testing.T) {
	t.Parallel()
	addresses, apis, servers := startRedis(t, 1, store.Options{})
	awaitUpgrade(servers)
	sha, set := lua.SHA([]byte(unlock)), `redis.call("set", "a", "1") `
	expectReplies(t, testkit.DialRedis(t, addresses[0]), []exchange{
		{"EVALSHA " + sha + " 1 lock mine", "-NOSCRIPT No matching script. Please use EVAL."},
		{array("SCRIPT", "LOAD", unlock), "$40 " + sha},
		{"SCRIPT EXISTS " + sha + " other", "*2 :1 :0"},
		{"SET lock mine NX PX 600000", "+OK"},
		{"EVALSHA " + sha + " 1 lock yours", ":0"},
		{"EVALSHA_RO " + sha + " 1 lock mine", "-ERR Write commands are not allowed from read-only scripts.…"},
		{eval("#!lua flags=no-writes\n"+set, "0"), "-ERR Write commands are not allowed from read-only scripts.…"},
		{"EVALSHA " + strings.ToUpper(sha) + " 1 lock mine", ":1"},
		{"SCRIPT FLUSH", "+OK"},
		{"EVALSHA " + sha + " 1 lock mine", "-NOSCRIPT…"},
		{eval(unlock, "1", "lock", "mine"), ":0"},
		{"EVALSHA " + sha + " 1 lock mine", ":0"},
		{eval("return #redis.call('time')", "0"), ":2"},
		{eval("return redis.call('keys', '*')", "0"), "-ERR This Redis command is not allowed from script…"},
		{eval("return redis.call('eval', 'return 1', 0)", "0"), "-ERR This Redis command is not allowed from script…"},
		{eval("return redis.call('hset', 'h', 'f', 1)", "0"), "-ERR Unknown Redis command called from script…"},

		// A refusal of the server undoes the script's writes, and the script cannot catch it.
		{eval(set+"pcall(function() while true do end end)", "0"), "-ERR the script has exceeded its time…nothing was done"},
		{eval(set+"pcall(string.rep, 'x', 1e9)", "0"), "-ERR the script has exceeded its memory…nothing was done"},
		{eval(set+"redis.pcall('set', 'b', ('x'):rep(600000))", "0"), "-ERR too large…nothing was done"},
		{eval(set+"for i = 1, 3 do redis.call('set', i, ('x'):rep(500000)) end", "0"), "-ERR a transaction may…nothing was done"},
		{eval(set+"return ('x'):rep(9e6)", "0"), "-ERR the script's reply…nothing was done"},
		{"EXISTS a", ":0"},
		// An error of the script keeps them, as in Redis.
		{eval(set+"error('stop')", "0"), "-ERR user_script:1: stop script: …"},
		{"GETDEL a", "$1 1"},
		// A script that starts again with the full limits takes effect once.
		{eval("redis.call('incr', 'n') for i = 1, 1e5 do end return redis.call('incr', 'n')", "0"), ":2"},
		{eval("for i = 1, 1000 do redis.call('set', 'k' .. i, i) end return redis.call('get', 'k999')", "0"), "$3 999"},

		{"MULTI", "+OK"},
		{"SET lock mine", "+QUEUED"},
		{eval(unlock, "1", "lock", "mine"), "+QUEUED"},
		{eval("redis.call('incr', 'n') for i = 1, 1e5 do end return redis.call('incr', 'n')", "1", "n"), "+QUEUED"},
		{"EXISTS lock", "+QUEUED"},
		{"EXEC", "*4 +OK :1 :4 :0"},
		{"BEGIN", "+OK"},
		{eval("return redis.call('incr', 'n')", "0"), ":5"},
		{eval("redis.call('incr', 'n') string.rep('x', 1e9)", "0"), "-ERR the script has exceeded its memory…"},
		{"GET n", "$1 5"},
		{"ROLLBACK", "+OK"},
		{"GET n", "$1 4"},
		{"MULTI", "+OK"},
		{"INCR n", "+QUEUED"},
		{eval("string.rep('x', 1e9)", "0"), "+QUEUED"},
		{"EXEC", "-ERR the script has exceeded its memory…nothing was done"},
		{"GET n", "$1 4"},
		{eval("return {verbatim_string = {format = 'txt', string = 'hi'}}", "0"), "$2 hi"},
	})
	if used := apis[0].budget.Used(); used != 0 {
		t.Errorf("%d bytes are left", used)
	}
}

// Scripts in a pipeline keep their order among each other and with other commands, also if one must run alone.
func TestScriptsInPipeline(t *testing.T) {
	t.Parallel()
	addresses, _, _ := startRedis(t, 1, store.Options{})
	c := testkit.DialRedis(t, addresses[0])
	add := eval("return redis.call('incr', KEYS[1])", "1", "n")
	long := eval("for i = 1, 1e5 do end return redis.call('incr', KEYS[1])", "1", "n")
	refused := eval("redis.call('incr', KEYS[1]) string.rep('x', 1e9)", "1", "n")
	all := []exchange{{add, ":1"}, {add, ":2"}, {"INCR n", ":3"}, {add, ":4"}, {long, ":5"}, {refused, "-ERR the script…"},
		{"EVALSHA none 0", "-NOSCRIPT…"}, {add, ":6"}, {"EVAL", "-ERR wrong number…"}, {add, ":7"}, {"MULTI", "+OK"},
		{add, "+QUEUED"}, {"EXEC", "*1 :8"}, {add, ":9"}, {"*x", "-ERR Protocol error…"}}
	var commands []string
	for _, e := range all {
		commands = append(commands, e.command)
	}
	c.Send(strings.Join(commands, "\r\n"))
	for i, e := range all {
		if got := c.Reply(); !matchesReply(got, e.want) {
			t.Errorf("reply %d is %q, want %q", i, got, e.want)
		}
	}
}

// Clients at all replicas add to one key by reading and writing it. Each gets a different number, and no error.
func TestScriptsOnOneKey(t *testing.T) {
	testsize.Slow(t)
	t.Parallel()
	addresses, apis, servers := startRedis(t, 3, store.Options{})
	awaitUpgrade(servers)
	const clients = 64
	rounds := testsize.Pick(10, 100)
	const add = `local n = (redis.call("get", "n") or 0) + 1 redis.call("set", "n", n, "px", 3600000) return n`
	counts := make([][]int, clients)
	var running sync.WaitGroup
	for i := range clients {
		c := testkit.DialRedis(t, addresses[i%len(addresses)])
		keys := [][]string{{"1", "n"}, {"0"}, {"2", fmt.Sprint("own", i), "n"}, {"1", fmt.Sprint("own", i)}}[i%4]
		running.Go(func() {
			for len(counts[i]) < rounds {
				inMulti := i%5 == 0
				if inMulti {
					c.Do("MULTI")
				}
				got := c.Do(eval(add, keys...))
				if inMulti {
					got = strings.TrimPrefix(c.Do("EXEC"), "*1 ")
				}
				n, err := strconv.Atoi(got[1:])
				if err != nil {
					t.Error(got)
					return
				}
				counts[i] = append(counts[i], n)
			}
		})
	}
	running.Wait()
	for i, n := range slices.Sorted(slices.Values(slices.Concat(counts...))) {
		if n != i+1 {
			t.Fatalf("the reply %d is %d", i+1, n)
		}
	}
	for _, api := range apis {
		api.scripts.lanes.mu.Lock()
		if n := len(api.scripts.lanes.byKey); n != 0 {
			t.Errorf("%d keys still lead to a lane", n)
		}
		api.scripts.lanes.mu.Unlock()
	}
}

// While long scripts occupy all their interpreters, and another one waits for its turn, brief scripts on the same key
// are served.
func TestLongScriptsBlockNobody(t *testing.T) {
	testsize.Slow(t)
	t.Parallel()
	addresses, apis, _ := startRedis(t, 1, store.Options{})
	long := &apis[0].scripts.long
	for range cap(long.slots) {
		long.slots <- struct{}{}
	}
	slow, other := testkit.DialRedis(t, addresses[0]), testkit.DialRedis(t, addresses[0])
	slow.Send(eval("redis.call('incrby', KEYS[1], 1000) while true do end", "1", "n"))
	for i := range 50 {
		expectReplies(t, other, []exchange{{eval("return redis.call('incr', KEYS[1])", "1", "n"), fmt.Sprint(":", i+1)}})
	}
	<-long.slots
	if got := slow.Reply(); !strings.HasPrefix(got, "-ERR the script has exceeded its time") {
		t.Error(got)
	}
	expectReplies(t, other, []exchange{{"GET n", "$2 50"}})
}

// Plain writes at the other replicas yield to a script that keeps losing against them.
func TestPlainWritesDoNotStarveScripts(t *testing.T) {
	testsize.Slow(t)
	t.Parallel()
	addresses, _, servers := startRedis(t, 3, store.Options{})
	awaitUpgrade(servers)
	const writers, scripts = 16, 10
	var stop atomic.Bool
	var writes atomic.Int64
	var running sync.WaitGroup
	for i := range writers {
		c := testkit.DialRedis(t, addresses[i%2])
		running.Go(func() {
			for ; !stop.Load(); writes.Add(1) {
				expectReplies(t, c, []exchange{{"INCR n", ":…"}})
			}
		})
	}
	c := testkit.DialRedis(t, addresses[2])
	add := eval("for i = 1, 4e4 do end return redis.call('set', KEYS[1], (redis.call('get', KEYS[1]) or 0) + 1)", "1", "n")
	for i := 0; i < scripts && !t.Failed(); i++ {
		expectReplies(t, c, []exchange{{add, "+OK"}})
	}
	stop.Store(true)
	running.Wait()
	expectReplies(t, c, []exchange{{"INCRBY n 0", fmt.Sprint(":", writes.Load()+scripts)}})
}

// jobsOf returns a job for each script, on the key n.
func jobsOf(r *Server, sources ...string) (jobs []*job) {
	for _, source := range sources {
		c := &clientConn{server: r, share: r.service.NewShare()}
		jobs = append(jobs, c.newJob([]evaluation{c.parseEval([][]byte{[]byte("eval"), []byte(source), []byte("1"), []byte("n")})}))
	}
	return jobs
}

// However many clients send runaway scripts, equal or different ones, a round tries only two.
func TestRoundSkipsRepeatedRunaways(t *testing.T) {
	t.Parallel()
	_, apis, _ := startRedis(t, 1, store.Options{})
	for round, variants := range []int{1, 10} {
		var sources []string
		for i := range 10 {
			sources = append(sources, fmt.Sprint("while true do end -- ", i%variants))
		}
		jobs := jobsOf(apis[0], append(sources, "return redis.call('incr', 'n')")...)
		newCommitter(apis[0], &apis[0].scripts.brief).round(jobs)
		for i, j := range jobs[:10] {
			if tried := len(j.starts) > 0; tried != (i < 2) || j.err != errScriptAlone {
				t.Errorf("runaway %d: tried %v, %v", i, tried, j.err)
			}
		}
		if j := jobs[10]; j.err != nil || string(j.out.Bytes) != fmt.Sprintf(":%d\r\n", round+1) {
			t.Errorf("the brief script: %q, %v", j.out.Bytes, j.err)
		}
	}
}

// A script that leaves its lane keeps no reference to the arguments of another client, whose buffer is reused.
func TestLeavingScriptOwnsItsKeys(t *testing.T) {
	t.Parallel()
	_, apis, _ := startRedis(t, 1, store.Options{})
	jobs := jobsOf(apis[0], "return 1", "while true do end")
	newCommitter(apis[0], &apis[0].scripts.brief).round(jobs)
	for _, j := range jobs {
		j.scripts[0].keys[0][0] = '?'
	}
	if got := fmt.Sprintf("%q", jobs[1].seen); got != `["n"]` || jobs[1].err != errScriptAlone {
		t.Errorf("the script has seen the keys %s, and ended with %v", got, jobs[1].err)
	}
}

// A script whose deadline has passed because of other scripts does not report that a healthy cluster is down.
func TestLateScriptReportsNoOutage(t *testing.T) {
	t.Parallel()
	_, apis, _ := startRedis(t, 1, store.Options{})
	jobs := jobsOf(apis[0], "return redis.call('incr', 'n')", "return redis.call('incr', 'undeclared')")
	m := newCommitter(apis[0], &apis[0].scripts.brief)
	m.round(jobs[:1])
	jobs[1].deadline = time.Now()
	m.round(jobs[1:])
	if jobs[1].err != nil && jobs[1].err != error(errScriptsBusy) {
		t.Error(errorReply(jobs[1].err))
	}
}

func TestScriptCacheEvictsLeastRecentlyUsed(t *testing.T) {
	var cache scriptCache
	for _, sha := range []string{"a", "b", "a", "c", "d"} {
		if cache.find(sha) == nil {
			cache.add(&lua.Program{SHA: sha, Bytes: cacheBytesMax / 3})
		}
	}
	for sha, want := range map[string]bool{"a": true, "b": false, "c": true, "d": true} {
		if got := cache.find(sha) != nil; got != want {
			t.Errorf("%s is cached: %v", sha, got)
		}
	}
}

func TestManyKeys(t *testing.T) {
	testsize.Slow(t)
	t.Parallel()
	addresses, _, servers := startRedis(t, 1, store.Options{})
	awaitUpgrade(servers)
	const n = 10_000
	var keys, pairs, pages []string
	for i := range n {
		keys = append(keys, fmt.Sprintf("session:%060d", i))
		pairs = append(pairs, keys[i], "v")
	}
	with := func(name string, args []string) string { return array(append([]string{name}, args...)...) }
	c, page := testkit.DialRedis(t, addresses[0]), strings.Repeat("x", 20_000)
	for i := range 300 {
		pages = append(pages, fmt.Sprint("page:", i))
		expectReplies(t, c, []exchange{{array("SET", pages[i], page), "+OK"}})
	}
	expectReplies(t, c, []exchange{
		{with("MSET", pairs), "+OK"},
		{with("MSETNX", append([]string{"new", "v"}, pairs[:2000]...)), ":0"},
		{with("EXISTS", append([]string{"new", keys[0]}, keys...)), ":10001"},
		{with("MGET", keys), "*10000" + strings.Repeat(" $1 v", n)},
		{"MULTI", "+OK"},
		{with("UNLINK", keys[:1000]), "+QUEUED"},
		{with("EXISTS", keys[:2000]), "+QUEUED"},
		{"EXEC", "*2 :1000 :1000"},
		{with("DEL", append([]string{keys[n-1]}, keys...)), ":9000"},
		{with("DEL", slices.Repeat([]string{"k"}, 16_385)), "-" + errPartLarge},
		{with("MGET", pages[:60]), "*60" + strings.Repeat(" $20000 "+page, 60)},
		{with("MGET", pages), "-ERR a transaction may write 1 MiB and read 4 MiB…"},
		{with("MGET", slices.Repeat(pages[:1], 1000)), "-ERR the reply would have more than 8 MiB"},
		{with("EXISTS", pages[:60]), ":60"},
		{"BEGIN", "+OK"},
		{with("DEL", pages), ":300"},
		{"ROLLBACK", "+OK"},
		{eval("redis.call('del', unpack(KEYS)) string.rep('x', 1e9)", append([]string{"300"}, pages...)...), "-ERR the script has exceeded its memory…"},
		{with("DEL", pages[:60]), ":60"},
		{"MULTI", "+OK"},
		{with("UNLINK", pages), "+QUEUED"},
		{"EXEC", "*1 :240"},
		{"DBSIZE", ":0"},
	})
}

// olderMachine stands for a build that supports cluster version 3.
type olderMachine struct{ *kv.Machine }

func (m olderMachine) Versions() (current, supported uint32) {
	current, _ = m.Machine.Versions()
	return current, 3
}

// During a rolling upgrade, scripts and wide reads work, and a wide write is refused without effect.
func TestScriptsAndManyKeysBeforeTheUpgrade(t *testing.T) {
	t.Parallel()
	servers := servertest.Start(t, kv.New(kv.DefaultLimits()), olderMachine{kv.New(kv.DefaultLimits())})
	testleader.Hold(t, servers)
	addresses, _ := serveRedis(t, servers[:1], store.Options{}, time.Minute)
	var numbers []string
	for i := range 400 {
		numbers = append(numbers, fmt.Sprint(i))
	}
	many, large, refused := strings.Join(numbers, " "), strings.Repeat("x", kv.ValueBytesMax), "-ERR "+store.ErrNotWide.Message
	expectReplies(t, testkit.DialRedis(t, addresses[0]), []exchange{
		{eval("return redis.call('incr', KEYS[1])", "1", "7"), ":1"},
		{"MSET " + many, refused},
		{"DEL " + many, refused},
		{eval("for i = 1, 200 do redis.call('set', i, i) end", "0"), refused + nothingDone},
		{"EXISTS " + many, ":1"},
		{array("SET", "a", large), "+OK"},
		{array("SET", "b", large), "+OK"},
		{"DEL a b c", ":2"},
	})
}

// A replica waits for a claim of another one, but not forever: that one may have crashed.
func TestScriptsYieldToClaims(t *testing.T) {
	t.Parallel()
	addresses, apis, servers := startRedis(t, 1, store.Options{})
	awaitUpgrade(servers)
	c, key := testkit.DialRedis(t, addresses[0]), []byte("n")
	r, err := apis[0].service.Execute(t.Context(), &kv.Command{Op: kv.OpTxn, Claim: 2,
		Conditions: []kv.Condition{{Kind: kv.ConditionExists, Key: key}}, Writes: []kv.TxnWrite{{Op: kv.OpPut, Key: key}}},
		store.ExecOptions{})
	if err != nil || r.Status != kv.StatusConflict {
		t.Fatal(r, err)
	}
	began := time.Now() // the claim cannot expire before the next write advances log time
	expectReplies(t, c, []exchange{{eval("return redis.call('incr', KEYS[1])", "1", "n"), ":1"}})
	if waited := time.Since(began); waited < claimPatience {
		t.Errorf("the script has waited for only %v", waited)
	}
}

// A script that writes back the time to live that it has read does not extend the key's life.
func TestScriptKeepsDeadline(t *testing.T) {
	t.Parallel()
	addresses, apis, _ := startRedis(t, 1, store.Options{})
	c := testkit.DialRedis(t, addresses[0])
	deadline := func() uint64 {
		r, err := apis[0].service.Execute(t.Context(), &kv.Command{Op: kv.OpGet, Key: []byte("k")},
			store.ExecOptions{Share: new(apis[0].service.NewShare())})
		if err != nil {
			t.Fatal(err)
		}
		return r.Deadline
	}
	c.Do("SET k 0 PX 3600000")
	before := deadline()
	const rewrite = "local left = redis.call('pttl', KEYS[1]) for i = 1, 1e6 do end return redis.call('set', KEYS[1], 1, 'px', left)"
	expectReplies(t, c, slices.Repeat([]exchange{{eval(rewrite, "1", "k"), "+OK"}}, 3))
	if after := deadline(); after != before {
		t.Errorf("the deadline has moved from %d to %d", before, after)
	}
}
