package core

import "testing"

// The test cluster fails if a step sends a chunk of a snapshot that it releases.

// The response in which the last possible successor declines may also make the leader repeat an overdue chunk.
func TestAbortedResignationSendsNoReleasedSnapshot(t *testing.T) {
	for wait := range 6 {
		c := newInstallingCluster(t, 3)
		leader := c.replicas[1]
		c.step(3, Input{Kind: InputResign, Tag: 90})
		c.isolate(2)
		c.propose(1, 1, 2)
		c.run(2)
		c.snapshot(1)
		c.propose(1, 3)
		c.run(1)

		c.step(1, Input{Kind: InputResign, Tag: 91})
		c.cut = func(m *Message) bool { return m.Kind == KindInstallSnapshot }
		c.runWhile(func() bool { return !leader.streams(&leader.snapshot) })
		c.snapshot(1)
		c.run(wait)
		c.step(2, Input{Kind: InputResign, Tag: 92})
		c.run(5)

		c.cut = nil
		c.restart(3)
		c.run(100)
		c.sameLogs(1, 2, 3)
	}
}

func TestRepeatedReportKeepsASnapshotThatIsBeingSent(t *testing.T) {
	c := laggingVoter(t, 3)
	leader := c.replicas[1]
	older := leader.snapshot
	c.cut = func(m *Message) bool { return m.Kind == KindInstallSnapshot }
	c.runWhile(func() bool { return !leader.streams(&older) })
	c.propose(1, 3)
	c.run(2)
	c.snapshot(1)

	c.step(1, Input{Kind: InputSnapshotTaken, Snapshot: older})
	if len(leader.out.Released) > 0 || !leader.streams(&older) {
		t.Errorf("the leader has released %v, and sends the older snapshot: %t", leader.out.Released, leader.streams(&older))
	}
}

// The report that makes the leader step down also restarts the transfer of a snapshot that only a leader keeps.
func TestStuckLeaderSendsNoReleasedSnapshot(t *testing.T) {
	c := laggingVoter(t, 5)
	c.installs = false
	c.cut = nil
	leader, incoming := c.replicas[1], &c.replicas[2].follower.incoming
	c.runWhile(func() bool { return !incoming.installing })
	c.propose(1, 3)
	c.run(3)
	c.snapshot(1)
	if leader.lead.sending.IsZero() {
		t.Fatal("the leader has not kept the older snapshot")
	}

	c.cut = func(m *Message) bool { return between(m, 1, 4, 5) }
	c.propose(1, 4)
	commits := c.commitsSoon(func() {
		if incoming.installing {
			c.step(2, Input{Kind: InputSnapshotFailed, Snapshot: incoming.snapshot})
		}
	})
	if !commits {
		t.Errorf("the old leader has %+v", leader.Status())
	}
}
