package server

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
)

// isolate makes a replica fall silent without closing any connection.
func (l *lab) isolate(s *Server) {
	address := fmt.Sprint(s.config.ID)
	l.net.mu.Lock()
	delete(l.net.listeners, address)
	l.net.mu.Unlock()
	for id := 1; id <= 3; id++ { // not l.servers: a timer may call this
		l.net.cut(address, fmt.Sprint(id))
	}
}

func TestSubmitAtAnyReplica(t *testing.T) {
	t.Parallel()
	inLab(t, func(l *lab) {
		leader, follower := l.startThree()
		var all sync.WaitGroup
		for i := range core.ReplicaID(300) {
			all.Go(func() { l.submit(l.servers[i%3+1], incrementN) })
		}
		all.Wait()
		if n := l.get(follower, "n"); n != "300" {
			t.Errorf("300 increments count %s", n)
		}
		stale := core.Change{IfSet: true, If: core.EntryID{Term: 9, Index: 9}, Operations: []core.Operation{{Kind: confchange.Remove, ID: 1}}}
		members, err := follower.SubmitChange(l.t.Context(), stale)
		if refused, _ := errors.AsType[*RefusedError](err); refused == nil || refused.Reason != core.RefusedConfigurationMoved || len(members.Voters) != 3 {
			t.Errorf("a change for another configuration: %v, %+v", err, members)
		}
		if next, err := follower.SubmitTransfer(l.t.Context(), follower.config.ID); err != nil || next != follower.config.ID {
			t.Errorf("after a transfer %d leads: %v", next, err)
		}
		members, err = leader.SubmitChange(l.t.Context(), core.Change{Operations: []core.Operation{{Kind: confchange.Remove, ID: follower.config.ID}}})
		if err != nil || len(members.Voters) != 2 {
			t.Errorf("the removal of the leader: %v, %+v", err, members)
		}
	})
}

// A command that went to a silent leader is sent to the next one, once the log shows that it was lost.
func TestSubmitOutlivesASilentLeader(t *testing.T) {
	t.Parallel()
	inLab(t, func(l *lab) {
		leader, follower := l.startThree()
		l.isolate(leader)
		l.submit(follower, incrementN)
		if n := l.get(follower, "n"); n != "1" {
			t.Errorf("one increment counts %s", n)
		}
	})
}

// gated is a state machine that applies nothing while its gate is shut.
type gated struct {
	shut     atomic.Bool
	commands [][]byte
}

func (g *gated) Apply(_, _ uint64, command, reply []byte) []byte {
	for g.shut.Load() {
		time.Sleep(time.Millisecond)
	}
	g.commands = append(g.commands, command)
	return reply
}

func (g *gated) Query(_, reply []byte) []byte { return fmt.Appendf(reply, "%.5s", g.commands) }
func (g *gated) Snapshot() io.WriterTo        { return strings.NewReader("-") }
func (g *gated) Restore(io.Reader) error      { return nil }
func (g *gated) Digest() uint64               { return 0 }

func withGate(c *Config) { c.Machine = &gated{} }

func gateOf(s *Server) *atomic.Bool { return &s.config.Machine.(*gated).shut }

func (l *lab) commandsAt(s *Server) string {
	l.t.Helper()
	r, err := s.Read(l.within(time.Minute), nil, Linearizable)
	l.must(err)
	return string(r.Reply)
}

// A command that was committed, and whose answer was lost, is not sent again.
func TestSubmitNeverRepeatsACommittedCommand(t *testing.T) {
	t.Parallel()
	inLab(t, func(l *lab) {
		leader, follower := l.startThree(withGate)
		gateOf(leader).Store(true)
		defer gateOf(leader).Store(false)
		time.AfterFunc(time.Second, func() { l.isolate(leader) })
		ctx := l.within(time.Minute)
		if _, err := follower.Submit(ctx, []byte("once")); !errors.Is(err, ErrUnknown) || ctx.Err() != nil {
			t.Errorf("error %v, context %v", err, ctx.Err())
		}
		if got := l.commandsAt(follower); got != "[once]" {
			t.Errorf("applied %s", got)
		}
	})
}

// The leader replicates a change, and stops before the disks have it. The next leader commits it.
func TestSubmitChangeNeverRepeatsACommittedChange(t *testing.T) {
	t.Parallel()
	inSlowDiskCluster(t, func(c *slowCluster, syncTime *atomic.Int64) {
		syncTime.Store(int64(200 * time.Millisecond))
		time.AfterFunc(100*time.Millisecond, func() {
			syncTime.Store(0)
			_ = c.leader.Close()
		})
		ctx := c.within(time.Minute)
		if _, err := c.follower.SubmitChange(ctx, addLearner9); !errors.Is(err, ErrUnknown) || ctx.Err() != nil {
			t.Errorf("error %v, context %v", err, ctx.Err())
		}
		c.submit(c.follower, incrementN)
		if members := c.status(c.follower).Configuration; !members.Has(9) {
			t.Errorf("the members are %+v", members)
		}
	})
}

func TestSubmitWithoutALeaderHasNoEffect(t *testing.T) {
	t.Parallel()
	inLab(t, func(l *lab) {
		leader, follower := l.startThree(withGate)
		other := 6 - leader.config.ID - follower.config.ID
		l.stop(leader.config.ID, other)
		time.Sleep(10 * time.Millisecond)
		if _, err := follower.Submit(l.within(5*time.Second), []byte("never")); !errors.Is(err, ErrNotLeader) || errors.Is(err, ErrUnknown) {
			t.Errorf("error %v", err)
		}
		l.start(other, withGate)
		time.Sleep(5 * time.Second)
		if got := l.commandsAt(follower); got != "[]" {
			t.Errorf("applied %s", got)
		}
	})
}

// The sender of a request for an earlier term may already have sent it again.
func TestLeaderRefusesARequestOfAnotherTerm(t *testing.T) {
	t.Parallel()
	inLab(t, func(l *lab) {
		leader, follower := l.startThree(withGate)
		lead := *follower.published.leadership()
		lead.term++
		if _, err := follower.forwarder.attempt(l.t.Context(), &lead, request{data: []byte("late")}, false); !errors.Is(err, ErrNotLeader) {
			t.Errorf("error %v", err)
		}
		if got := l.commandsAt(leader); got != "[]" {
			t.Errorf("applied %s", got)
		}
	})
}

func TestForwardedRequestsAreBounded(t *testing.T) {
	t.Parallel()
	inLab(t, func(l *lab) {
		leader, follower := l.startThree(withGate, func(c *Config) {
			c.Limits = core.DefaultLimits()
			c.Limits.UnappliedBytes = 10_000
		})
		l.isolate(leader) // so that only the follower can refuse
		ctx := l.within(100 * time.Millisecond)
		var busy atomic.Int32
		var all sync.WaitGroup
		for range 20 {
			all.Go(func() {
				if _, err := follower.Submit(ctx, make([]byte, 920)); errors.Is(err, ErrBusy) {
					busy.Add(1)
				}
			})
		}
		all.Wait()
		time.Sleep(5 * time.Second) // abandoned commands stay in flight until the pings have closed the silent connection
		if held := follower.peers.Forwarding(); busy.Load() != 10 || held {
			t.Errorf("%d of 20 requests are refused, and some stay in flight: %t", busy.Load(), held)
		}
	})
}

func TestBuffersMayBeReused(t *testing.T) {
	t.Parallel()
	inLab(t, func(l *lab) {
		leader, follower := l.startThree(withGate)
		async := func(_ context.Context, b []byte) (Result, error) {
			return Result{}, leader.ProposeAsync(b, func(Result, error) {})
		}
		buffer := []byte{'a'}
		for _, propose := range []func(context.Context, []byte) (Result, error){async, leader.Propose, leader.Submit, follower.Submit} {
			_, err := propose(l.t.Context(), buffer)
			l.must(err)
			buffer[0]++
		}
		for id, s := range l.servers {
			if got := l.commandsAt(s); got != "[a b c d]" {
				t.Errorf("replica %d has %s", id, got)
			}
		}
	})
}

// Whatever the limits of one replica allow reaches the others.
func TestLargeEntries(t *testing.T) {
	testsize.Slow(t)
	t.Parallel()
	inLab(t, func(l *lab) {
		leader, follower := l.startThree(withGate)
		settings, err := leader.Settings(l.t.Context())
		l.must(err)
		settings.Limits.EntryBytes = 2 * queueBytes
		l.must(leader.Configure(l.t.Context(), settings))
		_, err = follower.Submit(l.within(time.Minute), bytes.Repeat([]byte("x"), queueBytes+1))
		l.must(err)
		if got := l.commandsAt(follower); got != "[xxxxx]" {
			t.Errorf("applied %s", got)
		}
	})
}

// The leader goes away without an answer, and the follower's loop is stuck, as it is while it reads from a stalled disk.
func TestSubmitReturnsWhileTheLoopIsStuck(t *testing.T) {
	inLab(t, func(l *lab) {
		leader, follower := l.startThree()
		stuck := make(chan struct{})
		time.AfterFunc(time.Minute, func() { close(stuck) })
		leader.inbox.onLoop(func() { time.Sleep(100 * time.Millisecond) })
		follower.inbox.onLoop(func() { <-stuck })
		time.AfterFunc(10*time.Millisecond, func() { _ = leader.Close() })
		began := time.Now()
		if _, err := follower.Submit(l.within(time.Second), []byte("x")); err == nil || time.Since(began) > time.Second {
			t.Errorf("Submit returns after %v with %v", time.Since(began), err)
		}
		<-stuck
	})
}

// A leader that has lost its power or its network cannot answer, although its connections still look open.
func TestForwardedWriteDoesNotWaitForASilentLeader(t *testing.T) {
	inLab(t, func(l *lab) {
		const applyTime = 20 * time.Millisecond
		var dark atomic.Bool
		var leaderID atomic.Uint64
		leader, follower := l.startThree(func(c *Config) {
			id, dial := c.ID, c.Dial
			c.Machine = &hooked{apply: func() {
				if leaderID.Load() == uint64(id) {
					time.Sleep(applyTime)
				}
			}}
			c.Dial = func(ctx context.Context, to string) (net.Conn, error) {
				if dark.Load() {
					return nil, errors.New("no route")
				}
				return dial(ctx, to)
			}
		})
		leaderID.Store(uint64(leader.config.ID))
		time.AfterFunc(applyTime/2, func() { // the command is committed, but not answered
			dark.Store(true)
			for _, m := range leader.config.Founding {
				l.net.cut(fmt.Sprint(leader.config.ID), m.Address)
			}
		})

		outcome := make(chan error, 1)
		ctx := l.within(time.Minute)
		go func() {
			_, err := follower.Submit(ctx, []byte("x"))
			outcome <- err
		}()
		for slices.Contains([]core.ReplicaID{0, leader.config.ID}, follower.Leadership().Leader) {
			time.Sleep(time.Millisecond)
		}
		elected := time.Now()
		timeout := time.Duration(follower.config.ElectionTicks) * follower.config.Tick
		if err := <-outcome; !errors.Is(err, ErrUnknown) || time.Since(elected) > timeout {
			l.t.Errorf("the write ends %v after the election with %v, want ErrUnknown within %v", time.Since(elected), err, timeout)
		}
	})
}
