package server

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/wal"
)

func encoded(c kv.Command) []byte { return kv.AppendCommand(nil, &c) }

func TestABatchIsAppliedInOrderFromCopies(t *testing.T) {
	inLab(t, func(l *lab) {
		leader, follower := l.startThree()
		large := strings.Repeat("x", 2*smallDataBytes)
		commands := [][]byte{encoded(put("large", large))}
		for range 1000 { // more than one chunk
			commands = append(commands, encoded(incrementN))
		}
		indexes := make([]core.Index, len(commands))
		var all sync.WaitGroup
		all.Add(len(commands))
		l.must(leader.ProposeBatch(commands, func(i int, r Result, err error) {
			indexes[i] = r.Index
			if err != nil {
				t.Error(err)
			}
			all.Done()
		}))
		for _, c := range commands {
			clear(c)
		}
		all.Wait()
		for i, index := range indexes {
			if index != indexes[0]+core.Index(i) {
				t.Fatalf("command %d has index %d, and the first has %d", i, index, indexes[0])
			}
		}
		if n, got := l.get(follower, "n"), l.get(follower, "large"); n != "1000" || got != large {
			t.Errorf("n is %q, and the large value is %q", n, got)
		}
	})
}

func TestARefusedBatchHasNoEffect(t *testing.T) {
	inLab(t, func(l *lab) {
		leader, follower := l.startThree(func(c *Config) {
			c.Limits = core.DefaultLimits()
			c.Limits.UnappliedBytes = 4 << 20
		})
		never := func(int, Result, error) { t.Error("done is called for a batch that was not queued") }
		megabyte := encoded(put("k", strings.Repeat("x", 1e6)))
		err := leader.ProposeBatch([][]byte{megabyte, megabyte, megabyte, megabyte, megabyte}, never)
		if refused, ok := errors.AsType[*RefusedError](err); !ok || refused.Reason != core.RefusedTooLarge {
			t.Errorf("a batch that can never fit ends with %v", err)
		}
		outcomes := make(chan error, 2)
		l.must(follower.ProposeBatch([][]byte{megabyte, megabyte}, func(_ int, _ Result, err error) { outcomes <- err }))
		for range 2 {
			if err := <-outcomes; !errors.Is(err, ErrNotLeader) {
				t.Errorf("a command at a follower ends with %v", err)
			}
		}
		if got := l.get(leader, "k"); got != "" {
			t.Errorf("a refused command has written %d bytes", len(got))
		}
		l.must(leader.Close())
		if err := leader.ProposeBatch([][]byte{megabyte}, never); !errors.Is(err, ErrClosed) {
			t.Errorf("a batch after Close ends with %v", err)
		}
	})
}

func TestTheInboxQueuesAllOfABatchOrNone(t *testing.T) {
	var in inbox
	one := func() *request { return &request{data: []byte("x")} }
	in.init(3 * one().bytes())
	if err := in.addProposals([]*request{one(), one()}); err != nil {
		t.Fatal(err)
	}
	if err := in.addProposals([]*request{one(), one()}); !errors.Is(err, ErrBusy) || in.proposals.len() != 2 {
		t.Errorf("the second batch ends with %v, and %d proposals are queued", err, in.proposals.len())
	}
}

// The disk goroutine may report several times before the loop looks. The loop waits for the report of its trim.
func TestTheInboxReportsEachTrimOnce(t *testing.T) {
	var in inbox
	in.init(1)
	for _, reports := range [][]bool{{true}, {true, false}, {false}, {false, true}, {false, true, false}, {false, false}} {
		for _, trimmed := range reports {
			in.noteUsage(wal.Usage{}, trimmed)
		}
		if b := in.take(batch{}); !b.usageSet || b.trimmed != slices.Contains(reports, true) {
			t.Errorf("after the reports %v, usageSet is %t and trimmed is %t", reports, b.usageSet, b.trimmed)
		}
	}
}

// The caller holds a lock that done needs, and done queues the next request.
func TestDoneRunsOutsideTheCallAndMayQueueMore(t *testing.T) {
	inLab(t, func(l *lab) {
		leader, _ := l.startThree()
		var mu sync.Mutex
		value := make(chan []byte)
		read := func(r Result, err error) {
			var reply kv.Reply
			if err := errors.Join(err, kv.DecodeReply(r.Reply, &reply)); err != nil {
				t.Error(err)
			}
			go func(v []byte) { value <- v }(bytes.Clone(reply.Value))
		}
		mu.Lock()
		l.must(leader.ProposeAsync(encoded(put("k", "v")), func(_ Result, err error) {
			mu.Lock()
			defer mu.Unlock()
			query := encoded(kv.Command{Op: kv.OpGet, Key: []byte("k")})
			if err := errors.Join(err, leader.ReadAsync(query, Linearizable, read)); err != nil {
				t.Error(err)
			}
			clear(query)
		}))
		mu.Unlock()
		if got := <-value; string(got) != "v" {
			t.Errorf("the read returns %q", got)
		}
	})
}

// While the first proposal is on its way, the others are gathered. They must follow without another input, and none may
// be overtaken by the transfer.
func TestGatheredProposalsDoNotWaitForATickOrBehindATransfer(t *testing.T) {
	inLab(t, func(l *lab) {
		leader, _ := l.startThree()
		for _, transfer := range []bool{false, true} {
			begin, outcomes := time.Now(), make(chan error, 100)
			for range cap(outcomes) {
				l.must(leader.ProposeAsync(encoded(incrementN), func(_ Result, err error) { outcomes <- err }))
			}
			if transfer {
				l.must(leader.Transfer(l.within(time.Minute), 0))
			}
			for range cap(outcomes) {
				if err := <-outcomes; err != nil && !(transfer && errors.Is(err, ErrUnknown)) {
					t.Fatal(err)
				}
			}
			if took := time.Since(begin); took > 0 && !transfer {
				t.Errorf("the proposals took %v of simulated time", took)
			}
			synctest.Wait()
		}
	})
}

// Another goroutine may hold the turn when Close or the timer asks for an iteration, and take that request along.
func TestCloseIsNoticedWhoeverHoldsTheTurn(t *testing.T) {
	inLab(t, func(l *lab) {
		s := l.start(1, foundedBy(1))
		l.submit(s, incrementN)
		synctest.Wait()
		s.inbox.mu.Lock()
		s.inbox.now.nudged = true
		borrowed := s.inbox.claimAndUnlock()
		time.Sleep(time.Second) // the timer fires
		// The ticks may cause more work. Failing here would keep the turn, and so block Close forever.
		for borrowed.iterate() && !borrowed.rest() {
		}
		l.stop(1)
	})
}

func TestACommandAllocatesNothing(t *testing.T) {
	inLab(t, func(l *lab) {
		s := l.start(1, foundedBy(1), running(&hooked{}))
		_, err := s.Submit(l.within(time.Minute), nil)
		l.must(err)
		commands := slices.Repeat([][]byte{make([]byte, 16)}, 500)
		var all sync.WaitGroup
		done := func(int, Result, error) { all.Done() }
		perBatch := testing.AllocsPerRun(20, func() {
			all.Add(len(commands))
			l.must(s.ProposeBatch(commands, done))
			all.Wait()
		})
		// The log's pages and the chunks are shared. Under the race detector, a pool drops a quarter of what it is given.
		if perBatch > 0.8*float64(len(commands)) {
			t.Errorf("%v allocations for %d commands", perBatch, len(commands))
		}
		t.Log(perBatch)
	})
}
