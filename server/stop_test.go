package server

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// writeCall is a way to write. It returns the outcome of each command.
type writeCall struct {
	name     string
	forwards bool
	call     func(ctx context.Context, s *Server, command []byte) []error
}

var writeCalls = []writeCall{
	{name: "Submit", forwards: true, call: func(ctx context.Context, s *Server, command []byte) []error {
		_, err := s.Submit(ctx, command)
		return []error{err}
	}},
	{name: "Propose", call: func(ctx context.Context, s *Server, command []byte) []error {
		_, err := s.Propose(ctx, command)
		return []error{err}
	}},
	{name: "ProposeAsync", call: func(_ context.Context, s *Server, command []byte) []error {
		done := make(chan error, 1)
		if err := s.ProposeAsync(command, func(_ Result, err error) { done <- err }); err != nil {
			return []error{err}
		}
		return []error{<-done}
	}},
	{name: "ProposeBatch", call: func(_ context.Context, s *Server, command []byte) []error {
		done := make(chan error, 2)
		if err := s.ProposeBatch([][]byte{command, command}, func(_ int, _ Result, err error) { done <- err }); err != nil {
			return []error{err}
		}
		return []error{<-done, <-done}
	}},
}

// stopCall is a way to stop a replica or to move leadership.
type stopCall struct {
	name string
	call func(s *Server, ctx context.Context) error
	// transfers needs another voter, and leaderOnly fails at a follower. closes means that Close follows.
	transfers, leaderOnly, closes bool
}

var stopCalls = []stopCall{
	{name: "Shutdown", call: (*Server).Shutdown},
	{name: "Resign", call: (*Server).Resign},
	{name: "Resign and Close", call: (*Server).Resign, closes: true},
	{name: "Transfer", call: transferToAny, transfers: true, leaderOnly: true},
	{name: "Transfer and Close", call: transferToAny, transfers: true, leaderOnly: true, closes: true},
	{name: "SubmitTransfer", transfers: true, call: func(s *Server, ctx context.Context) error {
		_, err := s.SubmitTransfer(ctx, 0)
		return err
	}},
}

func transferToAny(s *Server, ctx context.Context) error { return s.Transfer(ctx, 0) }

// stopPlace says which replica gets the writes, and which is stopped. The default for both is the leader of three voters.
type stopPlace struct {
	name                            string
	sole                            bool
	writesAtFollower, stopsFollower bool
}

var stopPlaces = []stopPlace{
	{name: "a sole voter", sole: true},
	{name: "the leader"},
	{name: "a follower", writesAtFollower: true, stopsFollower: true},
	{name: "the leader of the writers' follower", writesAtFollower: true},
}

// stopLoad is a number of concurrent writers. Each writes once before the stop, or continues until it is over.
type stopLoad struct {
	name      string
	writers   int
	continues bool
}

var stopLoads = []stopLoad{
	{name: "a few writes", writers: 2},
	{name: "a backlog", writers: 100},
	{name: "a steady load", writers: 8, continues: true},
	{name: "an overload", writers: 100, continues: true},
}

func TestGracefulStopLeavesNoWriteUnknown(t *testing.T) {
	for _, place := range stopPlaces {
		for _, stop := range stopCalls {
			for _, write := range testsize.Reduce(writeCalls[:1], writeCalls) {
				for _, load := range stopLoads {
					c := stopCase{place, stop, write, load}
					if c.applies() {
						t.Run(fmt.Sprintf("%s/%s/%s/%s", place.name, stop.name, write.name, load.name), func(t *testing.T) { inLab(t, c.run) })
					}
				}
			}
		}
	}
}

type stopCase struct {
	place stopPlace
	stop  stopCall
	write writeCall
	load  stopLoad
}

// applies reports whether the writes are possible, and the stop is a graceful one for them.
func (c *stopCase) applies() bool {
	switch {
	case c.place.writesAtFollower && !c.write.forwards:
		return false
	case c.stop.closes: // Close waits for nothing, and the call before it only for the earlier writes in the leader's hands
		return !c.load.continues && !c.place.stopsFollower && !c.isRefused()
	}
	return true
}

// isRefused reports whether the call cannot move leadership. The writes must not suffer from the attempt.
func (c *stopCase) isRefused() bool {
	return (c.stop.transfers && c.place.sole) || (c.stop.leaderOnly && c.place.stopsFollower)
}

// slowSyncs is a storage whose syncs take longer than a command, so that a steady load always has uncommitted entries.
type slowSyncs struct{ *replica.Memory }

func (s slowSyncs) Sync(upTo uint64) error {
	time.Sleep(25 * time.Millisecond)
	return s.Memory.Sync(upTo)
}

// start returns the replica that gets the writes, and the one to stop.
func (c *stopCase) start(l *lab) (written, stopped *Server) {
	slow := func(config *Config) {
		config.Machine = &hooked{apply: func() { time.Sleep(10 * time.Millisecond) }}
		config.Storage = func(founding core.Configuration) (replica.Storage, error) {
			return slowSyncs{replica.NewMemory(founding)}, nil
		}
	}
	if c.place.sole {
		s := l.start(1, foundedBy(1), slow)
		time.Sleep(3 * time.Second)
		return s, s
	}

	leader, follower := l.startThree(slow)
	switch {
	case c.place.stopsFollower:
		return follower, follower
	case c.place.writesAtFollower:
		return follower, leader
	}
	return leader, leader
}

func (c *stopCase) run(l *lab) {
	written, stopped := c.start(l)
	ctx, cancel := context.WithCancel(l.within(20 * time.Second))
	defer cancel()

	var got outcomes
	var over atomic.Bool
	var writers sync.WaitGroup
	for writer := range c.load.writers {
		writers.Go(func() {
			for n := 0; ; n++ {
				errs := c.write.call(ctx, written, fmt.Append(nil, writer, n))
				got.noteEffects(errs)
				if !c.load.continues || over.Load() || errors.Join(errs...) != nil {
					return
				}
			}
		})
	}
	if c.load.continues {
		time.Sleep(300 * time.Millisecond)
	}
	synctest.Wait()

	err := c.stop.call(stopped, ctx)
	if _, refused := errors.AsType[*RefusedError](err); err != nil && !(refused && c.isRefused()) {
		l.t.Errorf("the call returns %v", err)
	}
	if c.stop.closes {
		l.must(stopped.Close())
	}
	if c.place.sole && !c.stop.transfers { // further calls of Submit would wait for a leader until their deadline
		cancel()
	}
	over.Store(true)
	writers.Wait()
	time.Sleep(time.Second) // for a write that was wrongly refused to be applied

	var applied int64
	for _, s := range l.servers {
		applied = max(applied, hookedOf(s).count.Load())
	}
	if got.unknown.Load() > 0 || got.applied.Load() != applied || (!c.load.continues && got.refused.Load() > 0) {
		l.t.Errorf("%v; %d commands are applied", &got, applied)
	}
}

// noteEffects is like note, but counts every error that promises no effect as a refusal.
func (o *outcomes) noteEffects(errs []error) {
	for _, err := range errs {
		if err == nil || errors.Is(err, ErrUnknown) {
			o.note(err)
		} else {
			o.refused.Add(1)
		}
	}
}

func TestShutdownWaitsForForwardedWritesWhileTheyAreAnswered(t *testing.T) {
	const n = 100
	for name, test := range map[string]struct {
		cost, timeout, tookMax time.Duration
		answered               bool
	}{
		"a long queue":          {cost: 50 * time.Millisecond, timeout: time.Minute, tookMax: 6 * time.Second, answered: true},
		"a short timeout":       {cost: 50 * time.Millisecond, timeout: time.Second, tookMax: time.Second + closeGrace},
		"a stuck state machine": {cost: 20 * time.Second, timeout: time.Minute, tookMax: 2 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			inSlowCluster(t, func(c *slowCluster) {
				c.setCost(test.cost)
				c.costs[c.follower.config.ID].Store(0)
				defer c.setCost(0)
				if test.answered { // a leader that has not measured a command may admit too many, and then give up its leadership
					c.must(c.increment(c.leader, time.Minute))
				}
				var got outcomes
				var writers sync.WaitGroup
				for range n {
					writers.Go(func() { got.note(c.increment(c.follower, time.Minute)) })
				}
				synctest.Wait()

				began := time.Now()
				c.must(c.follower.Shutdown(c.within(test.timeout)))
				took := time.Since(began)
				writers.Wait()
				if took > test.tookMax || (got.applied.Load() == n) != test.answered {
					c.t.Errorf("Shutdown takes %v; %v", took, &got)
				}
			})
		})
	}
}

func TestShutdownWaitsLongerOnceTheElectionTimeoutIsRaised(t *testing.T) {
	inSlowCluster(t, func(c *slowCluster) {
		for _, s := range c.servers {
			c.must(s.Configure(c.t.Context(), core.Settings{Limits: s.config.Limits, ElectionTicks: 300, HeartbeatTicks: 5}))
		}
		c.setCost(3 * time.Second) // ten of the initial timeouts, and one of the new ones
		defer c.setCost(0)
		c.costs[c.follower.config.ID].Store(0)
		outcome := make(chan error, 1)
		go func() { outcome <- c.increment(c.follower, time.Minute) }()
		synctest.Wait()

		c.must(c.follower.Shutdown(c.within(time.Minute)))
		c.must(<-outcome)
	})
}

func TestSoleVoterCommitsItsLogEvenIfItsQueueOutlastsTheShutdown(t *testing.T) {
	inLab(t, func(l *lab) {
		slow := &hooked{apply: func() { time.Sleep(time.Millisecond) }}
		s := l.start(1, foundedBy(1), running(slow), l.hookStorage(func(core.ReplicaID) hookedStorage {
			return hookedStorage{sync: func() error {
				time.Sleep(25 * time.Millisecond)
				return nil
			}}
		}))
		_, err := s.Submit(l.within(time.Minute), nil)
		l.must(err)

		var got outcomes
		for range 5000 {
			l.must(s.ProposeAsync(nil, func(_ Result, err error) { got.noteEffects([]error{err}) }))
		}
		l.must(s.Shutdown(l.within(5 * time.Second)))
		if got.unknown.Load() > 0 || got.refused.Load() == 0 {
			t.Errorf("%v; want some refusals, and no unknown outcome", &got)
		}
	})
}

func TestSoleVoterResignsDespiteAStalledDisk(t *testing.T) {
	inLab(t, func(l *lab) {
		var stall atomic.Int64
		defer stall.Store(0)
		s := l.start(1, foundedBy(1), l.hookStorage(func(core.ReplicaID) hookedStorage {
			return hookedStorage{sync: func() error {
				time.Sleep(time.Duration(stall.Load()))
				return nil
			}}
		}))
		l.submit(s, incrementN)
		stall.Store(int64(time.Minute))
		l.must(s.ProposeAsync(nil, func(Result, error) {}))

		began := time.Now()
		l.must(s.Resign(l.within(time.Minute)))
		if took := time.Since(began); took > 4*time.Second {
			t.Errorf("Resign takes %v", took)
		}
	})
}

// verbose is a state machine with large replies.
type verbose struct{ hooked }

const verboseReplyBytes = 200 << 10

func (m *verbose) Apply(index, now uint64, command, reply []byte) []byte {
	return append(m.hooked.Apply(index, now, command, reply), make([]byte, verboseReplyBytes)...)
}

// narrowListener limits the rate at which its connections send. Answers to forwarded writes travel over those.
type narrowListener struct {
	net.Listener
	bytesPerSecond int
}

func (l narrowListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	return narrow{conn, l.bytesPerSecond, new(atomic.Int64)}, err
}

func TestShutdownWaitsUntilAnswersHaveLeft(t *testing.T) {
	for name, test := range map[string]struct {
		bytesPerSecond int
		want           error
	}{
		"a slow link":          {bytesPerSecond: 5 * verboseReplyBytes},
		"a link that is stuck": {bytesPerSecond: verboseReplyBytes / 10, want: ErrUnknown},
	} {
		t.Run(name, func(t *testing.T) {
			inLab(t, func(l *lab) {
				leader, follower := l.startThree(func(c *Config) {
					c.Machine = &verbose{}
					c.Listener = narrowListener{c.Listener, test.bytesPerSecond}
				})
				ctx := l.within(time.Minute)
				outcome := make(chan error, 1)
				go func() {
					_, err := follower.Submit(ctx, nil)
					outcome <- err
				}()
				l.await("the leader applies the write", time.Second, func() bool {
					return leader.config.Machine.(*verbose).count.Load() == 1
				})

				began := time.Now()
				l.must(leader.Shutdown(ctx))
				took := time.Since(began)
				if err := <-outcome; !errors.Is(err, test.want) || took > 3*time.Second {
					t.Errorf("Shutdown takes %v, and Submit returns %v; want %v", took, err, test.want)
				}
			})
		})
	}
}
