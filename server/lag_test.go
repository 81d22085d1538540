package server

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
)

// startLedBy1 starts the founders, and makes replica 1 the leader.
func (l *lab) startLedBy1(changes ...func(*Config)) *Server {
	leader, _ := l.startThree(changes...)
	l.must(leader.Transfer(l.t.Context(), 1))
	time.Sleep(time.Second)
	return l.servers[1]
}

func (l *lab) write(s *Server, bytes int) {
	l.t.Helper()
	_, err := s.Submit(l.within(20*time.Second), noise(bytes))
	l.must(err)
}

// blocker returns a hook that blocks until release is called. release is idempotent.
func blocker() (hook, release func()) {
	open := make(chan struct{})
	return func() { <-open }, sync.OnceFunc(func() { close(open) })
}

func TestRestoringReplicaDoesNotLead(t *testing.T) {
	for _, graceful := range []bool{true, false} {
		inLab(t, func(l *lab) {
			leader := l.startLedBy1(padded(0))
			l.write(leader, 1)
			l.must(l.servers[2].Barrier(l.t.Context()))
			_, err := l.servers[2].Snapshot(l.t.Context())
			l.must(err)
			l.stop(2)
			hook, release := blocker()
			defer release()
			l.start(2, running(&hooked{restore: hook}))
			time.Sleep(time.Second)
			if err := leader.Transfer(l.t.Context(), 2); err == nil {
				t.Fatal("leadership was transferred to a replica that is restoring")
			}
			if graceful {
				l.must(leader.Shutdown(l.t.Context()))
			} else { // only replica 2 can win
				l.stop(3)
				l.write(leader, 1)
				l.stop(1)
				l.start(3, padded(0))
			}
			time.Sleep(3 * time.Second)
			l.write(l.servers[3], 1)
		})
	}
}

func TestLeaderWithAStuckStateMachineTransfers(t *testing.T) {
	inLab(t, func(l *lab) {
		var everywhere, on1 atomic.Int64 // how long a command takes
		leader := l.startLedBy1(func(c *Config) {
			c.Machine = &hooked{apply: func() {
				time.Sleep(time.Duration(everywhere.Load()))
				if c.ID == 1 {
					time.Sleep(time.Duration(on1.Load()))
				}
			}}
		})
		term := l.status(leader).Term
		everywhere.Store(int64(10 * time.Second))
		l.write(leader, 1)
		if l.status(leader).Term != term {
			t.Fatal("a command that is slow on every replica has caused an election")
		}
		everywhere.Store(0)
		time.Sleep(time.Second)
		on1.Store(int64(time.Minute))
		l.must(leader.ProposeAsync(nil, func(Result, error) {}))
		time.Sleep(3 * time.Second)
		l.write(leader, 1)
	})
}

func TestShutdownKeepsItsDeadline(t *testing.T) {
	inLab(t, func(l *lab) {
		leader := l.startLedBy1(padded(0))
		hook, release := blocker()
		defer release()
		l.stop(2, 3)
		slow, stuck := &hooked{apply: func() { time.Sleep(100 * time.Millisecond) }}, &hooked{apply: hook}
		l.start(2, running(slow))
		l.start(3, running(stuck))
		time.Sleep(5 * time.Second)
		l.must(leader.Barrier(l.t.Context()))
		for _, s := range l.servers { // whichever leads
			for range 500 {
				l.must(s.ProposeAsync(nil, func(Result, error) {}))
			}
		}
		time.Sleep(time.Second)
		before := slow.count.Load()
		if err := l.servers[2].Shutdown(l.within(time.Second)); err != nil || before == 0 || slow.count.Load() > before+12 {
			t.Errorf("%v after %d commands, and %d before", err, slow.count.Load(), before)
		}
		if err := l.servers[3].Shutdown(l.within(time.Second)); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("with a stuck state machine: %v", err)
		}
	})
}

func TestAbandonedReadsAreBounded(t *testing.T) {
	inLab(t, func(l *lab) {
		hook, release := blocker()
		defer release()
		s := l.start(1, foundedBy(1), running(&hooked{apply: hook}))
		_, _ = s.Submit(l.within(time.Second), nil)
		read := func() error {
			_, err := s.Read(l.within(time.Millisecond), make([]byte, 1<<20), Stale)
			return err
		}
		for n := 0; !errors.Is(read(), ErrBusy); n++ {
			if n > queuedReadBytes>>20 {
				t.Fatalf("%d MiB of reads are queued", n)
			}
		}
		release()
		time.Sleep(time.Second)
		l.must(read())
	})
}

func TestInboxBoundsRequests(t *testing.T) {
	var in inbox
	in.init(1)
	n := 0
	for ; in.add(&request{kind: requestRead, data: make([]byte, 1<<20)}) == nil; n++ {
		if n > inboxBytes>>20 {
			t.Fatalf("%d MiB of requests are queued", n)
		}
	}
	in.take(batch{})
	if in.add(&request{kind: requestRead}) != nil {
		t.Error("an empty inbox refuses a request")
	}
}

// The link carries twice the write rate, and the leader takes several snapshots while the follower catches up.
func TestFollowerCatchesUpUnderLoad(t *testing.T) {
	inLab(t, func(l *lab) {
		var sent atomic.Int64
		small := func(c *Config) {
			c.SnapshotBytes, c.Limits = 1<<20, core.DefaultLimits()
			c.Limits.TrailingBytes, c.Limits.InflightBytes = 0, 64<<10
		}
		leader := l.startLedBy1(padded(1<<20), small, narrowTo("3", 200_000, &sent))
		l.stop(3)
		time.Sleep(5 * time.Second)
		l.write(leader, 1)
		_, err := leader.Snapshot(l.t.Context())
		l.must(err)
		late := &hooked{}
		l.start(3, running(late), small)
		for i := 0; i < 10 || late.count.Load() < hookedOf(leader).count.Load()-1; i++ {
			if i == 60 {
				t.Fatalf("not caught up after %d snapshots and %d bytes", late.restores.Load(), sent.Load())
			}
			l.write(leader, 60_000)
			time.Sleep(500 * time.Millisecond)
		}
		if needed := 1<<20 + 60_000*hookedOf(leader).count.Load(); late.restores.Load() != 1 || sent.Load() > needed*12/10 {
			t.Errorf("%d snapshots and %d bytes, where %d bytes are needed", late.restores.Load(), sent.Load(), needed)
		}
	})
}

// One entry takes many election timeouts to cross a link, from the leader or to it.
func TestLargeMessagesCauseNoElection(t *testing.T) {
	inLab(t, func(l *lab) {
		leader := l.startLedBy1(padded(0), narrowTo("", 200_000, new(atomic.Int64)))
		term := l.status(leader).Term
		var writers sync.WaitGroup
		for _, s := range l.servers {
			writers.Go(func() {
				if _, err := s.Submit(l.within(time.Minute), noise(600_000)); err != nil {
					t.Errorf("replica %d: %v", s.config.ID, err)
				}
			})
		}
		time.Sleep(time.Second)
		if err := leader.Barrier(l.within(300 * time.Millisecond)); err != nil {
			t.Errorf("a read waits for the entries: %v", err)
		}
		writers.Wait()
		if st := l.status(leader); st.Term != term || st.Leader != 1 {
			t.Errorf("replica %d leads term %d, after term %d", st.Leader, st.Term, term)
		}
	})
}
