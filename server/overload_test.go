package server

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/internal/host/system"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testca"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/replica"
)

func (l *lab) wantLeader(s *Server, term core.Term) {
	l.t.Helper()
	for _, other := range l.servers {
		if st := l.status(other); st.Term != term || st.Leader != s.config.ID {
			l.t.Fatalf("replica %d follows %d in term %d, want %d in term %d", st.ID, st.Leader, st.Term, s.config.ID, term)
		}
	}
}

func TestOnlyALoneDiskStallCostsTheLeadership(t *testing.T) {
	inLab(t, func(l *lab) {
		var stalled [4]atomic.Bool
		leader := l.startLedBy1(padded(0), l.hookStorage(func(id core.ReplicaID) hookedStorage {
			return hookedStorage{sync: func() error {
				for stalled[id].Load() {
					time.Sleep(time.Millisecond)
				}
				return nil
			}}
		}))
		defer stalled[1].Store(false)
		term, stop := l.status(leader).Term, l.writeSteadily(leader, 16, 20*time.Millisecond)
		for range 2 { // the leader's disk is the first to stall, and the last to recover
			time.Sleep(time.Second)
			for i, id := range []int{1, 2, 3, 0, 3, 2, 1} {
				stalled[id].Store(i < 3)
				if id == 0 {
					time.Sleep(2 * time.Second)
				}
				time.Sleep(30 * time.Millisecond)
			}
		}
		stop()
		l.wantLeader(leader, term)
		for range 20 { // the disks have their usual pace again
			l.write(leader, 1)
		}
		stalled[1].Store(true)
		l.write(leader, 1)
		l.await("the transfer", 400*time.Millisecond, func() bool { return l.status(leader).Term > term })
	})
}

// The followers have stored the last entry just before their disks stall, and no further write shows that they have.
func TestIdleLeaderIsKeptWhileAllDisksStall(t *testing.T) {
	inLab(t, func(l *lab) {
		var ownStalled, othersStalled atomic.Bool
		defer ownStalled.Store(false)
		defer othersStalled.Store(false)
		leader := l.startLedBy1(padded(0), l.hookStorage(func(id core.ReplicaID) hookedStorage {
			return hookedStorage{sync: func() error {
				for (id == 1 && ownStalled.Load()) || (id != 1 && othersStalled.Load()) {
					time.Sleep(time.Millisecond)
				}
				return nil
			}}
		}))
		for range 20 { // the leader learns its disk's usual pace
			l.write(leader, 1)
		}
		term := l.status(leader).Term

		ownStalled.Store(true)
		l.write(leader, 1)
		othersStalled.Store(true)
		time.Sleep(2 * time.Second)
		l.must(leader.Barrier(l.within(time.Second)))

		othersStalled.Store(false)
		time.Sleep(30 * time.Millisecond)
		ownStalled.Store(false)
		time.Sleep(time.Second)
		l.wantLeader(leader, term)
	})
}

// pausing is a machine whose clock can jump ahead, as it appears to a process that has not been scheduled.
type pausing struct {
	steadySystem
	offset *atomic.Int64
}

func (p pausing) ClockOffset() time.Duration { return time.Duration(p.offset.Load()) }

func TestSharedPauseCostsNoLeadershipButEndsTheLease(t *testing.T) {
	inLab(t, func(l *lab) {
		var offset atomic.Int64
		for id := range core.ReplicaID(3) {
			l.t.Cleanup(system.Mount(l.dirOf(id+1), pausing{offset: &offset}))
		}
		n := newWAN(20 * time.Millisecond)
		leader := l.startLedBy1(padded(0), n.connect, func(c *Config) { c.LeaseDriftPPM = 1000 })
		term := l.status(leader).Term
		for _, pause := range []time.Duration{350 * time.Millisecond, 2 * time.Second, 700 * time.Millisecond} {
			offset.Add(int64(pause))
			time.Sleep(10 * time.Millisecond) // the loop looks at the clock once in a tick
			if leased, err := inspect(l.t.Context(), leader, func(r *replica.Replica) bool { return r.Core().Leased(1000) }); leased || err != nil {
				t.Fatalf("after a pause of %v, the lease holds: %t, %v", pause, leased, err)
			}
			time.Sleep(12 * time.Second)
			l.wantLeader(leader, term)
		}
		// The patience has decayed, so an election begins after the usual timeout. Its votes may split.
		l.stop(1)
		l.await("the next term", time.Second, func() bool { return l.status(l.servers[2]).Term > term })
	})
}

// secure adds TLS in both directions.
func secure(ca *testca.Pair) func(*Config) {
	return func(c *Config) {
		config := &tls.Config{Certificates: []tls.Certificate{ca.Issue(x509.Certificate{}).Certificate}, ServerName: "127.0.0.1",
			RootCAs: testca.Pool(ca), ClientCAs: testca.Pool(ca), ClientAuth: tls.RequireAndVerifyClientCert}
		dial := c.Dial
		c.Listener, c.Dial = tls.NewListener(c.Listener, config), func(ctx context.Context, address string) (net.Conn, error) {
			conn, err := dial(ctx, address)
			if err != nil {
				return nil, err
			}
			return tls.Client(conn, config), nil
		}
	}
}

func TestDefaultsWorkAcrossRegions(t *testing.T) {
	testsize.Slow(t)
	const roundTrip = 150 * time.Millisecond
	inLab(t, func(l *lab) {
		n, withTLS := newWAN(roundTrip), secure(testca.New())
		leader, _ := l.startThree(padded(1<<20), n.connect, withTLS)

		// Votes often split at this distance, so that about one failover in a hundred takes five seconds. The failovers
		// therefore share one limit, which is twice their usual total.
		const failovers = 6
		left := failovers * 4 * time.Second
		for range failovers {
			time.Sleep(3 * time.Second)
			old := leader.config.ID
			l.stop(old)
			left -= l.await("a failover", left, func() bool {
				for _, leader = range l.servers {
					if st := l.status(leader); st.Role == core.RoleLeader {
						return true
					}
				}
				return false
			})
			l.start(old, padded(1<<20), n.connect, withTLS)
		}
		time.Sleep(3 * time.Second)
		follower := l.servers[leader.config.ID%3+1]
		term := l.status(leader).Term
		l.compact(leader)
		stop := l.writeSteadily(leader, 1<<10, 50*time.Millisecond)
		l.add(leader, confchange.AddVoter, n.connect, withTLS)
		l.await("the join", 25*roundTrip, func() bool { return len(l.status(leader).Configuration.Voters) == 4 })
		time.Sleep(time.Second)
		var clients sync.WaitGroup
		for _, s := range l.servers {
			clients.Go(func() {
				for range 10 {
					_, err := s.Submit(l.within(3*roundTrip), nil)
					if err = errors.Join(err, s.Barrier(l.within(7*roundTrip))); err != nil {
						t.Errorf("replica %d: %v", s.config.ID, err)
					}
				}
			})
		}
		clients.Wait()
		l.wantLeader(leader, term)
		stop()

		for range 5 { // each transfer has to wait for an entry
			time.Sleep(time.Second)
			clients.Go(func() { _, _ = leader.Propose(l.t.Context(), nil) })
			time.Sleep(time.Millisecond)
			l.must(leader.Transfer(l.t.Context(), follower.config.ID))
			leader, follower = follower, leader
		}
		clients.Wait()
		for _, k := range l.status(leader).Links {
			if k.ElectionTicksWanted != 0 {
				t.Errorf("the defaults are reported as too short: %+v", k)
			}
		}
	})
}

// lines collects what is logged.
type lines struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *lines) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

func TestStatusAndLogSayWhichTimeoutTheDistanceNeeds(t *testing.T) {
	inLab(t, func(l *lab) {
		n, logged := newWAN(400*time.Millisecond), new(lines)
		leader, follower := l.startThree(padded(0), n.connect, func(c *Config) { c.Logger = slog.New(slog.NewTextHandler(logged, nil)) })
		time.Sleep(5 * time.Second)
		wanted := l.status(leader).Links[0].ElectionTicksWanted
		logged.mu.Lock()
		warnings := strings.Count(logged.text.String(), fmt.Sprint("from=30 to=", wanted))
		logged.mu.Unlock()
		if wanted != 160 || warnings != 6 {
			t.Fatalf("the status asks for %d ticks, and so do %d warnings", wanted, warnings)
		}
		for _, everywhere := range []bool{false, true} {
			for _, s := range l.servers {
				l.must(s.Configure(l.t.Context(), core.Settings{Limits: s.config.Limits, ElectionTicks: wanted, HeartbeatTicks: 5, Everywhere: everywhere}))
			}
		}
		time.Sleep(3 * time.Second)
		l.must(follower.Barrier(l.t.Context()))
		if l.status(leader).Links[0].ElectionTicksWanted != 0 {
			t.Error("the advice remains after it has been followed")
		}
	})
}
