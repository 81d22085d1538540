package core

import (
	"testing"

	"github.com/seaworthy-raft/seaworthy/core/confchange"
)

func TestUnreadableSnapshotGetsOneEntry(t *testing.T) {
	for _, id := range []ReplicaID{1, 2} {
		c := newInstallingCluster(t, 3)
		c.snapshot(id)
		r := c.replicas[id]
		unreadable := r.snapshot
		for range 3 {
			c.step(id, Input{Kind: InputSnapshotUnreadable, Snapshot: unreadable})
			c.run(10)
		}
		if r.log.appliedIndex != unreadable.Index+1 {
			t.Errorf("replica %d has applied %d, and its snapshot is at %v", id, r.log.appliedIndex, unreadable.EntryID)
		}

		c.snapshot(id)
		c.step(id, Input{Kind: InputSnapshotUnreadable, Snapshot: unreadable})
		c.run(10)
		if last := r.log.lastIndex(); last != unreadable.Index+1 {
			t.Errorf("replica %d has replaced its snapshot, and the log has grown to %d", id, last)
		}
	}
}

// The snapshot is found unreadable before or after the leader takes the next one.
func TestTransferOfAnUnreadableSnapshotStartsOver(t *testing.T) {
	for _, older := range []bool{false, true} {
		c := newInstallingCluster(t, 1)
		c.snapshot(1)
		leader := c.replicas[1]
		unreadable := leader.snapshot
		c.cut = func(m *Message) bool {
			return m.Kind == KindInstallSnapshot && m.InstallSnapshot.Snapshot.Same(&unreadable)
		}
		c.join(2)
		c.change(1, 1, Operation{Kind: confchange.AddVoter, ID: 2})
		c.wantVoters(1)

		if older {
			c.snapshot(1)
		}
		c.step(1, Input{Kind: InputSnapshotUnreadable, Snapshot: unreadable})
		c.snapshot(1)
		if !leader.lead.sending.IsZero() {
			t.Errorf("older: %t; the leader keeps the unreadable snapshot", older)
		}
		c.wantVoters(1, 2)
	}
}
