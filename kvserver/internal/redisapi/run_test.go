package redisapi

import (
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testleader"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/store"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/testkit"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/server/servertest"
)

// pipe sends a pipeline, and returns its replies.
func pipe(c *testkit.RedisClient, commands ...string) (replies []string) {
	c.Send(strings.Join(commands, "\r\n"))
	for range commands {
		replies = append(replies, c.Reply())
	}
	return replies
}

// transaction returns the reply to the EXEC of some commands.
func transaction(c *testkit.RedisClient, commands ...string) string {
	return pipe(c, slices.Concat([]string{"MULTI"}, commands, []string{"EXEC"})...)[len(commands)+1]
}

// rivalMachine lets a rival win every race: while rival is set, the rival's write precedes each transaction in the log.
type rivalMachine struct {
	*kv.Machine
	rival        atomic.Pointer[kv.Command]
	once         bool // rival is cleared after its first write
	transactions atomic.Int64
	bytes        atomic.Int64 // of the transactions
}

func (m *rivalMachine) Apply(index, now uint64, command, reply []byte) []byte {
	var c kv.Command
	if kv.DecodeCommand(command, &c) == nil && c.Op == kv.OpTxn {
		m.transactions.Add(1)
		m.bytes.Add(int64(len(command)))
		if rival := m.rival.Load(); rival != nil {
			m.Machine.Apply(2*index-1, now, kv.AppendCommand(nil, rival), nil)
			if m.once {
				m.rival.Store(nil)
			}
		}
	}
	return m.Machine.Apply(2*index, now, command, reply)
}

func startWithRival(t *testing.T) (*testkit.RedisClient, *rivalMachine) {
	m := &rivalMachine{Machine: kv.New(kv.DefaultLimits())}
	servers := servertest.Start(t, m)
	awaitUpgrade(servers)
	addresses, _ := serveRedis(t, servers, store.Options{}, time.Minute)
	return testkit.DialRedis(t, addresses[0]), m
}

// batchedWrites lists the writes that share log entries. @ stands for a key.
var batchedWrites = []string{
	"SET @ 1", "SET @ 1 NX", "SET @ 1 XX", "SET @ 1 NX GET EX 1000", "SET @ 1 KEEPTTL", "SET @ 1 PXAT 4000000000000",
	"SET @ 1 IFEQ 1", "SETNX @ 1", "SETEX @ 1000 1", "PSETEX @ 1000000 1", "GETSET @ 1", "GETDEL @", "MSET @ 1 @b 1",
	"MSETNX @ 1 @b 1", "INCR @", "DECR @", "INCRBY @ 2", "DECRBY @ 2", "APPEND @ 1", "DEL @", "UNLINK @", "DELEX @",
	"DELEX @ IFEQ 1", "DELIFEQ @ 1", "PERSIST @", "EXPIRE @ 1000", "EXPIRE @ 0", "EXPIRE @ 1000 NX", "EXPIRE @ 1000 XX",
	"EXPIRE @ 9000 GT", "EXPIRE @ 9000 XX GT", "EXPIRE @ 1000 LT", "PEXPIRE @ 1000000", "EXPIREAT @ 4000000000", "EXPIREAT @ 1",
	"PEXPIREAT @ 4000000000000 XX", "GETEX @ EX 1000", "GETEX @ PXAT 4000000000000", "GETEX @ PERSIST",
}

// unbatchedWrites lists the commands for which the store has no operation, as docs/kvd/redis.md does.
var unbatchedWrites = []string{"incrbyfloat", "setrange", "rename", "renamenx", "copy"}

func TestWritesShareEntriesAndDoNotConflict(t *testing.T) {
	t.Parallel()
	for name, c := range commandTable() {
		tested := slices.ContainsFunc(batchedWrites, func(w string) bool { return strings.HasPrefix(strings.ToLower(w), name+" ") })
		if c.flags&flagWrite != 0 && c.do == nil && !tested && !slices.Contains(unbatchedWrites, name) {
			t.Errorf("%s is in neither list", name)
		}
	}

	c, m := startWithRival(t)
	for _, write := range batchedWrites {
		check := func(how string, entriesMax int64, commands ...string) {
			before := m.transactions.Load()
			replies := strings.Join(pipe(c, commands...), " ")
			entries := m.transactions.Load() - before
			if entries > entriesMax || strings.Contains(" "+replies, " -") {
				t.Fatalf("%s, %s: %d log entries, with the replies %.300s", write, how, entries, replies)
			}
		}

		// Every other key exists. A pipeline may arrive in several reads, each of which begins a batch.
		const keys, readsMax = 40, 4
		setup, pipeline := []string{"FLUSHDB"}, []string{}
		for i := range keys {
			setup = append(setup, fmt.Sprintf("SET k%d 1 EX 5000", 2*i))
			pipeline = append(pipeline, strings.ReplaceAll(write, "@", fmt.Sprint("k", i)))
		}
		pipe(c, setup...)
		check("in a pipeline", readsMax, pipeline...)

		hot := strings.ReplaceAll(write, "@", "hot")
		delta := oneIf(!strings.Contains(write, "IFEQ")) // a comparison does depend on the value
		m.rival.Store(&kv.Command{Op: kv.OpIncrement, Key: []byte("hot"), Delta: delta})
		for how, commands := range map[string][]string{
			"alone":                 {hot},
			"in a pipeline":         {hot, "INCR hot"},
			"in a transaction":      {"MULTI", hot, "INCR hot", "PTTL other", "EXEC"},
			"in a long transaction": slices.Concat([]string{"MULTI", hot}, slices.Repeat([]string{"INCR hot"}, 200), []string{"EXEC"}),
		} {
			c.Do("SET hot 1 EX 5000")
			check("contended, "+how, 1, commands...)
		}
		m.rival.Store(nil)
	}
}

// The replies are right although a key changes between the read for a decision and the commit.
func TestDecisionIsOvertaken(t *testing.T) {
	t.Parallel()
	c, m := startWithRival(t)
	key := []byte("k")
	put := kv.Command{Op: kv.OpPut, Key: key, Value: []byte("7")}
	for _, test := range []struct {
		setup          string
		rival          kv.Command
		commands, want string
	}{
		{"DEL k", put, "INCR n;SETNX k 1;GET k", ":1 :0 $1 7"},
		{"SET k 1", put, "INCR n;DELIFEQ k 1;GET k", ":1 :0 $1 7"},
		{"SET k 1", put, "INCR n;SET k 2 NX GET", ":1 $1 7"},
		{"SET k 1", kv.Command{Op: kv.OpDelete, Key: key}, "INCR n;SET k 2 XX;GET k", ":1 $-1 $-1"},
		{"SET k 1", kv.Command{Op: kv.OpExpire, Key: key, TTL: kv.ExpiresAt(9e12), Clock: 1}, "INCR n;EXPIRE k 1000 LT", ":1 :1"},
	} {
		for _, queued := range []bool{false, true} {
			pipe(c, "DEL n", test.setup)
			m.rival.Store(&test.rival)
			commands := strings.Split(test.commands, ";")
			var got string
			if queued {
				_, got, _ = strings.Cut(transaction(c, commands...), " ")
			} else {
				got = strings.Join(pipe(c, commands...), " ")
			}
			m.rival.Store(nil)

			if got != test.want {
				t.Errorf("%s, queued %v: got %q, want %q", test.commands, queued, got, test.want)
			}
			if c.Do("PEXPIRETIME k") == ":9000000000000" {
				t.Errorf("%s, queued %v: the key has kept the rival's expiry time", test.commands, queued)
			}
		}
	}
}

// Of the pipelines that race for the same keys, exactly one gets each key.
func TestPipelinedLocksHaveOneOwner(t *testing.T) {
	t.Parallel()
	const keys = 300
	addresses, _, _ := startRedis(t, 3, store.Options{})
	var owners [keys]atomic.Int64
	var clients sync.WaitGroup
	for _, address := range addresses {
		c, order := testkit.DialRedis(t, address), rand.Perm(keys)
		clients.Go(func() {
			var pipeline strings.Builder
			for _, key := range order {
				fmt.Fprintf(&pipeline, "SETNX %d 1\r\n", key)
			}
			_, _ = io.WriteString(c.Conn, pipeline.String()) // the replies report a failure
			for _, key := range order {
				reply, err := testkit.ReadReply(c.In)
				if reply == ":1\r\n" {
					owners[key].Add(1)
				} else if reply != ":0\r\n" {
					t.Error(reply, err)
				}
			}
		})
	}
	clients.Wait()
	for key := range owners {
		if n := owners[key].Load(); n != 1 {
			t.Errorf("key %d has %d owners", key, n)
		}
	}
}

// firstMachine stands for a build that supports only cluster version 1.
type firstMachine struct{ *kv.Machine }

func (firstMachine) Versions() (current, supported uint32) { return 1, 1 }

// Pipelines and transactions of conditional writes get the replies that the commands get one by one, at any cluster version.
func TestBatchesMatchSingleCommands(t *testing.T) {
	t.Parallel()
	old := servertest.Start(t, kv.New(kv.DefaultLimits()), firstMachine{kv.New(kv.DefaultLimits())})
	testleader.Hold(t, old)
	latest := testkit.Start(t, 1)
	awaitUpgrade(latest)
	addresses, _ := serveRedis(t, []*server.Server{old[0], latest[0]}, store.Options{}, time.Minute)

	r := commandsOf{rand.New(rand.NewPCG(1, 2))}
	for _, address := range addresses {
		c := testkit.DialRedis(t, address)
		for _, length := range []int{1, 2, 3, 5, 8, 8, 8, 20, 20, 20, 200} {
			var commands []string
			for range length {
				key, seconds := r.one("a", "b"), 10_000+r.Int64N(1<<30)
				option := r.one("", "NX", "XX", "GT", "LT")
				commands = append(commands, strings.ReplaceAll(r.one("SETNX @ 1", "SET @ 2 XX GET", "SET @ x IFEQ 3", "DELIFEQ @ 2",
					"MSETNX a 1 b 2", "INCR @", "DEL @", "PERSIST @", "GET @", fmt.Sprint("EXPIRE @ ", seconds, " ", option),
					fmt.Sprint("EXPIREAT @ ", time.Now().Unix()+seconds, " ", option)), "@", key))
			}

			finish := func() string { return fmt.Sprint(pipe(c, "PERSIST a", "PERSIST b", "GETDEL a", "GETDEL b")) }
			var single []string
			for _, command := range commands {
				single = append(single, c.Do(command))
			}
			want := strings.Join(single, " ") + finish()
			if got := strings.Join(pipe(c, commands...), " ") + finish(); got != want {
				t.Errorf("the pipeline %q:\n got %s\nwant %s", commands, got, want)
			}
			if _, got, _ := strings.Cut(transaction(c, commands...)+finish(), " "); got != want {
				t.Errorf("the transaction %q:\n got %s\nwant %s", commands, got, want)
			}
		}
	}
}

// An increment after an expiry time that has just passed on the store's clock is answered with the value that it has stored.
func TestKeyExpiresWithinAPipeline(t *testing.T) {
	t.Parallel()
	addresses, _, servers := startRedis(t, 1, store.Options{Now: func() time.Time { return time.Now().Add(5 * time.Second) }})
	awaitUpgrade(servers)
	c := testkit.DialRedis(t, addresses[0])
	got := pipe(c, "SET n 5", fmt.Sprint("PEXPIREAT n ", time.Now().UnixMilli()+1000), "INCR n")
	if !slices.Equal(got, []string{"+OK", ":1", ":1"}) {
		t.Errorf("got %q", got)
	}
}

// Batches with conditions respect the quota and the bounds on replies, and fail only the commands that exceed them.
func TestConditionalBatchesAtTheLimits(t *testing.T) {
	t.Parallel()
	addresses, _, servers := startRedis(t, 1, store.Options{QuotaBytes: 3*kv.ValueBytesMax + 4*(kv.KeyOverheadBytes+2)})
	awaitUpgrade(servers)
	c, large := testkit.DialRedis(t, addresses[0]), strings.Repeat("x", kv.ValueBytesMax)

	got := transaction(c, append([]string{array("SET", "a", large)}, slices.Repeat([]string{"GET a"}, 200)...)...)
	if !strings.HasPrefix(got, "-ERR") {
		t.Errorf("replies of 100 MiB: got %.100q", got)
	}

	pipe(c, array("SET", "a", large), array("SET", "b", large), array("SET", "c", large))
	replies := pipe(c, "SETNX a 1", "SETNX b 1", "SETNX c 1", "SETNX d 1", "SETNX e 1", "SETNX d 2",
		"EXPIRE a 1000", "EXPIRE b 1000 LT", "EXPIRE c 1000 GT", "EXPIRE e 1000")
	for i, want := range strings.Fields(":0 :0 :0 :1 -OOM :0 :1 :1 :0 :0") {
		if !strings.HasPrefix(replies[i], want) {
			t.Errorf("reply %d: got %q, want %q", i, replies[i], want)
		}
	}
}
