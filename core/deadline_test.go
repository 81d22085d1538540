package core

import (
	"encoding/json"
	"slices"
	"testing"

	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/core/internal/progress"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
)

// duties describes the actions in a Ready, or returns "".
func duties(out *Ready) string {
	if out.WriteSet || out.ChunkSet || out.RestoreSet || out.LeaderChanged || out.LostLeadership || out.ConfigurationSet ||
		len(out.Released)+len(out.Messages)+len(out.Held)+len(out.Committed)+len(out.Reads)+
			len(out.Accepted)+len(out.Done)+len(out.Refusals)+len(out.Events) > 0 {
		text, err := json.Marshal(out) // fmt would print the address of each InstallSnapshot
		if err != nil {
			panic(err)
		}
		return string(text)
	}
	return ""
}

// checkDeadline checks NextDeadline: no action is requested before it, and a batch of ticks has the same effect as
// single ticks.
func checkDeadline(t *testing.T, r *Raft) (next uint32) {
	t.Helper()
	next = r.NextDeadline()
	if next == 0 {
		t.Fatalf("no time is left: %+v", r.Status())
	}
	step := func(r *Raft, n uint32) string {
		var out Ready
		if err := r.Step(&Input{Kind: InputTick, Ticks: n, Jitter: 3, JitterSet: true}, &out); err != nil {
			t.Fatal(err)
		}
		if err := r.CheckInvariants(); err != nil {
			t.Fatal(err)
		}
		return duties(&out)
	}
	quiet := min(next-1, 500)
	single := r.Clone()
	for i := range quiet {
		if owed := step(single, 1); owed != "" {
			t.Fatalf("%d ticks are left, and the host owes something after %d: %s\n%+v\nhandover %+v", next, i+1, owed, r.Status(), r.transfer)
		}
	}
	once := r.Clone()
	if quiet > 0 {
		if owed := step(once, quiet); owed != "" {
			t.Fatalf("%d ticks are left, and the host owes something after %d at once: %s", next, quiet, owed)
		}
	}
	if single.Hash() != once.Hash() {
		t.Fatalf("%d ticks at once are not %d ticks\n%+v\n%+v", quiet, quiet, single, once)
	}
	if quiet+1 == next {
		x, y := step(single, 1), step(r.Clone(), next)
		all := r.Clone()
		step(all, next)
		if single.Hash() != all.Hash() || x != y {
			t.Fatalf("%d ticks at once are not %d ticks:\n%s\n%s\n%+v\n%+v", next, next, x, y, single.lead, all.lead)
		}
	}
	return next
}

// In every state that chaos leads to, a host may sleep until the deadline.
func TestNothingHappensBeforeTheDeadline(t *testing.T) {
	long := 0
	for seed := uint64(1); seed <= testsize.Scale[uint64](2, 6, 25); seed++ {
		c := newChaos(t, 1000+seed)
		for i := range 1200 {
			c.quarter()
			if id := c.any(); i%3 == 0 && c.due[id] < 1000 {
				if checkDeadline(t, c.replicas[id].Raft) > 2 {
					long++
				}
			}
		}
	}
	if long == 0 {
		t.Error("no host could ever sleep for longer than a heartbeat")
	}
}

// A host that sleeps until the deadline, each time, loses nothing: the cluster
// elects, notices, gives up and hands over as ever.
func TestHostsThatSleepUntilTheDeadlineLoseNothing(t *testing.T) {
	c := newTestCluster(t, 3)
	wake := map[ReplicaID]uint32{}
	awake := map[ReplicaID]uint32{}
	longest := uint32(0)
	now := uint32(0)
	// Whatever arrives wakes a host up, and gets its ticks first.
	c.cut = func(m *Message) bool {
		if n := now - awake[m.To]; n > 0 {
			awake[m.To] = now
			c.tick(m.To, n)
		}
		return false
	}
	elapse := func(n uint32) {
		for range n {
			now++
			for _, id := range c.ids {
				if now >= wake[id] {
					n := now - awake[id]
					awake[id] = now
					c.tick(id, n)
				}
			}
			c.deliver()
			for _, id := range c.ids {
				d := c.replicas[id].NextDeadline()
				longest = max(longest, d)
				wake[id] = now + d - (now - awake[id])
			}
		}
	}
	elapse(60)
	l := c.leader()
	if l == 0 {
		t.Fatal("no leader")
	}
	c.propose(l, 1)
	elapse(5)
	c.sameLogs(1, 2, 3)
	x := l%3 + 1
	c.change(l, 2, Operation{Kind: confchange.Update, ID: x, Priority: 1})
	elapse(100)
	if c.leader() != x {
		t.Errorf("leader %d, the preferred one is %d", c.leader(), x)
	}
	if longest < 5 {
		t.Errorf("nobody slept for longer than %d ticks", longest)
	}
}

// A replica that waits for its disk has nothing to do, and stands as soon as the disk
// is done.
func TestDeadlineAfterTheDiskHasRecovered(t *testing.T) {
	c := newTestCluster(t, 3)
	l := c.elect()
	x := l%3 + 1
	f := c.replicas[x]
	f.auto = false
	c.propose(l, 1)
	c.deliver()
	c.isolate(x)
	c.run(150)
	if f.role != RoleFollower || !f.diskStalled() {
		t.Fatalf("%+v", f.Status())
	}
	if d := f.NextDeadline(); d < 1000 {
		t.Errorf("it has to wait, and is to be woken in %d ticks", d)
	}
	c.persist(x)
	if d := f.NextDeadline(); d != 1 {
		t.Errorf("its election is long due, and it is to be woken in %d ticks", d)
	}
	c.tick(x, 1)
	if f.role == RoleFollower {
		t.Error("it does not stand")
	}
}

// A candidate waits longer for a voter that has promised its vote. If that one refuses after all, the candidate begins
// anew with the next tick, and says so.
func TestDeadlineAfterALateRefusal(t *testing.T) {
	c := newTestCluster(t, 3)
	l := c.elect()
	c.isolate(l)
	id, other := l%3+1, (l+1)%3+1
	isolated := c.cut
	c.cut = func(m *Message) bool { return isolated(m) || (m.Kind == KindRequestVote && !m.RequestVote.Pre) }
	r := c.replicas[id]
	c.tick(other, r.cfg.ElectionTicks) // it loses contact with the leader too
	for ticks := 0; r.role != RoleCandidate || !r.electionDue() || r.NextDeadline() == 1; ticks++ {
		if ticks > 200 {
			t.Fatal("no candidate is left waiting")
		}
		c.tick(id, 1)
		c.deliver()
	}
	c.step(id, Input{Kind: InputMessage, Message: &Message{Kind: KindRequestVoteResponse, Cluster: r.cfg.Cluster, From: other, To: id, Boot: 1, Term: r.term,
		RequestVoteResponse: RequestVoteResponse{For: r.term}}})
	if next := checkDeadline(t, r.Raft); next != 1 {
		t.Errorf("it sleeps for %d ticks", next)
	}
}

// A pre-candidate whose votes came late waits before it campaigns, and sleeps until then, although its election timeout
// is over.
func TestDeadlineAfterLatePreVotes(t *testing.T) {
	c := newTestCluster(t, 3)
	l := c.elect()
	r := c.replicas[l%3+1].Raft
	r.becomePreCandidate(&Ready{})
	r.electionElapsed = r.electionTimeout
	r.wonPreVote(&Ready{})
	if next, delay := checkDeadline(t, r), r.candidate.delayTicks; next != delay {
		t.Errorf("it is to be woken in %d ticks, and waits for %d", next, delay)
	}
}

// A leader that learns that a disk was lost may have no quorum any more. It steps down with the next tick, and says so.
func TestDeadlineAfterALostDisk(t *testing.T) {
	c := newTestCluster(t, 3)
	l := c.elect()
	c.run(3)
	c.isolate(l%3 + 1)
	c.run(13) // it has just sent heartbeats
	r := c.replicas[l]
	r.peer((l+1)%3 + 1).Lost = true
	if next := checkDeadline(t, r.Raft); next != 1 || r.role != RoleLeader {
		t.Errorf("a %v sleeps for %d ticks", r.role, next)
	}
}

func TestStalledLeaderWithoutASuccessorSleeps(t *testing.T) {
	c := newInstallingCluster(t, 2)
	c.step(2, Input{Kind: InputResign})
	leader := c.replicas[1]
	leader.auto = false
	c.propose(1, 1)
	c.runWhile(func() bool { return !leader.diskStalledAlone() || leader.lead.heartbeatElapsed != 0 })
	if next := leader.NextDeadline(); leader.role != RoleLeader || next != leader.cfg.HeartbeatTicks {
		t.Errorf("the %v has its next deadline in %d ticks", leader.role, next)
	}
}

// The threshold of a stall follows the estimate of the disk's latency, which decays while a write hangs.
func TestDeadlineCoversTheDecayOfTheDiskLatency(t *testing.T) {
	for idle := 110; idle < 200; idle += 10 {
		c := newInstallingCluster(t, 3)
		for range stallWrites {
			c.propose(1, 1)
			c.run(1)
		}
		f := c.replicas[2]
		f.Raft.disk.latencyTicks = 10 // a stall takes 88 ticks, and 48 once that has halved after 200
		c.step(2, Input{Kind: InputResign})
		c.run(idle)

		f.auto = false
		c.propose(1, 1)
		c.deliver()
		for !f.diskStalled() {
			c.tick(2, checkDeadline(t, f.Raft))
		}
		if !slices.Contains(f.events, Event{EventDiskStalled, 2}) {
			t.Errorf("after %d idle ticks, the stall is not reported", idle)
		}
	}
}

// A leader wakes for every heartbeat, so random runs rarely reach a state in which another of its timers is the earliest. Each
// case builds such a state just after a heartbeat, and returns a function that reports whether the timer has fired.
func TestDeadlineOfALeaderBetweenHeartbeats(t *testing.T) {
	// prefer gives replica 2 a higher priority, and sets the leader's wait to its end, less ticksLeft.
	prefer := func(c *testCluster, ticksLeft uint32) func() bool {
		r := c.replicas[1]
		c.change(1, 1, Operation{Kind: confchange.Update, ID: 2, Priority: 1})
		c.run(2)
		r.lead.preferredTicks = r.preferredWaitTicks() - ticksLeft
		return r.transfer.active
	}
	// hang makes the leader wait for its disk, while its followers have had the whole log for the given time.
	hang := func(c *testCluster, ticks uint32) {
		r := c.replicas[1]
		r.auto = false
		c.propose(1, 1)
		c.deliver()
		r.lead.ticks += uint64(ticks)
		r.Raft.disk.waitTicks = ticks
	}
	testDisks := func(c *testCluster, ticksLeft uint32) func() bool {
		r := c.replicas[1]
		hang(c, r.untestedTicksMax()-ticksLeft)
		last := r.log.lastIndex()
		return func() bool { return r.log.lastIndex() > last }
	}
	// yield leaves an entry uncommitted, because the leader reaches only a voter that stores it and one that stores nothing.
	yield := func(c *testCluster, ticksLeft uint32) func() bool {
		r := c.replicas[1]
		c.cut = func(m *Message) bool { return m.To > 2 }
		c.propose(1, 1)
		c.deliver()
		r.peer(3).Unfit = true
		r.peer(4).QuietTicks = 3 * r.cfg.ElectionTicks
		r.peer(5).QuietTicks = 3 * r.cfg.ElectionTicks
		r.lead.noCommitTicks = r.noCommitTicksMax() - ticksLeft
		return func() bool { return r.role != RoleLeader }
	}

	for name, build := range map[string]func(c *testCluster, r *testReplica) (fired func() bool){
		"the wait for a preferred voter ends":   func(c *testCluster, _ *testReplica) func() bool { return prefer(c, 1) },
		"a preferred voter is ready afterwards": func(c *testCluster, _ *testReplica) func() bool { return prefer(c, 0) },
		"the test of idle disks becomes due":    func(c *testCluster, _ *testReplica) func() bool { return testDisks(c, 1) },
		"the test of idle disks is overdue":     func(c *testCluster, _ *testReplica) func() bool { return testDisks(c, 0) },
		"the wait for a commit ends":            func(c *testCluster, _ *testReplica) func() bool { return yield(c, 1) },
		"the others can commit after that wait": func(c *testCluster, _ *testReplica) func() bool { return yield(c, 0) },
		"a stalled leader has a successor": func(c *testCluster, r *testReplica) func() bool {
			hang(c, r.stallTicks())
			return r.transfer.active
		},
		"a removed peer becomes quiet": func(c *testCluster, r *testReplica) func() bool {
			c.isolate(5)
			c.change(1, 1, Operation{Kind: confchange.Remove, ID: 5})
			c.deliver()
			r.patience = 5
			r.peer(5).QuietTicks = r.cfg.ElectionTicks - 1
			return func() bool { return r.peer(5) == nil }
		},
		"CheckQuorum fails after the patience": func(_ *testCluster, r *testReplica) func() bool {
			r.patience = 5
			for id := ReplicaID(2); id <= 5; id++ {
				r.peer(id).QuietTicks = r.failureTicks() - 1
			}
			return func() bool { return r.role != RoleLeader }
		},
		"a snapshot transfer is abandoned": func(_ *testCluster, r *testReplica) func() bool {
			p := r.peer(5)
			p.BecomeSnapshot(progress.Stream{})
			p.QuietTicks = 2*r.cfg.ElectionTicks - 1
			return func() bool { return p.State != progress.Snapshot }
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newInstallingCluster(t, 5)
			r := c.replicas[1]
			fired := build(c, r)
			r.lead.heartbeatElapsed = 0
			if fired() {
				t.Fatal("the timer has fired too early")
			}

			next := r.NextDeadline()
			c.tick(1, 1)
			if next != 1 || !fired() {
				t.Errorf("the deadline was in %d ticks, and after one tick fired is %t; want 1 and true", next, fired())
			}
		})
	}
}

// A candidate awaits promised votes beyond its election timeout, but not for longer than a working disk can need.
func TestDeadlineOfACandidateThatAwaitsVotes(t *testing.T) {
	c := newInstallingCluster(t, 3)
	r := c.replicas[2]
	c.cut = func(m *Message) bool { return m.Kind == KindRequestVote }
	c.step(1, Input{Kind: InputTransfer, Tag: 1, Target: 2})
	c.deliver()
	if !r.awaitsVotes() {
		t.Fatalf("the %v awaits no votes", r.role)
	}

	r.electionElapsed = r.stallTicksMax() - 1
	if next := checkDeadline(t, r.Raft); next != 1 {
		t.Errorf("it sleeps for %d ticks, want 1", next)
	}
}
