package server

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// handleFunc is a log handler that passes each message to a function.
type handleFunc func(message string)

func (handleFunc) Enabled(context.Context, slog.Level) bool { return true }
func (f handleFunc) WithAttrs([]slog.Attr) slog.Handler     { return f }
func (f handleFunc) WithGroup(string) slog.Handler          { return f }

func (f handleFunc) Handle(_ context.Context, r slog.Record) error {
	f(r.Message)
	return nil
}

func (f handleFunc) configure(c *Config) { c.Logger = slog.New(f) }

func TestBlockedLogHandlerDelaysNothing(t *testing.T) {
	inLab(t, func(l *lab) {
		unblock := make(chan struct{})
		defer close(unblock)
		blocked := handleFunc(func(string) { <-unblock }).configure
		leader, follower := l.startThree(blocked)

		id := follower.config.ID
		l.stop(id)
		time.Sleep(3 * time.Second)
		follower = l.start(id, blocked)
		time.Sleep(3 * time.Second)

		began := time.Now()
		l.stop(leader.config.ID)
		l.submit(follower, put("k", "v"))
		if took := time.Since(began); took > 2*time.Second {
			t.Errorf("a stop and a failover have taken %v", took)
		}

		for range 10_000 {
			follower.logger.Error("invalid message from a peer", "peer", 1, "error", errors.New("garbage"))
		}
		if err := follower.Live(); err != nil || follower.Measures().LogLinesDropped() == 0 {
			t.Errorf("%d lines are dropped, and the liveness is %v", follower.Measures().LogLinesDropped(), err)
		}
	})
}

// A program may exit as soon as Done is closed.
func TestFailureIsLoggedBeforeDone(t *testing.T) {
	inLab(t, func(l *lab) {
		var mu sync.Mutex
		var log string
		s := l.start(1, foundedBy(1), handleFunc(func(message string) {
			time.Sleep(50 * time.Millisecond)
			mu.Lock()
			defer mu.Unlock()
			log += message + "\n"
		}).configure)
		l.submit(s, put("k", "v"))

		s.inbox.complete(0, errors.New("the disk has failed"))
		<-s.Done()
		mu.Lock()
		got := log
		mu.Unlock()
		if !strings.Contains(got, "the replica has failed") || s.Live() == nil {
			t.Errorf("the liveness is %v, and the log has %q", s.Live(), got)
		}
	})
}

// pausingStore is a store that calls pause before each command.
type pausingStore struct {
	replica.StateMachine
	pause func()
}

func (s pausingStore) Apply(index, now uint64, command, reply []byte) []byte {
	s.pause()
	return s.StateMachine.Apply(index, now, command, reply)
}

func beforeEachCommand(pause func()) func(*Config) {
	return func(c *Config) { c.Machine = pausingStore{c.Machine, pause} }
}

func TestStuckReplicaIsNotLive(t *testing.T) {
	command := kv.AppendCommand(nil, &incrementN)
	longTicks := func(c *Config) { c.Tick = 100 * time.Millisecond }
	sleep := func(d time.Duration) func() { return func() { time.Sleep(d) } }
	for name, c := range map[string]struct {
		apply, callback func()
		commands        int
		after           time.Duration
		want            error
	}{
		"a blocked callback": {sleep(0), sleep(time.Minute), 1, 10 * time.Second, errLoopStuck},
		"a blocked command":  {sleep(7 * time.Minute), sleep(0), 1, 6 * time.Minute, errWorkStuck},
		"a long batch":       {sleep(2 * time.Minute), sleep(0), 4, 7 * time.Minute, nil},
	} {
		t.Run(name, func(t *testing.T) {
			inLab(t, func(l *lab) {
				s := l.start(1, foundedBy(1), longTicks, beforeEachCommand(c.apply))
				time.Sleep(10 * time.Second)
				var answered sync.WaitGroup
				answered.Add(c.commands)
				for range c.commands {
					l.must(s.ProposeAsync(command, func(Result, error) {
						c.callback()
						answered.Done()
					}))
				}

				time.Sleep(c.after)
				if err := s.Live(); err != c.want {
					t.Errorf("the liveness is %v, want %v", err, c.want)
				}
				answered.Wait()
				time.Sleep(10 * time.Second)
				l.must(s.Live())
			})
		})
	}
}

// A restart frees no space, so the time for which a command has waited for it does not count.
func TestMachineThatAwaitsSpaceIsLive(t *testing.T) {
	inLab(t, func(l *lab) {
		var full atomic.Bool
		full.Store(true)
		s := l.start(1, foundedBy(1), beforeEachCommand(func() { time.Sleep(13 * time.Minute) }), func(c *Config) {
			c.Tick = 100 * time.Millisecond
			c.env.MachineAwaitsSpace = full.Load
		})
		time.Sleep(10 * time.Second)
		l.must(s.ProposeAsync(kv.AppendCommand(nil, &incrementN), func(Result, error) {}))

		time.Sleep(6 * time.Minute)
		l.must(s.Live())
		full.Store(false)
		time.Sleep(4 * time.Minute)
		l.must(s.Live())

		time.Sleep(2 * time.Minute)
		if err := s.Live(); err != errWorkStuck {
			t.Errorf("six minutes after space was freed, the liveness is %v", err)
		}
		time.Sleep(2 * time.Minute)
	})
}
