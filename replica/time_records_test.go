package replica

import (
	"math/rand/v2"
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
)

const second = defaultTicksPerSecond

// timedCluster is a cluster with one deadline, which counts the ticks in which it has had a leader.
type timedCluster struct {
	*cluster
	options  Options
	alarm    uint64
	ledTicks uint64
}

// newTimedCluster schedules something after length ticks, or nothing if that is zero.
func newTimedCluster(t *testing.T, members int, length uint64, o Options) *timedCluster {
	c := &timedCluster{cluster: newCluster(t, members, o), options: o}
	l := c.elect(1)
	if length != 0 {
		c.alarm = l.replica.Core().Status().Clock + length
	}
	for _, h := range c.hosts {
		h.sm.alarm = c.alarm
	}
	l.replica.Propose(1, []byte("a"))
	c.settle()
	return c
}

func (c *timedCluster) leader() *host {
	for _, h := range c.hosts {
		if h.replica.Core().Status().Role == core.RoleLeader {
			return h
		}
	}
	return nil
}

// fired reports whether the deadline has passed at any replica.
func (c *timedCluster) fired() bool {
	for _, h := range c.hosts {
		if h.sm.alarm == 0 {
			return true
		}
	}
	return false
}

// run lets ticks pass with a leader, but stops when the deadline has passed.
func (c *timedCluster) run(ticks uint64) {
	for end := c.ledTicks + ticks; c.ledTicks < end && !c.fired(); {
		if c.leader() != nil {
			c.ledTicks++
		}
		c.ticks(1)
	}
}

func (c *timedCluster) restart(h *host, graceful bool) {
	if c.fired() {
		return
	}
	if graceful {
		clear(h.answers)
		h.replica.Resign(2)
		c.settle()
	}
	h.start(c.options)
	h.sm.alarm = c.alarm
}

func TestRestartsHardlyDelayADeadline(t *testing.T) {
	rolling := func(graceful bool) func(*timedCluster) {
		return func(c *timedCluster) {
			l := c.leader()
			for _, h := range c.hosts {
				if h != l {
					c.restart(h, graceful)
					c.run(4)
				}
			}
			c.restart(l, graceful)
		}
	}
	together := func(graceful bool) func(*timedCluster) {
		return func(c *timedCluster) {
			for _, h := range c.hosts {
				c.restart(h, graceful)
			}
		}
	}
	for name, tt := range map[string]struct {
		members int
		rounds  uint64
		restart func(*timedCluster)
	}{
		"rolling restarts":          {3, 20, rolling(true)},
		"rolling crashes":           {3, 20, rolling(false)},
		"shutdowns of a sole voter": {1, 20, together(true)},
		"crashes of a sole voter":   {1, 4, together(false)},
		"crashes of all voters":     {3, 4, together(false)},
	} {
		t.Run(name, func(t *testing.T) {
			for seed := range uint64(12) {
				rng := rand.New(rand.NewPCG(seed, 0))
				length := []uint64{3 * second, 10 * second, 60 * second}[seed%3]
				c := newTimedCluster(t, tt.members, length, Options{})
				for range tt.rounds {
					c.run(1 + rng.Uint64N(length/tt.rounds))
					if !c.fired() {
						tt.restart(c)
					}
				}

				bound := length + max(second, length/10)
				c.run(2 * length)
				if c.ledTicks > bound || !c.fired() {
					t.Fatalf("seed %d: a deadline of %d ticks has taken %d with a leader", seed, length, c.ledTicks)
				}
			}
		})
	}
}

func TestIdleLeaderRecordsTheTimeOnlyAsOftenAsNeeded(t *testing.T) {
	const year = 365 * 24 * 3600 * second
	for name, tt := range map[string]struct {
		length, ticksPerSecond, ticks uint64
		want                          core.Index
	}{
		"nothing scheduled": {0, 0, 150 * second, 0},
		"a year":            {year, 0, 150 * second, 2},
		"never":             {1 << 63, 0, 150 * second, 2},
		"ten minutes":       {600 * second, 0, 13 * second, 2},
		"ten seconds":       {10 * second, 0, 2 * second, 8},
		"long ticks":        {200, 20, 40, 8},
	} {
		t.Run(name, func(t *testing.T) {
			c := newTimedCluster(t, 3, tt.length, Options{TicksPerSecond: tt.ticksPerSecond})
			l := c.leader()
			before := l.replica.Core().Status().Last.Index
			c.ticks(int(tt.ticks))
			if got := l.replica.Core().Status().Last.Index - before; got != tt.want {
				t.Errorf("%d entries in %d ticks, want %d", got, tt.ticks, tt.want)
			}
			if len(l.sm.commands) != 1 {
				t.Errorf("nothing is due yet, and the state machine has got the commands %q", l.sm.commands)
			}
		})
	}
}

func TestRestartsWriteNoRecordIfNothingIsScheduled(t *testing.T) {
	c := newTimedCluster(t, 3, 0, Options{})
	l := c.leader()
	before := l.replica.Core().Status().Last.Index
	c.ticks(second)
	c.hosts[1].start(Options{})
	c.ticks(second)
	l.replica.Resign(2)
	if got := l.replica.Core().Status().Last.Index; got != before {
		t.Errorf("the log has grown from %d to %d entries", before, got)
	}
}

// A stalled disk does not make records pile up, and a host that sleeps until NextDeadline wakes up in time for each.
func TestOneTimeRecordIsInFlight(t *testing.T) {
	c := newTimedCluster(t, 1, 10*second, Options{})
	l := c.leader()
	before := l.replica.Core().Status()
	for l.replica.Core().Status().Clock < before.Clock+second {
		l.replica.Tick(l.replica.NextDeadline(), 0, false)
	}

	last := l.replica.Core().Status().Last.Index
	age := l.replica.Core().PositionTime(last) - before.Clock
	if last != before.Last.Index+1 || age != second/4 {
		t.Errorf("%d records, the last after %d ticks; want one after %d", last-before.Last.Index, age, second/4)
	}
}

// A leader never notes the boot of a peer that it has excluded, so each response would look like the first.
func TestExcludedPeerCausesNoRecords(t *testing.T) {
	c := newTimedCluster(t, 3, 24*3600*second, Options{})
	c.run(second)
	wiped := newHost(t, 3, 3, Options{})
	wiped.sm.alarm = c.alarm
	c.hosts[2] = wiped
	c.run(second)
	c.restart(wiped, false)

	leader := c.leader().replica.Core()
	before := leader.Status().Last.Index
	c.run(10 * second)
	if records := leader.Status().Last.Index - before; records > 1 {
		t.Errorf("the leader has written %d records in ten seconds", records)
	}
}
