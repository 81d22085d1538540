package core

import (
	"errors"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
)

func ticksOf(r *testReplica, election, heartbeat uint32, everywhere bool) Settings {
	s := r.Settings()
	s.ElectionTicks, s.HeartbeatTicks, s.Everywhere = election, heartbeat, everywhere
	return s
}

// A leader is cut off while all replicas change their election timeout in two rounds, each at an arbitrary time. As
// long as its lease holds, no follower may be free to vote for another replica.
func TestLeaseOutlastsNoPromiseWhileTimeoutsChange(t *testing.T) {
	held := 0
	rng := splitmix(1)
	for range testsize.Pick(200, 600) {
		before, after := uint32(10), uint32(30)
		if rng.below(2) == 0 {
			before, after = after, before
		}
		c := newTestCluster(t, 3)
		for _, everywhere := range []bool{false, true} {
			for _, id := range c.ids {
				c.step(id, Input{Kind: InputConfigure, Settings: ticksOf(c.replicas[id], before, 2, everywhere)})
			}
		}
		l := c.elect()
		c.run(2)
		// When each replica is configured; the second round follows the first.
		var at [2]map[ReplicaID]uint64
		second := uint64(0)
		for round := range at {
			at[round] = map[ReplicaID]uint64{}
			least := second
			for _, id := range c.ids {
				at[round][id] = least + rng.below(20)
				second = max(second, at[round][id])
			}
		}
		cut := rng.below(40)
		for tick := range uint64(80) {
			if tick == cut {
				c.isolate(l)
			}
			for round := range at {
				for _, id := range c.ids {
					if at[round][id] == tick {
						c.step(id, Input{Kind: InputConfigure, Settings: ticksOf(c.replicas[id], after, 2, round == 1)})
					}
				}
			}
			leader := c.replicas[l]
			if leader.role == RoleLeader && leader.leaseHolds(0) {
				held++
				for _, id := range c.ids {
					if f := c.replicas[id]; !f.hasRecentLeader() {
						t.Fatalf("from %d to %d ticks, told at %v, cut off at %d: the lease holds at %d, and replica %d is free to vote", before, after, at, cut, tick, id)
					}
				}
			}
			c.run(1)
		}
	}
	if held < 1000 {
		t.Errorf("the lease held for %d ticks in all", held)
	}
}

func TestSettingsThatCanNotBeAreRefused(t *testing.T) {
	c := newTestCluster(t, 3)
	r := c.replicas[c.elect()]
	for _, tt := range []struct {
		name  string
		spoil func(s *Settings)
		want  string
	}{
		{"two heartbeats in a timeout", func(s *Settings) { s.HeartbeatTicks = 4 }, "at least 3 heartbeats"},
		{"a limit of zero", func(s *Settings) { s.Limits.ApplyBytes = 0 }, "a limit is zero"},
		{"ticks that nobody was told", func(s *Settings) { s.ElectionTicks, s.Everywhere = 20, true }, "tell every replica without Everywhere first"},
	} {
		s := r.Settings()
		tt.spoil(&s)
		before := r.Hash()
		if err := r.Step(&Input{Kind: InputConfigure, Settings: s}, &r.out); !errors.Is(err, ErrConfig) || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s: error %v", tt.name, err)
		}
		if r.Hash() != before || r.out.WriteSet || len(r.out.Messages) > 0 {
			t.Errorf("%s: it has changed something", tt.name)
		}
	}
	configure := func(election uint32, everywhere bool) error {
		return r.Step(&Input{Kind: InputConfigure, Settings: ticksOf(r, election, 2, everywhere)}, &r.out)
	}
	if err := configure(20, false); err != nil {
		t.Fatal(err)
	}
	if err := configure(30, false); !errors.Is(err, ErrConfig) || !strings.Contains(err.Error(), "not finished") {
		t.Errorf("a third timeout while two are in use: error %v", err)
	}
	// Back, and on to another.
	for _, ticks := range []uint32{10, 30} {
		if err := configure(ticks, false); err != nil {
			t.Error(err)
		}
	}
	if err := configure(30, true); err != nil || r.cfg.ElectionTicks != 30 || r.leaseTicks != 30 {
		t.Errorf("error %v, promises %d ticks and relies on %d", err, r.cfg.ElectionTicks, r.leaseTicks)
	}
}

// Smaller limits hold at once for what comes, and what is there drains.
func TestSmallerLimitsWithMuchOnItsWay(t *testing.T) {
	c := newTestCluster(t, 3)
	l := c.elect()
	c.run(3)
	r := c.replicas[l]
	c.isolate(l)
	for tag := range uint64(10) {
		c.propose(l, tag)
		c.step(l, Input{Kind: InputRead, Tag: 100 + tag})
	}
	flying := 0
	for i := range r.lead.peers {
		flying = max(flying, r.lead.peers[i].Window.Len())
	}
	if flying < 10 || r.lead.reads.len() != 10 {
		t.Fatalf("%d appends on their way, %d reads wait", flying, r.lead.reads.len())
	}
	refused := len(r.refused)
	s := r.Settings()
	s.Limits.Reads = 10
	c.step(l, Input{Kind: InputConfigure, Settings: s})
	if r.lead.reads.len() != 10 {
		t.Errorf("%d of 10 reads wait after a limit of 10", r.lead.reads.len())
	}
	s.Limits.InflightMessages, s.Limits.Reads = 2, 3
	c.step(l, Input{Kind: InputConfigure, Settings: s})
	if r.lead.reads.len() != 3 || len(r.refused) != refused+7 {
		t.Errorf("%d reads wait, %d were refused", r.lead.reads.len(), len(r.refused)-refused)
	}
	c.propose(l, 50)
	for i := range r.lead.peers {
		if p := &r.lead.peers[i]; p.Window.Len() > flying {
			t.Errorf("replica %d: %d appends on their way, %d before", p.ID, p.Window.Len(), flying)
		}
	}
	c.cut = nil
	c.run(5)
	c.propose(l, 51, 52, 53)
	for i := range r.lead.peers {
		if p := &r.lead.peers[i]; p.Window.Len() > 2 {
			t.Errorf("replica %d: %d appends on their way, at most 2", p.ID, p.Window.Len())
		}
	}
	c.run(5)
	c.sameLogs(c.ids...)
}

// What has become overdue by a shorter time is done at once: a host may sleep by
// the next deadline.
func TestShorterHeartbeatsBeginAtOnce(t *testing.T) {
	c := newTestCluster(t, 3)
	for _, id := range c.ids {
		c.step(id, Input{Kind: InputConfigure, Settings: ticksOf(c.replicas[id], 30, 10, false)})
		c.step(id, Input{Kind: InputConfigure, Settings: ticksOf(c.replicas[id], 30, 10, true)})
	}
	l := c.elect()
	r := c.replicas[l]
	for r.lead.heartbeatElapsed != 5 {
		c.run(1)
	}
	c.flight = nil
	c.step(l, Input{Kind: InputConfigure, Settings: ticksOf(r, 30, 2, false)})
	if len(c.flight) != 2 || r.NextDeadline() > 2 {
		t.Errorf("%d heartbeats, the next deadline is in %d ticks", len(c.flight), r.NextDeadline())
	}
}
