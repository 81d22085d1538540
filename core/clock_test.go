package core

import "testing"

// A leader that was restarted has lost the time since the last entry, and the others have not. When one of them leads next, log time
// must not make up for it at once: what was written in between would be older than it is.
func TestLogTimeDoesNotOutrunTheClocks(t *testing.T) {
	c := newTestCluster(t, 3)
	l := c.elect()
	c.run(1000)
	c.restart(l)
	for _, id := range c.ids {
		if id != l {
			c.replicas[id].electionTimeout = 1000
		}
	}
	if c.elect() != l {
		t.Fatal("the replica that was restarted does not lead")
	}
	c.propose(l, 1)
	c.run(1)
	written := c.replicas[l].log.lastTime()
	other := l%3 + 1
	c.step(l, Input{Kind: InputTransfer, Tag: 2, Target: other})
	passed := uint64(1)
	for ; c.leader() != other && passed < 100; passed++ {
		c.run(1)
	}
	c.propose(other, 3)
	if now := c.replicas[other].log.lastTime(); now < written || now > written+passed {
		t.Errorf("log time %d, and %d after %d ticks", written, now, passed)
	}
}

// The replicas tick one after the other, and leadership always moves to the one that ticks next.
func TestLeaderChangesGainNoLogTime(t *testing.T) {
	c := newTestCluster(t, 3)
	l := c.elect()
	before := c.replicas[l].log.lastTime()

	const rounds = 10
	for i := range uint64(3 * rounds) {
		next := l%3 + 1
		c.step(l, Input{Kind: InputTransfer, Tag: 2*i + 1, Target: next})
		c.deliver()
		l = c.leader()
		if l != next {
			t.Fatalf("replica %d leads, want %d", l, next)
		}
		c.tick(l, 1)
		c.propose(l, 2*i+2)
		c.deliver()
	}

	if passed := c.replicas[l].log.lastTime() - before; passed > rounds {
		t.Errorf("log time has advanced by %d ticks, and every clock by %d", passed, rounds)
	}
}
