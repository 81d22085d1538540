package redisapi

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/servicekit/kvapi"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/kv/bolt"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/store"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/testkit"
)

const (
	// trialQuota is the quota of a comparison, and trialKeys the number of keys that its commands use.
	trialQuota = 4000
	trialKeys  = 10
)

// neverFits is refused whatever the other commands of its batch delete.
var neverFits = "SET huge " + strings.Repeat("x", trialQuota)

// In these commands, @ stands for a key, $ for a value, and # for a time to live that no other command has.
var (
	quotaWrites = []string{
		"SET @ $", "SET @ $", "SET @ $ NX", "SET @ $ XX", "SET @ $ GET", "SET @ $ NX GET EX #", "SET @ $ KEEPTTL",
		"SET @ $ EXAT 1", "SET @ $ EXAT tomorrow", "SET @ $ IFEQ 9", "SETNX @ $", "SETEX @ # $", "GETSET @ $", "MSET @ $ @ $",
		"MSETNX @ $ @ $", "INCR @", "INCR @", "DECR @", "INCRBY @ 991", "DECRBY @ 100", "APPEND @ 9", "APPEND @ $", "DEL @",
		"DEL @ @", "GETDEL @", "DELEX @ IFEQ 9", "EXPIRE @ #", "EXPIRE @ # NX", "EXPIRE @ # XX", "EXPIRE @ -1", "EXPIREAT @ 1",
		"PERSIST @", "GETEX @ EX #", "GETEX @ PXAT 1",
	}
	quotaReads  = []string{"GET @", "MGET @ @", "EXISTS @ @", "STRLEN @", "TTL @", "SET @"}
	quotaOthers = []string{
		"MULTI;SET @ $;DEL @;EXEC", "MULTI;INCR @;SET @ $ NX;EXEC", "INCRBYFLOAT @ 0.5", "RENAME @ @", "COPY @ @", "PING",
	}
	quotaValues = []string{"9", "99", "-1", "100", "999", "text", strings.Repeat("v", 40), strings.Repeat("v", 150)}
)

// quotaStep is a command, or a transaction whose commands are separated by semicolons.
type quotaStep struct {
	commands       string
	batched, write bool
}

// quotaTrial is a pipeline, and the state in which it begins.
type quotaTrial struct {
	setup []string
	room  int // below the quota
	steps []quotaStep
	// strict is set if every batch begins with neverFits, so that none is accepted for its net effect.
	strict bool
}

func drawQuotaTrial(seed uint64) quotaTrial {
	r := rand.New(rand.NewPCG(seed, 0))
	pick := func(list []string) string { return list[r.IntN(len(list))] }
	seconds := 1000
	fill := func(form string) string {
		words := strings.Fields(strings.ReplaceAll(form, ";", " ; "))
		for i, word := range words {
			switch word {
			case "@":
				words[i] = fmt.Sprint("k", r.IntN(trialKeys))
			case "$":
				words[i] = pick(quotaValues)
			case "#":
				seconds += 100
				words[i] = fmt.Sprint(seconds)
			}
		}
		return strings.Join(words, " ")
	}

	const newKey = kv.KeyOverheadBytes + len("k0") + 1 // with the shortest value
	rooms := []int{-500, -newKey, -1, 0, 0, 1, 2, newKey - 1, newKey, newKey + 1, 300}
	q := quotaTrial{setup: []string{"FLUSHDB"}, room: rooms[r.IntN(len(rooms))], strict: seed%2 == 0}
	for range trialKeys * 2 / 3 {
		q.setup = append(q.setup, fill(pick([]string{"SET @ $", "SET @ 9", "SET @ $ EX #", "SET @ $ PX 50"})))
	}

	for begins := true; len(q.steps) < batchCallsMax-2; {
		if begins && q.strict {
			q.steps = append(q.steps, quotaStep{neverFits, true, true})
		}
		switch n := r.IntN(100); {
		case n < 2:
			q.steps = append(q.steps, quotaStep{fill(pick(quotaOthers)), false, true})
		case n < 15:
			q.steps = append(q.steps, quotaStep{fill(pick(quotaReads)), true, false})
		default:
			q.steps = append(q.steps, quotaStep{fill(pick(quotaWrites)), true, true})
		}
		begins = !q.steps[len(q.steps)-1].batched
	}
	return q
}

// quotaStore is one store, with a client that observes trialQuota and one that has no quota.
type quotaStore struct {
	t          *testing.T
	machine    *rivalMachine
	service    *store.Service
	full, free *testkit.RedisClient
}

func startQuotaStore(t *testing.T, m *kv.Machine) *quotaStore {
	s := &quotaStore{t: t, machine: &rivalMachine{Machine: m}}
	replica := testkit.StartBubble(t, s.machine).Servers[0]
	limited := serveInBubble(t, replica, store.Options{QuotaBytes: trialQuota})
	s.service = limited.service
	s.full = connectTo(t, limited)
	s.free = connectTo(t, serveInBubble(t, replica, store.Options{}))
	return s
}

func (s *quotaStore) size() int { return int(s.service.Usage(s.t.Context()).Bytes) }

// reset runs the setup, lets its short-lived keys expire, and fills the store until that much room is left.
func (s *quotaStore) reset(setup []string, room int) {
	pipe(s.free, setup...)
	time.Sleep(time.Second)
	ballast := trialQuota - room - s.size() - kv.KeyOverheadBytes - len("ballast")
	s.free.Do("SET ballast " + strings.Repeat("x", ballast))
	if s.size() != trialQuota-room {
		s.t.Fatalf("the store has %d bytes, want %d bytes of free quota", s.size(), room)
	}
}

func (s *quotaStore) state() string {
	var reads []string
	for i := range trialKeys {
		reads = append(reads, fmt.Sprint("GET k", i), fmt.Sprint("TTL k", i))
	}
	return fmt.Sprint(pipe(s.free, reads...), s.size())
}

// sendSteps sends one pipeline, and returns the last reply of each step.
func sendSteps(c *testkit.RedisClient, steps ...quotaStep) (last []string) {
	tomorrow := fmt.Sprint(time.Now().Add(24 * time.Hour).Unix())
	var commands []string
	for _, step := range steps {
		commands = append(commands, strings.Split(strings.ReplaceAll(step.commands, "tomorrow", tomorrow), ";")...)
	}
	replies := pipe(c, commands...)
	for _, step := range steps {
		n := strings.Count(step.commands, ";")
		last = append(last, replies[n])
		replies = replies[n+1:]
	}
	return last
}

func isOOM(reply string) bool { return strings.HasPrefix(reply, "-OOM") }

// compare sends the steps of a trial one by one, and expects the replies that its pipeline has got. Unless the trial is strict,
// the pipeline may have accepted a write whose space later commands free before the next refusal.
func (s *quotaStore) compare(q quotaTrial, got []string) error {
	owed := false // such a write has been accepted
	limit := 0    // the size to which the store must return then
	for i, step := range q.steps {
		if owed && (isOOM(got[i]) || !step.batched) {
			return fmt.Errorf("before step %d, a write was accepted without room", i)
		}
		if !owed {
			limit = max(limit, s.size(), trialQuota) // its batch may have begun earlier
		}

		want := sendSteps(s.full, step)[0]
		if isOOM(want) && !isOOM(got[i]) && !q.strict {
			owed = true
			want = sendSteps(s.free, step)[0]
		}
		if got[i] != want {
			return fmt.Errorf("step %d, %.40s: got %.60q, and alone %.60q", i, step.commands, got[i], want)
		}
		owed = owed && s.size() > limit
	}
	if owed {
		return fmt.Errorf("the store has grown to %d bytes", s.size())
	}
	return nil
}

// entriesMax allows an entry for each series of accepted writes, and a few for each command that splits a batch anyway.
func (q quotaTrial) entriesMax(replies []string) int64 {
	const firstAttempt = 1
	const perSplit = 3 // its own entry, an attempt that fails, and a batch that is shortened after that
	entries, inSeries := firstAttempt, false
	for i, step := range q.steps {
		switch {
		case step.batched && isOOM(replies[i]):
			inSeries = false
		case !step.batched || (step.write && strings.HasPrefix(replies[i], "-")):
			entries += perSplit
			inSeries = false
		case step.write && !inSeries:
			entries++
			inSeries = true
		}
	}
	return int64(entries)
}

// Below, at and above the quota, a pipeline gets the replies and leaves the state that its commands do one by one. Its
// refusals take no log entries.
func TestPipelinesAtTheQuota(t *testing.T) {
	t.Parallel()
	for name, open := range map[string]func(t *testing.T) *kv.Machine{
		"btree": func(*testing.T) *kv.Machine { return kv.New(kv.DefaultLimits()) },
		"bbolt": func(t *testing.T) *kv.Machine {
			engine, err := bolt.Open(filepath.Join(testsize.TempDir(t), "keys.db"))
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = engine.Close() })
			return kv.NewOn(kv.DefaultLimits(), engine)
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := startQuotaStore(t, open(t))
			pipe(s.full, slices.Repeat([]string{neverFits}, 30)...) // the read buffer grows to hold a pipeline
			var refusals, entries int64
			for seed := range testsize.Pick[uint64](12, 100) {
				q := drawQuotaTrial(seed)
				s.reset(q.setup, q.room)
				var got []string
				cost := s.machine.costOf(func() { got = sendSteps(s.full, q.steps...) })
				state := s.state()
				if most := q.entriesMax(got); cost.entries > most {
					t.Errorf("%s, seed %d: %d log entries, want at most %d", name, seed, cost.entries, most)
				}

				s.reset(q.setup, q.room)
				err := s.compare(q, got)
				if err != nil {
					t.Errorf("%s, seed %d: %v", name, seed, err)
				} else if want := s.state(); state != want {
					t.Errorf("%s, seed %d: the state is\n%s, and one by one\n%s", name, seed, state, want)
				}
				refusals += int64(strings.Count(fmt.Sprint(got), "-OOM"))
				entries += cost.entries
			}
			t.Logf("%s: %d refusals, %d entries", name, refusals, entries)
			if refusals == 0 {
				t.Error("no command was refused")
			}
		})
	}
}

// Commands without effect take no entry between refusals, and a lock keeps its reserve.
func TestRefusalsTakeNoEntries(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := startQuotaStore(t, kv.New(kv.DefaultLimits()))
		s.reset([]string{"SET text x"}, 0)
		commands := forKeys(16, "INCR @", "EXPIRE @ 60", "EXPIRE @ 60 GT", "GET @", "SETNX text 1", "INCR text", "DEL @")
		pipe(s.full, slices.Repeat(commands, 4)...) // the read buffer grows to hold a pipeline

		var replies []string
		cost := s.machine.costOf(func() { replies = pipe(s.full, commands...) })
		if refused := strings.Count(fmt.Sprint(replies), "-OOM"); cost.entries > 3 || refused != 16 {
			t.Errorf("%d entries, and %d refusals", cost.entries, refused)
		}

		replies = pipe(s.full, "SET a 1", array("SET", "lock", strings.Repeat("00", kvapi.LockIDBytes)+" me", "EX", "60"), "SET b 1")
		if !isOOM(replies[0]) || replies[1] != "+OK" || !isOOM(replies[2]) {
			t.Errorf("a lock between two refusals: %q", replies)
		}
	})
}

// lateRival lets a rival's write precede a later transaction.
type lateRival struct {
	rivalMachine
	write  kv.Command
	before atomic.Int64 // the number of that transaction
}

func (m *lateRival) Apply(index, now uint64, command, reply []byte) []byte {
	if m.transactions.Load()+1 == m.before.Load() {
		m.rival.Store(&m.write)
	}
	return m.rivalMachine.Apply(index, now, command, reply)
}

// Whenever another client frees or takes the room, the replies show that at one point of the pipeline.
func TestRefusalsKeepThePipelinesOrder(t *testing.T) {
	t.Parallel()
	const pairs = 6
	ballast := strings.Repeat("x", trialQuota)
	mark := kv.TxnWrite{Op: kv.OpPut, Key: []byte("n"), Value: []byte("200")}
	for _, frees := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			setup, change := "MSET n 100", kv.TxnWrite{Op: kv.OpPut, Key: []byte("ballast"), Value: []byte(ballast)}
			if frees {
				setup += " ballast " + ballast
				change = kv.TxnWrite{Op: kv.OpDelete, Key: []byte("ballast")}
			}
			m := &lateRival{write: kv.Command{Op: kv.OpTxn, Writes: []kv.TxnWrite{change, mark}}}
			m.Machine = kv.New(kv.DefaultLimits())
			m.once = true
			replica := testkit.StartBubble(t, m).Servers[0]
			free := connectTo(t, serveInBubble(t, replica, store.Options{}))
			full := connectTo(t, serveInBubble(t, replica, store.Options{QuotaBytes: trialQuota}))

			for turn := range int64(pairs) {
				pipe(free, "FLUSHDB", setup)
				m.before.Store(m.transactions.Load() + 1 + turn)
				replies := pipe(full, forKeys(pairs, "INCR n", "SET @ 1", "INCR n", neverFits+ballast)...)
				if m.transactions.Load() < m.before.Load() {
					t.Fatalf("the rival has had no turn %d", turn)
				}
				for step := range slices.Chunk(replies, 4) {
					earlier, later := step[0] >= ":200", step[2] >= ":200" // whether each INCR has followed the rival
					if earlier == later && isOOM(step[1]) != (earlier != frees) {
						t.Errorf("the rival frees room: %t, in turn %d: the replies are %.20q", frees, turn, step)
					}
				}
			}
		})
	}
}
