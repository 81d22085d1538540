package server

import (
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/replica"
)

func TestSlowDigestsDoNotPileUp(t *testing.T) {
	t.Parallel()
	// The writes begin before the first digest, during it, during the second one, or never.
	for _, idleSeconds := range []int{0, 3, 7, 60} {
		inLab(t, func(l *lab) {
			s := l.start(1, foundedBy(1), func(c *Config) { c.Machine = &adder{cost: 4 * time.Second} })
			l.write(s, 1)
			time.Sleep(time.Duration(idleSeconds) * time.Second)
			offer(s, 60-idleSeconds, 10, 1)
			if n := s.Measures().Checkpoints.Read().Count; n != 2 { // one measurement is not trusted
				t.Errorf("%d digests of 4 s in a minute, with writes after %d s", n, idleSeconds)
			}
		})
	}
}

// pausingAdder has a digest that takes as long as the test says.
type pausingAdder struct {
	adder
	pause *atomic.Int64
}

func (a *pausingAdder) Digest() uint64 {
	time.Sleep(time.Duration(a.pause.Load()))
	return a.adder.Digest()
}

func TestIdleDigestsDoNotQueueBehindAHungOne(t *testing.T) {
	t.Parallel()
	inLab(t, func(l *lab) {
		var pause atomic.Int64
		s := l.start(1, foundedBy(1), func(c *Config) { c.Machine = &pausingAdder{pause: &pause} })
		l.write(s, 1)
		before := s.Measures().Checkpoints.Read().Count

		pause.Store(int64(30 * time.Second))
		time.Sleep(5 * time.Second)
		pause.Store(0)
		time.Sleep(28 * time.Second)
		if n := s.Measures().Checkpoints.Read().Count - before; n == 0 || n > 4 { // the hung one, and those of the 3 s after it
			t.Errorf("%d digests during and just after one of 30 s", n)
		}
	})
}

func TestSlowDigestKeepsTheLeader(t *testing.T) {
	t.Parallel()
	inLab(t, func(l *lab) {
		var pauses [4]atomic.Int64
		leader := l.startLedBy1(func(c *Config) { c.Machine = &pausingAdder{pause: &pauses[c.ID]} })
		term := l.status(leader).Term

		// The followers finish first, and so could take over.
		pauses[1].Store(int64(6 * time.Second))
		pauses[2].Store(int64(2 * time.Second))
		pauses[3].Store(int64(2 * time.Second))
		stop := l.writeSteadily(leader, 1, 100*time.Millisecond)
		time.Sleep(15 * time.Second)
		if slowest := stop(); slowest < 5*time.Second {
			t.Errorf("no write has waited for a digest: the slowest has taken %v", slowest)
		}
		if st := l.status(leader); st.Term != term {
			t.Errorf("the term has risen from %d to %d", term, st.Term)
		}
		l.wantDiverged()
	})
}

// skippingAdder keeps its state across restarts without being a replica.Persistent, and skips the entries that it has.
type skippingAdder struct {
	adder
	applied uint64
}

func (a *skippingAdder) Apply(index, logTime uint64, command, reply []byte) []byte {
	if index <= a.applied {
		time.Sleep(40 * time.Millisecond) // so that the replay passes several checkpoints
		return reply
	}
	a.applied = index
	return a.adder.Apply(index, logTime, command, reply)
}

func TestStateAheadOfTheReplayRaisesNoAlarm(t *testing.T) {
	t.Parallel()
	inLab(t, func(l *lab) {
		var disks [4]skippingAdder
		skipping := func(c *Config) {
			c.Machine = &disks[c.ID]
			c.Limits = core.DefaultLimits()
			c.Limits.ApplyBytes = 1
		}
		leader := l.startLedBy1(skipping)
		l.keepWriting(leader, 4*time.Second)
		l.stop(2)
		s := l.start(2, skipping)
		time.Sleep(10 * time.Second)

		for id, s := range l.servers {
			if n := s.Measures().Divergences.Load(); n != 0 {
				t.Errorf("replica %d has raised %d alarms", id, n)
			}
		}
		if d, st := s.Divergence(), l.status(s); d.Verified != st.Commit {
			t.Errorf("at entry %d, the replica reports %+v", st.Commit, d)
		}
	})
}

// blankAdder has no digest, and reportingAdder says so.
type (
	blankAdder     struct{ adder }
	reportingAdder struct{ blankAdder }
)

func (*blankAdder) Digest() uint64      { return 0 }
func (*reportingAdder) HasDigest() bool { return false }

func TestStateWithoutDigestIsNeverVerified(t *testing.T) {
	for name, machine := range map[string]func(*Config){
		"zero everywhere": func(c *Config) { c.Machine = &blankAdder{} },
		"the others have gained a digest": func(c *Config) {
			comparing(c)
			if c.ID == 3 {
				c.Machine = &reportingAdder{}
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			inLab(t, func(l *lab) {
				l.keepWriting(l.startLedBy1(machine), twoCheckpoints)
				time.Sleep(twoCheckpoints)
				l.wantDiverged()
				if d := l.status(l.servers[3]).Divergence; !d.NotCompared || d.Verified != 0 {
					t.Errorf("the replica reports %+v", d)
				}
			})
		})
	}
}

func TestStateThatStaysEmptyIsFoundToDiffer(t *testing.T) {
	t.Parallel()
	inLab(t, func(l *lab) {
		leader := l.startLedBy1(comparing)
		adderOf(l.servers[2]).skew.Store(^uint64(0)) // each command adds zero
		l.write(leader, 1)
		time.Sleep(twoCheckpoints)
		l.wantDiverged(2)
		if d := leader.Divergence(); d.NotCompared || d.Verified == 0 {
			t.Errorf("the leader reports %+v", d)
		}
	})
}

func TestComparisonLeavesAnIdleClusterIdle(t *testing.T) {
	t.Parallel()
	inLab(t, func(l *lab) {
		leader := l.startLedBy1(comparing)
		l.write(leader, 1)
		before := l.status(leader)
		time.Sleep(10 * time.Second)
		for id, s := range l.servers {
			if st := l.status(s); st.Last != before.Last || st.Divergence.Verified != st.Last.Index {
				t.Errorf("the log of replica %d has gone from %v to %v, and it reports %+v", id, before.Last, st.Last, st.Divergence)
			}
		}
	})
}

// saturated is an adder whose commands take so long that it never makes up for a pause.
type saturated struct {
	*adder
	perCommand time.Duration
	pause      *atomic.Int64 // delays the next command
}

func (s saturated) Apply(index, logTime uint64, command, reply []byte) []byte {
	time.Sleep(s.perCommand + time.Duration(s.pause.Swap(0)))
	return s.adder.Apply(index, logTime, command, reply)
}

// A follower with a steady backlog uses one of the several checkpoints in each batch. Its peers must have used that one too.
func TestDivergenceIsNoticedBehindABacklog(t *testing.T) {
	t.Parallel()
	for seed := range uint64(testsize.Scale(6, 20, 200)) {
		random := rand.New(rand.NewPCG(seed, 0))
		lag := time.Duration(random.IntN(10_000)) * time.Millisecond
		level := random.IntN(3)
		digestCost := []time.Duration{time.Millisecond, 8 * time.Millisecond, 18 * time.Millisecond}[level]
		peersOverloaded := random.IntN(2) == 0
		lagSeconds := 12 + random.IntN(8)
		rate := []int{2, 5, 20}[random.IntN(3)] // commands per second
		perCommand := time.Second / time.Duration(rate)
		lull := !peersOverloaded && random.IntN(2) == 0

		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			inLab(t, func(l *lab) {
				follower := saturated{&adder{cost: digestCost}, perCommand, new(atomic.Int64)}
				leader := l.startLedBy1(func(c *Config) {
					c.Storage = func(founding core.Configuration) (replica.Storage, error) { return replica.NewMemory(founding), nil }
					switch {
					case c.ID == 3:
						c.Machine = follower
					case peersOverloaded:
						c.Machine = database{&adder{cost: digestCost}, perCommand * 9 / 10}
					default:
						c.Machine = &adder{cost: digestCost}
					}
				})
				offer(leader, 10, rate, 1)
				if lull { // the follower is still busy with a burst while the cluster looks idle
					offer(leader, 1, 1, int((lag+3*time.Second)/perCommand))
					time.Sleep(2 * time.Second)
				} else {
					follower.pause.Store(int64(lag))
				}
				offer(leader, lagSeconds, rate, 1)

				follower.skew.Store(1)
				if peersOverloaded {
					level = splitLevelMax
				}
				batchSeconds := int(lag/time.Second) + 1
				offer(leader, 2*max(1<<level, batchSeconds), rate, 1) // two of the checkpoints that all replicas use
				if !l.servers[3].Divergence().Stopped {
					t.Errorf("the follower is not quarantined; lag %v, digest %v, %d commands/s, peers overloaded: %t, lull: %t",
						lag, digestCost, rate, peersOverloaded, lull)
				}
			})
		})
	}
}

// Each burst of this load straddles the end of a period, so two checkpoints follow each other closely, and always in the same way.
// A replica that passed over the second because of the first might never share one with its peers.
func TestDivergenceIsNoticedUnderPeriodicBursts(t *testing.T) {
	t.Parallel()
	for seed := range uint64(testsize.Scale(6, 12, 200)) {
		random := rand.New(rand.NewPCG(seed, 0))
		period := time.Second << (1 + random.IntN(3))
		burst := 2 + random.IntN(3)
		spacing := []time.Duration{2, 5, 10, 30}[random.IntN(4)] * time.Millisecond
		head := time.Duration(random.Int64N(int64(spacing) * int64(burst))) // the part of a burst before the end of the period
		lag := time.Duration(random.IntN(8000)) * time.Millisecond
		peerDown := random.IntN(3) == 0
		var digestCosts [4]time.Duration
		for id := range digestCosts {
			digestCosts[id] = []time.Duration{1, 4, 9, 19, 39}[random.IntN(5)] * time.Millisecond
		}

		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			inLab(t, func(l *lab) {
				follower := saturated{&adder{cost: digestCosts[3]}, period / time.Duration(burst), new(atomic.Int64)}
				leader := l.startLedBy1(func(c *Config) {
					c.Storage = func(founding core.Configuration) (replica.Storage, error) { return replica.NewMemory(founding), nil }
					c.Machine = &adder{cost: digestCosts[c.ID]}
					if c.ID == 3 {
						c.Machine = follower
					}
				})
				const rarest = 8 * time.Second // the distance of the checkpoints that all replicas use
				offerBursts := func(d time.Duration) {
					for range d / period {
						for range burst {
							_ = leader.ProposeAsync([]byte("a"), func(Result, error) {})
							time.Sleep(spacing)
						}
						time.Sleep(period - spacing*time.Duration(burst))
					}
				}

				logTime := time.Duration(l.status(leader).Clock) * leader.config.Tick
				time.Sleep(2*rarest - logTime%rarest - head)
				follower.pause.Store(int64(lag))
				offerBursts(2 * rarest)
				if err := leader.Divergence().Err(); err != nil {
					t.Fatalf("a false alarm: %v", err)
				}

				if peerDown {
					l.stop(2)
				}
				follower.skew.Store(1)
				offerBursts(3 * rarest) // two checkpoints, and the backlog
				if !l.servers[3].Divergence().Alarm {
					t.Errorf("no alarm; %d commands %v apart every %v, lag %v, digests %v, a peer is down: %t",
						burst, spacing, period, lag, digestCosts[1:], peerDown)
				}
			})
		})
	}
}
