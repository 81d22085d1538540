package replica

import (
	"slices"
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
)

func TestResyncReplacesAFollowersState(t *testing.T) {
	c := newCluster(t, 3, Options{})
	leader, follower := c.elect(1), c.hosts[2]
	leader.replica.Propose(1, []byte("a"))
	c.ticks(5)
	leader.replica.TakeSnapshot() // this one is no use, because the follower's log holds its last entry
	c.settle()
	follower.sm.digest++
	before := leader.replica.Core().Status().Last.Index

	for _, ignored := range []core.ReplicaID{0, 1, 9} {
		leader.replica.Resync(ignored)
	}
	follower.replica.Resync(2)
	c.settle()
	if leader.replica.Core().Status().Last.Index != before {
		t.Fatal("a request that names no follower has appended an entry")
	}

	c.cut = func(m *core.Message) bool { return m.To == 3 && len(m.AppendEntries.Entries) > 0 }
	for i := 0; i < 20 && follower.sm.digest != leader.sm.digest; i++ {
		leader.replica.Resync(3)
		c.ticks(1)
	}
	c.cut = nil
	leader.replica.Propose(2, []byte("b"))
	c.ticks(5)
	if last := leader.replica.Core().Status().Last.Index; follower.sm.digest != leader.sm.digest || last != before+2 {
		t.Errorf("the digests are %x and %x, and the log has grown by %d entries, want a no-op and a command",
			follower.sm.digest, leader.sm.digest, last-before)
	}
	if s := c.hosts[1].replica.Core().Snapshot(); !s.IsZero() {
		t.Error("the other follower has received a snapshot too")
	}
}

func TestBatchesEndAtCheckpoints(t *testing.T) {
	for period, want := range map[uint64][]int{0: {4}, 3: {3, 1}} {
		n := newCluster(t, 1, Options{CheckpointTicks: period}).elect(1)
		for n.replica.Core().Status().Clock%3 != 0 {
			n.tick()
		}
		for tag := range uint64(4) { // one for each tick
			n.replica.Propose(tag, []byte("a"))
			n.tick()
		}
		n.sync(len(n.writes))
		var got []int
		for _, task := range n.tasks {
			got = append(got, len(task.Entries))
		}
		n.settle()
		if !slices.Equal(got, want) || len(n.answers) != 4 {
			t.Errorf("a period of %d gives batches of %v entries and %d answers, want %v", period, got, len(n.answers), want)
		}
	}
}

func TestClusterVersion(t *testing.T) {
	v := ClusterVersion{Supported: 3}
	for i, step := range []struct {
		command []byte
		upgrade bool
		current uint32
		history uint64
	}{
		{[]byte("\xffupgrade"), false, 1, 0},
		{v.UpgradeCommand(4, 5), false, 1, 0},
		{v.UpgradeCommand(1, 6), true, 1, 0},
		{v.UpgradeCommand(2, 7), true, 2, 7},
		{v.UpgradeCommand(3, 8), true, 3, 7},
		{v.UpgradeCommand(2, 9), true, 3, 7},
	} {
		upgrade := v.ApplyUpgrade(step.command)
		current, _ := v.Versions()
		if history, _ := v.History(); upgrade != step.upgrade || current != step.current || history != step.history {
			t.Errorf("step %d gives %t, version %d and history %d", i, upgrade, current, history)
		}
	}
}
