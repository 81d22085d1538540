package server

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/internal/engine/streams"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// wan is a network on which each replica has a site of its own.
type wan struct{ *streams.Network }

func newWAN(roundTrip time.Duration) wan {
	n := wan{streams.New(streams.Options{Seed: 1, Delay: 100 * time.Microsecond})}
	n.setRoundTrip(roundTrip)
	return n
}

func (n wan) setRoundTrip(d time.Duration) {
	for site := range streams.Site(8) {
		n.Delay(site, d/2)
	}
}

func (n wan) connect(c *Config) {
	address := fmt.Sprint(c.ID)
	host := n.NewHost(streams.Site(c.ID), address)
	_ = c.Listener.Close()
	c.Listener = host.Listen(address)
	c.TrustNetwork = true
	c.Dial = func(ctx context.Context, to string) (net.Conn, error) {
		conn, err := host.Dial(ctx, to)
		if err != nil {
			return nil, err
		}
		return conn, nil
	}
}

// hookedStorage calls hooks that may block or fail.
type hookedStorage struct {
	elsewhere
	read, sync func() error
}

func (s hookedStorage) ReadSnapshot(snapshot *core.Snapshot, offset uint64, p []byte) (int, error) {
	if s.read != nil {
		if err := s.read(); err != nil {
			return 0, err
		}
	}
	return s.Storage.ReadSnapshot(snapshot, offset, p)
}

func (s hookedStorage) Sync(upto uint64) error {
	if s.sync != nil {
		if err := s.sync(); err != nil {
			return err
		}
	}
	return s.Storage.Sync(upto)
}

func (l *lab) hookStorage(hooks func(id core.ReplicaID) hookedStorage) func(*Config) {
	root := l.t.TempDir()
	return func(c *Config) {
		plain := *c
		storageIn(root)(&plain)
		c.Storage = func(founding core.Configuration) (replica.Storage, error) {
			inner, err := plain.Storage(founding)
			s := hooks(c.ID)
			s.elsewhere, _ = inner.(elsewhere)
			return s, err
		}
	}
}

// compact leaves the leader a snapshot, and too little log for a new member.
func (l *lab) compact(leader *Server) {
	l.t.Helper()
	for range 3 {
		l.write(leader, 600_000)
	}
	time.Sleep(time.Second)
	_, err := leader.Snapshot(l.t.Context())
	l.must(err)
}

// add starts replica 4, and has it added.
func (l *lab) add(leader *Server, kind confchange.OperationKind, changes ...func(*Config)) *hooked {
	l.t.Helper()
	m := &hooked{}
	l.start(4, append(changes, running(m), foundedBy())...)
	op := core.Operation{Kind: kind, ID: 4, Address: "4"}
	l.must(leader.Change(l.within(time.Minute), core.Change{Operations: []core.Operation{op}}))
	return m
}

// await returns how long it took until done.
func (l *lab) await(what string, limit time.Duration, done func() bool) time.Duration {
	l.t.Helper()
	start := time.Now()
	for ; !done(); time.Sleep(10 * time.Millisecond) {
		if time.Since(start) > limit {
			l.t.Fatalf("%s takes more than %v", what, limit)
		}
	}
	l.t.Logf("%s takes %v", what, time.Since(start))
	return time.Since(start)
}

// writeSteadily proposes commands at a fixed rate, until stop is called. That returns the longest wait for a reply.
func (l *lab) writeSteadily(s *Server, bytes int, every time.Duration) (stop func() time.Duration) {
	var writers sync.WaitGroup
	var mu sync.Mutex
	var slowest time.Duration
	var failure error
	ctx, cancel := context.WithCancel(l.t.Context())
	command := noise(bytes)
	writers.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(every) {
			writers.Go(func() {
				start := time.Now()
				_, err := s.Propose(l.t.Context(), command)
				mu.Lock()
				defer mu.Unlock()
				slowest = max(slowest, time.Since(start))
				if failure == nil {
					failure = err
				}
			})
		}
	})
	l.t.Cleanup(cancel)
	return func() time.Duration {
		l.t.Helper()
		cancel()
		writers.Wait()
		l.must(failure)
		return slowest
	}
}

func (l *lab) sentTo(from *Server, id core.ReplicaID) uint64 {
	return from.peers.Link(id).Status().Sent
}

// With one chunk in flight, the snapshot would take ten seconds.
func TestDistantMemberJoinsUnderLoad(t *testing.T) {
	testsize.Slow(t)
	const roundTrip, size = 50 * time.Millisecond, 48 << 20
	inLab(t, func(l *lab) {
		n := newWAN(roundTrip)
		leader := l.startLedBy1(padded(size), n.connect)
		l.compact(leader)
		stop := l.writeSteadily(leader, 16<<10, 1500*time.Microsecond) // over 10 MiB/s
		joiner := l.add(leader, confchange.AddVoter, n.connect)
		l.await("the snapshot", 12*roundTrip, func() bool { return joiner.restores.Load() > 0 })
		l.await("the promotion", 14*roundTrip, func() bool { return len(l.status(leader).Configuration.Voters) == 4 })
		if slowest := stop(); slowest > roundTrip*3/2 || joiner.restores.Load() != 1 {
			t.Errorf("a write takes %v, and the member needs %d snapshots", slowest, joiner.restores.Load())
		}
	})
}

func TestDistantFollowerCatchesUpFromTheLog(t *testing.T) {
	testsize.Slow(t)
	const roundTrip = 50 * time.Millisecond
	inLab(t, func(l *lab) {
		n := newWAN(roundTrip)
		leader := l.startLedBy1(padded(0), n.connect)
		l.stop(3)
		for range 32 {
			l.write(leader, 1<<20)
		}
		late := &hooked{}
		l.start(3, running(late), n.connect)
		l.await("the first entry", 5*time.Second, func() bool { return late.count.Load() > 0 })
		l.await("the rest", 5*roundTrip, func() bool { return late.count.Load() == 32 })
	})
}

// Replica 2 is down, so each read needs up to two responses from the follower that is receiving a snapshot. If that one
// cannot dial the leader, there is no express lane, and heartbeats wait behind the window.
func TestSnapshotFillsASlowLinkButDelaysLittle(t *testing.T) {
	testsize.Slow(t)
	const roundTrip, rate, size = 50 * time.Millisecond, 4 << 20, 16 << 20
	const chunkTrip, heartbeat = roundTrip + time.Second*(256<<10)/rate, 50 * time.Millisecond
	for dials, delayMax := range map[bool]time.Duration{true: roundTrip + time.Millisecond, false: 2*chunkTrip + heartbeat} {
		inLab(t, func(l *lab) {
			n := newWAN(roundTrip)
			leader := l.startLedBy1(padded(size), n.connect)
			l.stop(3)
			time.Sleep(time.Second)
			l.compact(leader)
			n.Throttle(3, rate)
			late, before := &hooked{}, l.sentTo(leader, 3)
			l.start(3, running(late), n.connect, func(c *Config) {
				if !dials {
					c.Dial = func(context.Context, string) (net.Conn, error) { return nil, errors.New("a firewall") }
				}
			})
			l.await("the first chunks", 5*time.Second, func() bool { return l.sentTo(leader, 3) > before+1<<19 })
			l.stop(2)
			var slowest time.Duration
			l.await("the snapshot", time.Second*size/rate*11/10, func() bool {
				start := time.Now()
				l.must(leader.Barrier(l.within(time.Minute)))
				slowest = max(slowest, time.Since(start))
				return late.restores.Load() > 0
			})
			if sent := l.sentTo(leader, 3) - before; slowest > 2*delayMax || sent > size*101/100 {
				t.Errorf("the follower dials: %t; a read takes %v, and %d bytes are sent", dials, slowest, sent)
			}
		})
	}
}

func TestSnapshotIsReadOutsideTheLoop(t *testing.T) {
	inLab(t, func(l *lab) {
		stall, resume := blocker()
		defer resume()
		var broken atomic.Bool
		leader := l.startLedBy1(padded(1<<20), l.hookStorage(func(core.ReplicaID) hookedStorage {
			return hookedStorage{read: func() error {
				stall()
				if broken.Load() {
					return fs.ErrInvalid
				}
				return nil
			}}
		}))
		l.compact(leader)
		term := l.status(leader).Term
		l.add(leader, confchange.AddLearner)
		time.Sleep(10 * time.Second)
		l.write(leader, 1)
		if l.status(leader).Term != term {
			t.Error("a stalled read of a snapshot has caused an election")
		}
		broken.Store(true)
		resume()
		time.Sleep(10 * time.Second)
		if st := l.status(leader); st.Leader == st.ID {
			t.Error("the leader cannot read any of its snapshots, and keeps leading")
		}
	})
}

// bottleneck delivers writes in order at a limited rate, from a buffer that is large enough for all of them.
type bottleneck struct {
	bytesPerSecond time.Duration
	mu             sync.Mutex
	idleAt         time.Time
}

type behindBottleneck struct {
	net.Conn
	*bottleneck
}

func (c behindBottleneck) Write(b []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for packet := range slices.Chunk(slices.Clone(b), 4<<10) {
		wait := max(time.Until(c.idleAt), 0) + time.Duration(len(packet))*time.Second/c.bytesPerSecond
		c.idleAt = time.Now().Add(wait)
		time.AfterFunc(wait, func() { _, _ = c.Conn.Write(packet) })
	}
	return len(b), nil
}

type bottleneckListener struct {
	net.Listener
	*bottleneck
}

func (l bottleneckListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	return behindBottleneck{conn, l.bottleneck}, err
}

// install sends all of a replica's traffic through b.
func (b *bottleneck) install(c *Config) {
	dial := c.Dial
	c.Listener = bottleneckListener{c.Listener, b}
	c.Dial = func(ctx context.Context, to string) (net.Conn, error) {
		conn, err := dial(ctx, to)
		return behindBottleneck{conn, b}, err
	}
}

func TestSlowSnapshotIsNotTakenForDistance(t *testing.T) {
	inLab(t, func(l *lab) {
		n, log, slow := newWAN(40*time.Millisecond), &logBuffer{}, &bottleneck{bytesPerSecond: 40_000}
		leader := l.start(1, foundedBy(1), padded(1<<20), n.connect, slow.install, log.install)
		for range 3 {
			l.write(leader, 1_000_000)
		}
		_, err := leader.Snapshot(l.t.Context())
		l.must(err)

		m := &hooked{}
		l.start(2, joining, running(m), n.connect, log.install)
		l.must(l.reconfigure(leader, op(confchange.AddLearner, 2, "2")))
		time.Sleep(3 * time.Minute)
		if advised := log.has("Raise ElectionTicks"); advised || m.count.Load() != 3 {
			l.t.Errorf("a longer timeout is advised: %t; %d commands are applied", advised, m.count.Load())
		}
	})
}
