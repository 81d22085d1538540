package core

import "testing"

func TestPatience(t *testing.T) {
	c := newTestCluster(t, 3)
	l := c.elect()
	c.run(3)
	leader, follower := c.replicas[l], c.replicas[l%3+1]
	timeout := leader.cfg.ElectionTicks
	if !leader.Leased(0) {
		t.Fatal("the leader has no lease")
	}
	c.cut = func(*Message) bool { return true }
	for _, id := range c.ids {
		c.step(id, Input{Kind: InputPatience, Ticks: 1 << 31})
	}
	c.run(int(timeout))
	if leader.Leased(0) {
		t.Error("patience extends the lease")
	}
	c.run(int(8 * timeout))
	if leader.role != RoleLeader || follower.leader != l {
		t.Fatalf("after nine timeouts, the leader is a %v, and a follower follows %d", leader.role, follower.leader)
	}
	c.step(follower.cfg.ID, Input{Kind: InputPatience})
	if follower.role != RolePreCandidate {
		t.Errorf("without patience, the follower is a %v", follower.role)
	}
	c.run(int(timeout))
	if leader.role == RoleLeader {
		t.Error("patience is not capped")
	}
}
