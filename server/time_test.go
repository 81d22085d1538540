package server

import (
	"bytes"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/kv"
)

func tick(d time.Duration) func(*Config) { return func(c *Config) { c.Tick = d } }

func TestTickIsPermanent(t *testing.T) {
	inLab(t, func(l *lab) {
		const usual = 20 * time.Millisecond
		l.start(1, tick(usual))
		l.start(2, tick(usual))
		odd := l.start(3)
		time.Sleep(10 * time.Second)
		if st := l.status(odd); st.Last.Index != 0 || !strings.Contains(st.Links[0].Refused, "tick") {
			t.Fatalf("a replica with another tick has entry %v and the link %+v", st.Last, st.Links[0])
		}
		l.stop(3)
		l.submit(l.start(3, tick(usual)), incrementN) // it had no data, so the mistake can be corrected

		// The other two can commit the forwarded command before replica 3 has stored an entry, and with it the tick.
		time.Sleep(5 * time.Second)

		var backup bytes.Buffer
		_, err := l.servers[1].Backup(l.t.Context(), &backup)
		l.must(err)
		_, err = Restore(l.dirOf(4), 2, core.Member{ID: 4}, &backup)
		l.must(err)
		l.stop(1, 2, 3)
		restored := func(c *Config) { c.Cluster, c.Founding = 2, nil }
		for _, c := range []Config{l.config(1), l.config(3), l.config(4, restored)} {
			if _, err := Start(c); !errors.Is(err, ErrDirectory) || !strings.Contains(err.Error(), "20ms") {
				t.Fatalf("replica %d with another tick: %v", c.ID, err)
			}
		}
		l.submit(l.start(4, restored, tick(usual)), incrementN)
	})
}

func (l *lab) age(s *Server) time.Duration {
	r, err := s.Read(l.within(time.Minute), nil, Stale)
	l.must(err)
	return r.Age
}

func TestAgeBoundsTheState(t *testing.T) {
	inLab(t, func(l *lab) {
		leader := l.startLedBy1(padded(0))
		for id, s := range l.servers {
			if age := l.age(s); age > 300*time.Millisecond {
				t.Errorf("replica %d of an idle cluster reports the age %v", id, age)
			}
		}

		// A follower that receives every heartbeat, but applies slowly.
		l.stop(2)
		slow := l.start(2, running(&hooked{apply: func() { time.Sleep(time.Second) }}), func(c *Config) {
			c.Limits = core.DefaultLimits()
			c.Limits.ApplyBytes = 1
		})
		time.Sleep(time.Second)
		for range 10 {
			l.write(leader, 1)
		}
		time.Sleep(5 * time.Second)
		if age := l.age(slow); age < 5*time.Second || age == AgeUnknown {
			t.Errorf("a replica that lacks a write from 5 s ago reports the age %v", age)
		}

		// A leader that has lost its followers, and a replica that has never had a leader.
		l.stop(2, 3)
		time.Sleep(250 * time.Millisecond)
		if age := l.age(leader); age < 250*time.Millisecond {
			t.Errorf("a leader without a quorum reports the age %v", age)
		}
		l.stop(1)
		alone := l.start(3, padded(0))
		time.Sleep(time.Second)
		if age := l.age(alone); age != AgeUnknown {
			t.Errorf("after a restart without a leader, the age is %v", age)
		}
	})
}

func TestFollowerKnowsTheLeadersClock(t *testing.T) {
	inLab(t, func(l *lab) {
		leader := l.startLedBy1(padded(0))
		time.Sleep(time.Minute)
		l.stop(3)
		follower := l.start(3, padded(0))
		for follower.Barrier(l.t.Context()) != nil {
			time.Sleep(time.Millisecond)
		}
		before, err1 := leader.Read(l.t.Context(), nil, Linearizable)
		r, err2 := follower.Read(l.t.Context(), nil, Linearizable)
		if err := errors.Join(err1, err2); err != nil || r.Time < before.Time || r.Time > before.Time+1 {
			t.Errorf("the log time is %d at the leader and %d at the follower: %v", before.Time, r.Time, err)
		}
	})
}

// A new leader sets its clock back by a tick. A read that reported that time would give a key more time to live than was set.
func TestReadIsNotEarlierThanItsState(t *testing.T) {
	inLab(t, func(l *lab) {
		times := make(chan uint64, 3)
		leader := l.startLedBy1(func(c *Config) { c.Machine = &stamped{times: times} })
		l.write(leader, 1)
		written := <-times

		l.must(leader.Transfer(l.within(time.Minute), 2))
		for _, level := range []Level{Linearizable, Lease, Stale} {
			r, err := l.servers[2].Read(l.within(time.Minute), nil, level)
			if err != nil || r.Time < written {
				t.Errorf("a %v read reports the log time %d after a write at %d: %v", level, r.Time, written, err)
			}
		}
	})
}

// A stale read that arrives before the first tick must not see the empty state machine under the snapshot's index.
func TestStaleReadAtStartupSeesTheSnapshot(t *testing.T) {
	inLab(t, func(l *lab) {
		leader, _ := l.startThree()
		l.submit(leader, incrementN)
		_, err := leader.Snapshot(l.t.Context())
		l.must(err)
		l.stop(1, 2, 3)
		query := kv.AppendCommand(nil, &kv.Command{Op: kv.OpGet, Key: incrementN.Key})
		r, err := l.start(leader.config.ID).Read(l.t.Context(), query, Stale)
		var reply kv.Reply
		l.must(errors.Join(err, kv.DecodeReply(r.Reply, &reply)))
		if string(reply.Value) != "1" {
			t.Errorf("at index %d, the reply is %+v", r.Index, reply)
		}
	})
}

// stamped is a state machine that remembers the log time of each command.
type stamped struct {
	hooked
	times chan uint64
}

func (m *stamped) Apply(_, logTime uint64, _, reply []byte) []byte {
	m.times <- logTime
	return reply
}

// A TTL counts from the log time of its command, so a key would expire early if that preceded the call.
func TestCommandIsNotOlderThanItsCall(t *testing.T) {
	inLab(t, func(l *lab) {
		const pause = time.Second
		m := &stamped{times: make(chan uint64, 3)}
		s := l.start(1, foundedBy(1), func(c *Config) { c.Machine = m })
		l.write(s, 1)
		<-m.times

		// The loop is descheduled within an iteration, and the second command arrives meanwhile.
		l.must(s.ProposeAsync([]byte("first"), func(Result, error) {
			time.Sleep(pause)
			err := s.ProposeAsync([]byte("second"), func(Result, error) {})
			if err != nil {
				t.Error(err)
			}
		}))

		first := <-m.times
		between := time.Duration(<-m.times-first) * s.Tick()
		if between < pause {
			t.Errorf("commands that were proposed %v apart have log times %v apart", pause, between)
		}
	})
}

// No other replica keeps the time meanwhile, and with a distant deadline, the regular records are far apart.
func TestShutdownOfASoleVoterKeepsTheLogTime(t *testing.T) {
	inLab(t, func(l *lab) {
		const idle = 10 * time.Second
		clock := func(s *Server) time.Duration {
			status, err := s.Status(l.within(time.Second))
			l.must(err)
			return time.Duration(status.Clock) * s.Tick()
		}

		s := l.start(1, foundedBy(1))
		l.submit(s, kv.Command{Op: kv.OpPut, Key: []byte("k"), TTL: uint64(time.Hour / s.Tick())})
		for restart := range 5 {
			time.Sleep(idle)
			before := clock(s)
			l.must(s.Shutdown(l.within(time.Minute)))
			s = l.start(1, foundedBy(1))
			if after := clock(s); after < before-s.Tick() {
				t.Fatalf("restart %d has set the log time back from %v to %v", restart+1, before, after)
			}
		}
	})
}

// A leader's frames travel over two connections, so an older reading of its clock can arrive after a newer one. Reads would then
// overstate times to live.
func TestLateReadingDoesNotSetTheLeadersClockBack(t *testing.T) {
	inLab(t, func(l *lab) {
		leader := l.startLedBy1(padded(0))
		follower := l.servers[2]
		before, err := follower.Read(l.t.Context(), nil, Linearizable)
		l.must(err)

		clock := follower.handler.receiver.leaderTime
		newest := clock.latest()
		clock.handleClock(leader.config.ID, newest.term, newest.ticks-1)
		if got := clock.latest(); got != newest || got.ticks < before.Time {
			t.Errorf("the reading %+v has replaced %+v", got, newest)
		}

		// A new leader's clock may be behind, and this replica hears it before it knows of the term.
		clock.handleClock(3, newest.term+1, 1)
		clock.handleClock(leader.config.ID, newest.term, newest.ticks+1)
		if got := clock.latest(); got.leader != 3 || got.ticks != 1 {
			t.Errorf("after a change of leader, the reading is %+v", got)
		}
	})
}
