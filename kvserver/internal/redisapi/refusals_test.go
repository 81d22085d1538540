package redisapi

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/store"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/testkit"
)

// copiesMax bounds the bytes that a pipeline logs, as a multiple of those of its commands alone.
const copiesMax = 6

// logCost is what commands have added to the log.
type logCost struct{ entries, bytes int64 }

func (m *rivalMachine) costOf(send func()) logCost {
	entries, bytes := m.transactions.Load(), m.bytes.Load()
	send()
	return logCost{m.transactions.Load() - entries, m.bytes.Load() - bytes}
}

// forKeys repeats commands for n keys, for which @ stands.
func forKeys(n int, commands ...string) (all []string) {
	for i := range n {
		for _, command := range commands {
			all = append(all, strings.ReplaceAll(command, "@", fmt.Sprintf("a-key-as-long-as-a-session-id:%03d", i)))
		}
	}
	return all
}

// A pipeline whose batches are refused gets the replies that its commands get one by one, at a cost in proportion to theirs.
func TestRefusedBatchesCostLinearly(t *testing.T) {
	t.Parallel()
	const keys = 32
	type row struct {
		refusal  string
		full     bool
		commands []string // for each key
		entries  int64    // for each key
	}
	rows := []row{
		{"-OOM", true, []string{"SET @ 1"}, 1},
		{"-OOM", true, []string{"INCR @", "EXPIRE @ 60"}, 1},
		{"-OOM", true, []string{"INCR @", "EXPIRE @ 60 GT", "GET @"}, 1},
		{"-OOM", true, []string{"INCR @", "DECR highest", "EXPIRE highest 60"}, 3},
		{"not an integer", false, []string{"INCR text"}, 1},
		{"overflow", false, []string{"INCR highest"}, 1},
		{"maximum allowed size", false, []string{"APPEND long 1"}, 2}, // two such values also exceed one reply
		{"not an integer", false, []string{"INCR text", "INCR @", "INCR @", "INCR @"}, 3},
		{":524288", false, []string{"SET @ 1", "STRLEN long"}, 3}, // the values exceed one reply
	}
	for _, write := range batchedWrites {
		rows = append(rows, row{"-OOM", true, []string{write, "INCR @n"}, 2},
			row{"not an integer", false, []string{write, "INCR text"}, 3})
	}

	synctest.Test(t, func(t *testing.T) {
		m := &rivalMachine{Machine: kv.New(kv.DefaultLimits())}
		s := testkit.StartBubble(t, m).Servers[0]
		free := connectTo(t, serveInBubble(t, s, store.Options{}))
		full := connectTo(t, serveInBubble(t, s, store.Options{QuotaBytes: 1}))
		for _, row := range rows {
			c, commands := free, forKeys(keys, row.commands...)
			if row.full {
				c = full
			}
			reset := func() {
				pipe(free, "FLUSHDB", fmt.Sprint("MSET text x highest ", int64(math.MaxInt64)))
				if strings.Contains(fmt.Sprint(row.commands), "long") {
					free.Do(fmt.Sprint("SETRANGE long ", kv.ValueBytesMax-1, " x"))
				}
			}

			var got, want []string
			reset()
			alone := m.costOf(func() {
				for _, command := range commands {
					want = append(want, c.Do(command))
				}
			})
			reset()
			cost := m.costOf(func() { got = pipe(c, commands...) })

			if !slices.Equal(got, want) || !strings.Contains(fmt.Sprint(got), row.refusal) {
				t.Errorf("%q, with %q:\n got %.300s\nwant %.300s", row.commands, row.refusal, fmt.Sprint(got), fmt.Sprint(want))
			}
			const firstAttempts = 2
			if cost.entries > keys*row.entries+firstAttempts || cost.bytes > copiesMax*alone.bytes {
				t.Errorf("%q, with %q: the pipeline logs %+v, and single commands %+v", row.commands, row.refusal, cost, alone)
			}
		}
	})
}

// The commands around one that fails still share entries, and the next pipeline takes only one.
func TestOneRefusalKeepsBatching(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := &rivalMachine{Machine: kv.New(kv.DefaultLimits())}
		c := connectTo(t, serveInBubble(t, testkit.StartBubble(t, m).Servers[0], store.Options{}))
		c.Do("SET text x")
		good := slices.Repeat([]string{"INCR n"}, batchCallsMax-1)
		pipe(c, slices.Repeat(good, 2)...) // the read buffer grows to hold a pipeline
		for _, position := range []int{0, 1, 10, len(good) / 2, len(good)} {
			cost := m.costOf(func() { pipe(c, slices.Insert(slices.Clone(good), position, "INCR text")...) })
			pipe(c, "INCR text", "INCR text")
			next := m.costOf(func() { pipe(c, good...) })
			if cost.entries > 6 || next.entries != 1 {
				t.Errorf("a failure at position %d: %d entries, and then %d", position, cost.entries, next.entries)
			}
		}
	})
}

// One command that exceeds the quota does not give each write of its batch an entry.
func TestFullStoreResumesBatching(t *testing.T) {
	t.Parallel()
	const keys = 100
	synctest.Test(t, func(t *testing.T) {
		m := &rivalMachine{Machine: kv.New(kv.DefaultLimits())}
		s := testkit.StartBubble(t, m).Servers[0]
		pipe(connectTo(t, serveInBubble(t, s, store.Options{})), forKeys(keys, "SET @ 1000")...)
		full := connectTo(t, serveInBubble(t, s, store.Options{QuotaBytes: 1}))

		for _, write := range []string{"INCR @", "EXPIRE @ 900", "SET @ 2000", "SET @ 3000 XX"} {
			for _, position := range []int{0, 1, 3, 4, 5, 10, 30, 70, keys} {
				var replies []string
				cost := m.costOf(func() { replies = pipe(full, slices.Insert(forKeys(keys, write), position, "INCR new")...) })
				onlyRefusal := strings.HasPrefix(replies[position], "-OOM") && strings.Count(fmt.Sprint(replies), "-OOM") == 1
				if entriesMax := min(10+2*position, 40); cost.entries > int64(entriesMax) || !onlyRefusal {
					t.Errorf("%s, and a new key at position %d: %d entries, and the reply %q", write, position, cost.entries, replies[position])
				}
			}
		}
	})
}

// At the quota, commands that write nothing still share entries beside one that is refused.
func TestFullStoreKeepsBatchingWhatWritesNothing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := &rivalMachine{Machine: kv.New(kv.DefaultLimits())}
		s := testkit.StartBubble(t, m).Servers[0]
		existing := forKeys(64, "SETNX @ 1")
		pipe(connectTo(t, serveInBubble(t, s, store.Options{})), existing...)

		full := connectTo(t, serveInBubble(t, s, store.Options{QuotaBytes: 1}))
		for _, position := range []int{0, len(existing) / 2, len(existing)} {
			var replies []string
			cost := m.costOf(func() { replies = pipe(full, slices.Insert(slices.Clone(existing), position, "SETNX new 1")...) })
			if cost.entries > 4 || !strings.HasPrefix(replies[position], "-OOM") {
				t.Errorf("a new key at position %d: %d entries, and the reply %q", position, cost.entries, replies[position])
			}
		}
	})
}

// A rival who overtakes every decision does not make a pipeline log its remaining commands again for each one.
func TestOvertakenDecisionsCostLinearly(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := &rivalMachine{Machine: kv.New(kv.DefaultLimits())}
		c := connectTo(t, serveInBubble(t, testkit.StartBubble(t, m).Servers[0], store.Options{}))
		m.rival.Store(&kv.Command{Op: kv.OpIncrement, Key: []byte("hot"), Delta: 1})
		commands := forKeys(batchCallsMax, "SET hot 1 IFEQ never", "INCR @")
		alone := m.costOf(func() {
			for _, command := range commands {
				c.Do(command)
			}
		})
		cost := m.costOf(func() { pipe(c, commands...) })
		if cost.entries > 2*alone.entries || cost.bytes > copiesMax*alone.bytes {
			t.Errorf("the pipeline logs %+v, and single commands %+v", cost, alone)
		}
	})
}
