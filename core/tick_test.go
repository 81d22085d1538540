package core

import "testing"

// A transfer that begins in a step of several ticks has all its time before it:
// those ticks passed before.
func TestTransferIsNotAsOldAsTheStepItBeginsIn(t *testing.T) {
	c := newTestCluster(t, 3)
	l := c.elect()
	r := c.replicas[l]
	r.auto = false
	c.propose(l, 1)
	c.deliver()
	r.Raft.disk.waitTicks = r.stallTicks() - 8
	c.tick(l, 6)
	c.deliver()
	c.tick(l, 6)
	if !r.transfer.active() || r.Raft.disk.waitTicks != r.stallTicks()+4 || r.transfer.elapsedTicks != 0 {
		t.Errorf("after %d ticks without a disk, %d of the transfer have passed: %+v", r.Raft.disk.waitTicks, r.transfer.elapsedTicks, r.Status())
	}
}

// A disk that has just made a snapshot durable is not stalled.
func TestDiskMovesWithASnapshot(t *testing.T) {
	c := newTestCluster(t, 3)
	l := c.elect()
	x := l%3 + 1
	r := c.replicas[x]
	c.isolate(x)
	c.propose(l, 1, 2)
	c.run(3)
	c.snapshot(l)
	c.cut = nil
	c.runWhile(func() bool { return len(r.chunks) == 0 })
	r.Raft.disk.waitTicks = 7
	c.step(x, Input{Kind: InputSnapshotInstalled, Snapshot: r.chunks[0].Snapshot})
	if r.Raft.disk.waitTicks != 0 {
		t.Errorf("it stalls for %d ticks", r.Raft.disk.waitTicks)
	}
}

// A write that has been waiting is a stall by the measure of a shorter election timeout, and is reported as one.
func TestShorterTimeoutReportsAStall(t *testing.T) {
	c := newTestCluster(t, 3)
	l := c.elect()
	x := l%3 + 1
	r := c.replicas[x]
	r.auto = false
	c.propose(l, 1)
	c.run(int(r.stallTicks()) - 2)
	if r.diskStalled() {
		t.Fatal("the disk is stalled too early")
	}

	s := r.Settings()
	s.ElectionTicks, s.HeartbeatTicks = 6, 2
	for _, s.Everywhere = range []bool{false, true} {
		c.step(x, Input{Kind: InputConfigure, Settings: s})
	}
	if n := c.happened(x, Event{EventDiskStalled, x}); !r.diskStalled() || n != 1 {
		t.Errorf("stalled: %t, with %d reports", r.diskStalled(), n)
	}
}
