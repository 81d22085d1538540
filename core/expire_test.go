package core

import (
	"reflect"
	"testing"
)

func mustStep(t *testing.T, r *Raft, in Input) *Ready {
	t.Helper()
	var out Ready
	if err := r.Step(&in, &out); err != nil {
		t.Fatal(err)
	}
	return &out
}

// An expired timer does what it does when its time has come, but the clock does not move.
func TestExpireActsLikeTicks(t *testing.T) {
	c := newTestCluster(t, 3)
	id := c.elect()
	c.run(5)
	leader, follower, other := c.replicas[id].Raft, c.replicas[id%3+1].Raft, (id+1)%3+1
	after := func(r *Raft, in Input) *Raft {
		r = r.Clone()
		mustStep(t, r, in)
		return r
	}
	timeout, interval := leader.cfg.ElectionTicks, leader.cfg.HeartbeatTicks
	for name, x := range map[string]struct {
		r      *Raft
		expire func(*Raft)
		ticks  uint32
	}{
		"election":        {follower, func(r *Raft) { r.Expire(TimerElection, 0) }, 2 * timeout},
		"heartbeat":       {leader, func(r *Raft) { r.Expire(TimerHeartbeat, 0) }, interval},
		"repeated read":   {after(follower, Input{Kind: InputRead, Tag: 1}), func(r *Raft) { r.Expire(TimerHeartbeat, 0) }, interval},
		"repeated vote":   {after(follower, Input{Kind: InputTick, Ticks: 2 * timeout}), func(r *Raft) { r.Expire(TimerHeartbeat, 0) }, interval},
		"no quorum heard": {leader, func(r *Raft) { r.Expire(TimerPeer, other); r.Expire(TimerPeer, follower.cfg.ID) }, timeout},
		"transfer": {after(leader, Input{Kind: InputTransfer, Tag: 1, Target: other}),
			func(r *Raft) {
				r.Expire(TimerRequest, 0)
				r.Expire(TimerPeer, other)
				r.Expire(TimerPeer, follower.cfg.ID)
			}, timeout},
	} {
		expired, ticked := x.r.Clone(), x.r.Clone()
		x.expire(expired)
		got, want := mustStep(t, expired, Input{Kind: InputTick}), mustStep(t, ticked, Input{Kind: InputTick, Ticks: x.ticks})
		for i := range want.Messages {
			if a := &want.Messages[i].AppendEntries; a.Sent != 0 {
				a.Sent -= uint64(x.ticks)
			}
		}
		if !reflect.DeepEqual(got, want) || (len(got.Messages) == 0 && !got.LeaderChanged) {
			t.Errorf("%s: an expired timer gives\n%+v\nand %d ticks give\n%+v", name, got, x.ticks, want)
		}
		if expired.Status().Clock != x.r.Status().Clock {
			t.Errorf("%s: the clock has moved", name)
		}
	}

	before := follower.Hash()
	follower.Expire(TimerHeartbeat, 0)
	follower.Expire(TimerRequest, 0)
	follower.Expire(TimerPeer, other)
	if follower.Hash() != before {
		t.Error("timers that are not running have changed a follower")
	}
	follower.Expire(TimerContact, 0)
	if follower.hasRecentLeader() || follower.electionDue() {
		t.Error("TimerContact must end the contact with the leader, and nothing else")
	}
}

func TestSkipPreVote(t *testing.T) {
	r := newTestCluster(t, 3).replicas[1].Raft
	var out Ready
	r.SkipPreVote(&out)
	if r.role != RoleFollower || out.WriteSet {
		t.Fatalf("a follower has become a %v", r.role)
	}
	r.Expire(TimerElection, 0)
	mustStep(t, r, Input{Kind: InputTick})
	r.SkipPreVote(&out)
	if r.role != RoleCandidate || out.HardState != (HardState{Term: 1, Vote: 1}) || len(out.Held) != 2 || r.voteRounds != 0 {
		t.Errorf("a %v after %d rounds, with %+v", r.role, r.voteRounds, out)
	}
}
