package core

import (
	"slices"
	"testing"
)

// laggingVoter returns n voters, whose leader is replica 1. Replica 2 is cut off, and needs a snapshot.
func laggingVoter(t *testing.T, n int) *testCluster {
	c := newInstallingCluster(t, n)
	c.rng = new(splitmix)
	c.isolate(2)
	c.propose(1, 1, 2)
	c.run(30)
	for _, id := range c.ids {
		c.snapshot(id)
	}
	return c
}

// between reports whether m passes between a replica and one of the others.
func between(m *Message, id ReplicaID, others ...ReplicaID) bool {
	return (m.From == id && slices.Contains(others, m.To)) || (m.To == id && slices.Contains(others, m.From))
}

// commitsSoon reports whether replica 3 learns of another commit before leaders have had many chances to step down. It calls
// each after every tick.
func (c *testCluster) commitsSoon(each func()) bool {
	r := c.replicas[3]
	last := r.log.lastIndex()
	for range 10 * r.noCommitTicksMax() {
		c.run(1)
		each()
	}
	return r.log.commitIndex > last
}

func TestLeaderNeedsAVoterThatCannotStoreItsSnapshot(t *testing.T) {
	for name, tt := range map[string]struct {
		voters    int
		unreached []ReplicaID
		stepsDown bool
	}{
		"the others have a quorum":  {5, []ReplicaID{4, 5}, true},
		"the leader has a quorum":   {5, []ReplicaID{5}, false},
		"the others have no quorum": {3, []ReplicaID{3}, false},
	} {
		c := laggingVoter(t, tt.voters)
		c.installs = false
		c.cut = func(m *Message) bool { return between(m, 1, tt.unreached...) }
		leader := c.replicas[1]
		term, patientUntil := leader.term, leader.ticks+uint64(leader.noCommitTicksMax())
		c.propose(1, 3)

		commits := c.commitsSoon(func() {
			if in := c.replicas[2].follower.incoming; in.installing {
				c.step(2, Input{Kind: InputSnapshotFailed, Snapshot: in.snapshot})
			}
			if leader.role != RoleLeader && leader.ticks < patientUntil {
				t.Fatalf("%s: the leader has stepped down early", name)
			}
		})
		if (leader.term > term) != tt.stepsDown || commits != (tt.voters == 5) {
			t.Errorf("%s: commits: %t, and the old leader has %+v", name, commits, leader.Status())
		}
	}
}

// The leader reaches only the voter that needs its snapshot. If it has a later commit, its host is saving a replacement.
func TestLeaderCannotReadItsSnapshot(t *testing.T) {
	for _, replaceable := range []bool{false, true} {
		c := laggingVoter(t, 3)
		if replaceable {
			c.propose(1, 3)
			c.run(3)
		}
		c.cut = func(m *Message) bool { return between(m, 1, 3) || (m.From == 1 && m.Kind == KindInstallSnapshot) }
		leader := c.replicas[1]
		term := leader.term
		c.step(1, Input{Kind: InputSnapshotUnreadable, Snapshot: leader.snapshot})
		c.propose(1, 4)

		commits := c.commitsSoon(func() {})
		if commits == replaceable || (leader.term == term) != replaceable {
			t.Errorf("replaceable: %t, commits: %t, and the old leader has %+v", replaceable, commits, leader.Status())
		}
	}
}

// Replica 1 has only a marker. If its state machine is ahead of the commit index, it cannot take the snapshot that the
// next commit needs. Otherwise its host is saving one.
func TestLeaderHasOnlyAMarker(t *testing.T) {
	for _, ahead := range []bool{false, true} {
		c := laggingVoter(t, 5)
		c.propose(1, 3)
		c.run(3)

		// The others commit an entry, and the leader loses power before it has stored it or told them.
		old := c.replicas[1]
		old.auto = false
		c.propose(1, 4)
		c.deliver()
		old.disk.Snapshot.Size = markerSize
		old.disk.Snapshot.Checksum = markerChecksum
		old.disk.Applied = old.snapshot.EntryID
		if ahead {
			old.disk.Applied = old.log.last()
		}
		c.restart(1)
		delete(c.replicas, 4)
		delete(c.replicas, 5)

		// Replica 3 refills its log, and hands leadership back before replica 2 has a snapshot.
		c.cut = func(m *Message) bool { return m.Kind == KindInstallSnapshot }
		c.runWhile(func() bool { return c.leader() != 3 })
		c.step(3, Input{Kind: InputTransfer, Target: 1})
		c.runWhile(func() bool { return c.leader() != 1 })
		c.cut = func(m *Message) bool { return m.From == 1 && m.Kind == KindInstallSnapshot }
		leader := c.replicas[1]
		term := leader.term

		commits := c.commitsSoon(func() {})
		if commits != ahead || (leader.term > term) != ahead {
			t.Errorf("ahead: %t, commits: %t, and the old leader has %+v", ahead, commits, leader.Status())
		}
	}
}

// Two of five voters are down, so no other leader could be elected without the vote of replica 2.
func TestFailedSnapshotDoesNotEndARepair(t *testing.T) {
	c := laggingVoter(t, 5)
	c.installs = false
	delete(c.replicas, 4)
	delete(c.replicas, 5)
	c.tear(2, c.replicas[2].log.lastIndex(), true)
	c.cut = nil
	c.propose(1, 3)

	leader := c.replicas[1]
	failsUntil := leader.ticks + 2*uint64(leader.noCommitTicksMax())
	commits := c.commitsSoon(func() {
		c.installs = leader.ticks > failsUntil
		if in := c.replicas[2].follower.incoming; in.installing {
			c.step(2, Input{Kind: InputSnapshotFailed, Snapshot: in.snapshot})
		}
	})
	if !commits {
		t.Errorf("the old leader has %+v", leader.Status())
	}
}

// A read of the snapshot has failed once, but the voter has received all of it, and takes long to install it.
func TestLeaderAwaitsADeliveredSnapshot(t *testing.T) {
	c := laggingVoter(t, 3)
	c.installs = false
	c.isolate(3)
	leader := c.replicas[1]
	term := leader.term
	c.propose(1, 3)
	c.runWhile(func() bool { return !c.replicas[2].follower.incoming.installing })
	c.step(1, Input{Kind: InputSnapshotUnreadable, Snapshot: leader.snapshot})

	c.run(3 * int(leader.noCommitTicksMax()))
	if leader.role != RoleLeader || leader.term != term {
		t.Errorf("the old leader has %+v", leader.Status())
	}
}

// The follower fails to store each copy of a snapshot, and the network duplicates every chunk.
func TestFailingSnapshotDoesNotMultiply(t *testing.T) {
	c := laggingVoter(t, 3)
	c.installs = false
	var chunks []Message
	c.cut = func(m *Message) bool {
		if m.Kind == KindInstallSnapshot {
			chunk := m.Clone()
			chunk.InstallSnapshot.Data = make([]byte, m.InstallSnapshot.Length)
			chunks = append(chunks, chunk)
		}
		return m.Kind == KindInstallSnapshot
	}

	failures := 0
	for range 20 {
		c.run(1)
		if len(chunks) > 2 {
			t.Fatalf("after %d failures, %d chunks are in flight", failures, len(chunks))
		}
		copies := slices.Repeat(chunks, 2)
		chunks = nil
		for i := range copies {
			c.step(2, Input{Kind: InputMessage, Message: &copies[i]})
			if in := c.replicas[2].follower.incoming; in.installing {
				c.step(2, Input{Kind: InputSnapshotFailed, Snapshot: in.snapshot})
				failures++
			}
		}
	}

	c.cut = nil
	c.installs = true
	c.run(30)
	if failures == 0 {
		t.Error("no snapshot has failed")
	}
	c.sameLogs(1, 2, 3)
}
