package core

import (
	"slices"
	"testing"
)

// lostDisk is a cluster whose replica x has been stopped, and starts under its old
// id from what is left of its disk.
func lostDisk(t *testing.T, left func(st State, boot Boot) (State, Boot)) (c *testCluster, l, x ReplicaID) {
	t.Helper()
	c = newTestCluster(t, 3)
	c.rng = new(splitmix)
	l = c.elect()
	x = l%3 + 1
	c.propose(l, 1, 2)
	c.run(3)
	old := c.replicas[x].disk
	old.Entries = append([]Entry(nil), old.Entries...)
	c.propose(l, 3, 4)
	c.run(3)
	boot := c.replicas[x].cfg.Boot
	c.restart(x) // so that the leader has seen an earlier boot
	c.run(3)
	st, boot := left(old, boot)
	c.start(x, st, boot, testLimits())
	return c, l, x
}

// Whatever was lost, the leader detects it within an election timeout, and the replica counts towards no quorum from
// then on.
func TestLostDiskIsNoticedAndCountsForNothing(t *testing.T) {
	empty := func(st State, _ Boot) State { return State{Snapshot: st.Snapshot} }
	for name, left := range map[string]func(st State, boot Boot) (State, Boot){
		"an empty disk, the boot number too": func(st State, _ Boot) (State, Boot) { return empty(st, 0), 1 },
		"an empty disk but for the boot number": func(st State, boot Boot) (State, Boot) {
			return empty(st, 0), boot + 2
		},
		"an old backup":                         func(st State, boot Boot) (State, Boot) { return st, boot },
		"an old backup but for the boot number": func(st State, boot Boot) (State, Boot) { return st, boot + 2 },
	} {
		t.Run(name, func(t *testing.T) {
			c, l, x := lostDisk(t, left)
			c.run(10)
			if c.leader() != l || c.happened(l, Event{EventDiskLost, x}) != 1 || c.happened(x, Event{EventDiskLost, x}) != 1 {
				t.Fatalf("leader %d, its events %+v, those of replica %d %+v", c.leader(), c.replicas[l].events, x, c.replicas[x].events)
			}
			// It grants no votes and accepts no entries.
			if r := c.replicas[x]; r.mayCampaign() || r.log.lastIndex() >= c.replicas[l].log.lastIndex() {
				t.Errorf("%+v", r.Status())
			}
			// The others continue without it.
			c.propose(l, 9)
			c.run(5)
			if s := c.replicas[l].Status(); s.Commit != s.Last.Index {
				t.Errorf("%+v", s)
			}
			// Alone with it the leader has no quorum.
			other := 6 - l - x
			commit := c.replicas[l].log.commitIndex
			down := c.replicas[other]
			delete(c.replicas, other)
			c.propose(l, 10)
			c.run(300)
			if c.leader() != 0 || c.replicas[l].log.commitIndex != commit {
				t.Errorf("leader %d, commit %d after %d", c.leader(), c.replicas[l].log.commitIndex, commit)
			}
			// The next leader learns of the loss from the replica itself.
			c.replicas[other] = down
			c.restart(other)
			c.run(100)
			now := c.leader()
			if now == 0 || now == x {
				t.Fatalf("leader %d", now)
			}
			if r := c.replicas[now]; r.log.commitIndex != r.log.lastIndex() || !r.peer(x).Lost {
				t.Errorf("%+v", r.Status())
			}
		})
	}
}

// A replica that is restarted after its exclusion elects no leader that lacks what it has forgotten. Once a later leader has
// repaired it, it votes again.
func TestProvenLossOutlastsARestart(t *testing.T) {
	c := newTestCluster(t, 3)
	c.rng = new(splitmix)
	l := c.elect()
	x, behind := l%3+1, (l+1)%3+1
	c.run(3)
	old := c.replicas[x].disk
	old.Entries = slices.Clone(old.Entries)
	down := map[ReplicaID]*testReplica{l: c.replicas[l], behind: c.replicas[behind]}
	delete(c.replicas, behind)
	c.propose(l, 1)
	c.run(3)
	acknowledged := c.replicas[l].log.last()

	c.start(x, old, c.replicas[x].cfg.Boot+1, testLimits())
	c.runWhile(func() bool { return c.happened(l, Event{EventDiskLost, x}) == 0 })
	delete(c.replicas, l)
	c.replicas[behind] = down[behind]
	c.restart(behind)
	c.restart(x)
	c.run(300)
	if c.leader() != 0 {
		t.Fatalf("replica %d leads without entry %v", c.leader(), acknowledged)
	}

	c.replicas[l] = down[l]
	c.restart(l)
	c.run(300)
	delete(c.replicas, l)
	c.run(300)
	if now := c.leader(); now == 0 || !c.replicas[now].log.matches(acknowledged) {
		t.Errorf("after the repair, replica %d leads; replica %d is %+v", now, x, c.replicas[x].Status())
	}
}

// A disk that is as it was but for its boot number is an old one too: what it has
// said since may be gone, a vote for example.
func TestBootNumberThatGoesBackIsNoticed(t *testing.T) {
	c := newTestCluster(t, 3)
	l := c.elect()
	x := l%3 + 1
	c.restart(x)
	c.run(3)
	c.start(x, c.replicas[x].disk, 1, testLimits())
	c.run(10)
	if c.happened(l, Event{EventDiskLost, x}) != 1 || c.happened(x, Event{EventDiskLost, x}) != 1 {
		t.Errorf("the leader's events %+v, its own %+v", c.replicas[l].events, c.replicas[x].events)
	}
}

// A disk that is wiped after it had lost and recovered some entries is detected too. Its boot numbers restart, and
// responses from boots before the loss are ignored only if they may have been in flight.
func TestLostDiskIsNoticedAfterMissingEntries(t *testing.T) {
	c := newTestCluster(t, 3)
	l := c.elect()
	x := l%3 + 1
	c.propose(l, 1, 2)
	c.run(3)
	c.tear(x, 1, false)
	c.run(9)
	if c.replicas[x].missing != (EntryID{}) || c.happened(l, Event{EventDiskLost, x}) != 0 {
		t.Fatalf("%+v, events %+v", c.replicas[x].Status(), c.replicas[l].events)
	}
	c.start(x, State{}, 1, testLimits())
	c.run(10)
	if c.happened(l, Event{EventDiskLost, x}) != 1 {
		t.Errorf("the leader's events %+v", c.replicas[l].events)
	}
}

// The loss is also detected if the leader has compacted everything that the replica lacks. Otherwise a snapshot would
// silently hide it.
func TestLostDiskIsNoticedBehindACompactedLog(t *testing.T) {
	c, l, x := lostDisk(t, func(st State, boot Boot) (State, Boot) { return st, boot + 2 })
	c.installs = true
	// The leader's log begins after what it knows to match.
	other := 6 - l - x
	c.cut = func(m *Message) bool { return m.From == x || m.To == x }
	c.propose(l, 7, 8)
	c.run(1)
	for _, id := range []ReplicaID{l, other} {
		c.snapshot(id)
	}
	if r := c.replicas[l]; r.peer(x).Match > r.log.base.Index || r.peer(x).Next <= r.log.base.Index {
		t.Fatalf("%+v, base %v", *r.peer(x), r.log.base)
	}
	c.cut = nil
	c.run(6)
	if c.happened(l, Event{EventDiskLost, x}) != 1 || len(c.replicas[x].restored) > 0 {
		t.Errorf("events %+v, %d snapshots restored", c.replicas[l].events, len(c.replicas[x].restored))
	}
}

// The loss is also detected during a snapshot transfer.
func TestLostDiskIsNoticedDuringAStream(t *testing.T) {
	c := newTestCluster(t, 3)
	l := c.elect()
	x := l%3 + 1
	c.propose(l, 1, 2)
	c.run(3)
	c.replicas[l].cfg.Limits.ChunkBytes = 10
	c.isolate(x)
	c.propose(l, 3, 4)
	c.run(1)
	c.snapshot(l)
	c.cut = func(m *Message) bool { return m.Kind == KindInstallSnapshot && m.InstallSnapshot.Offset > 30 }
	c.run(6)
	if c.replicas[x].follower.incoming.received == 0 {
		t.Fatal("no stream")
	}
	c.start(x, State{Snapshot: Snapshot{Configuration: Configuration{Voters: c.ids}}}, c.replicas[x].cfg.Boot+1, testLimits())
	c.cut, c.installs = nil, true
	c.run(6)
	if c.happened(l, Event{EventDiskLost, x}) != 1 || len(c.replicas[x].restored) > 0 {
		t.Errorf("events %+v, %d snapshots restored", c.replicas[l].events, len(c.replicas[x].restored))
	}
}

// A new leader replaces an entry that a follower has acknowledged to the old one, which is paused. A power loss keeps the
// follower's log, but not its new hard state. The old leader must not take that for a wiped disk.
func TestLostTermIsNoLostDisk(t *testing.T) {
	for _, hasRoom := range []bool{false, true} {
		c := newInstallingCluster(t, 5)
		follower := c.replicas[2]
		follower.noApply = true
		c.propose(1, 1)
		c.run(3)

		var probe Message
		c.cut = func(m *Message) bool {
			if m.To == 2 && m.From > 2 && len(m.AppendEntries.Entries) > 0 {
				probe = *m
			}
			return (m.From <= 2) != (m.To <= 2)
		}
		c.propose(1, 2)
		c.deliver()
		all := c.ids
		c.ids = all[2:]
		c.elect()
		c.ids = all

		// The new entry fits at most in place of the old one.
		follower.cfg.Limits.UnappliedBytes = 1
		if hasRoom {
			follower.cfg.Limits.UnappliedBytes = follower.log.unappliedBytes()
		}
		hard := follower.disk.HardState
		c.step(2, Input{Kind: InputMessage, Message: &probe})
		if replaced := follower.log.last().Term == probe.Term; replaced != hasRoom {
			t.Errorf("with room: %t, the log ends in %v", hasRoom, follower.log.last())
		}
		follower.disk.HardState = hard
		c.restart(2)

		c.run(6)
		if c.happened(1, Event{EventDiskLost, 2}) != 0 {
			t.Errorf("with room: %t, the old leader excludes an intact follower", hasRoom)
		}
	}
}
