package core

import (
	"fmt"
	"testing"

	"github.com/seaworthy-raft/seaworthy/core/confchange"
)

// commitsMore reports whether replica 1 leads term 1 throughout five election timeouts, and then has committed all its entries.
func (c *loadedCluster) commitsMore() bool {
	r := c.replicas[1]
	deposed := c.runUntil(50, func() bool { return r.role != RoleLeader || r.term != 1 })
	return !deposed && r.log.commitIndex == r.log.lastIndex()
}

// The learner needs 25 election timeouts for its replay. Meanwhile any number of followers die.
func TestLeaderPromotesEarlyOnlyToKeepItsQuorum(t *testing.T) {
	for voters := 1; voters <= 6; voters++ {
		for dead := range voters {
			t.Run(fmt.Sprintf("%d of %d voters die", dead, voters), func(t *testing.T) {
				c := newLoadedCluster(t, voters, 1000)
				id := c.replace(0, 2*steadyLoad)
				c.runUntil(30, func() bool { return false })
				for i := range dead {
					c.crash(ReplicaID(voters - i))
				}

				if got, want := c.commitsMore(), 2*dead <= voters; got != want {
					t.Errorf("the leader goes on: %t, want %t", got, want)
				}
				if got, want := c.members(1).Votes(id), 2*dead == voters; got != want {
					t.Errorf("the learner votes: %t, want %t", got, want)
				}
			})
		}
	}
}

// In each case, voter 2 of {1, 2} dies, and the promotion of learner 3 is not allowed, or would not help.
func TestLeaderStepsDownIfNoPromotionKeepsItsQuorum(t *testing.T) {
	for name, prepare := range map[string]func(c *loadedCluster){
		"no promotion is planned": func(c *loadedCluster) {
			c.join(3)
			c.mustChange(Operation{Kind: confchange.AddLearner, ID: 3})
		},
		"the plan is not committed": func(c *loadedCluster) {
			c.isolate(2)
			c.replace(0, steadyLoad)
		},
		"the plan needs a joint configuration": func(c *loadedCluster) { c.replace(2, 2*steadyLoad) },
		"the learner is silent": func(c *loadedCluster) {
			id := c.replace(0, 2*steadyLoad)
			c.run(3)
			c.crash(id)
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newLoadedCluster(t, 2, 1000)
			prepare(c)
			c.run(3)
			before := c.members(1).EntryID
			c.crash(2)
			if c.commitsMore() || c.replicas[1].role == RoleLeader || c.members(1).EntryID != before {
				t.Errorf("replica 1 is a %v with the configuration %+v", c.replicas[1].role, c.members(1))
			}
		})
	}
}

// Voters 3 and 4 have elected a rival with the vote of 2, which has not told the old leader yet.
func TestLastResortOfADeposedLeaderHasNoEffect(t *testing.T) {
	c := newLoadedCluster(t, 4, 1000)
	id := c.replace(0, 2*steadyLoad)
	c.run(3)
	old := c.replicas[1]
	withOld := func(r ReplicaID) bool { return r == 1 || r == id }
	c.cut = func(m *Message) bool { return withOld(m.From) != withOld(m.To) }
	for ticks := 0; c.replicas[3].role != RoleLeader; ticks++ {
		if ticks > 100 {
			t.Fatal("replica 3 is not elected")
		}
		c.tick(3, 1)
		c.replicas[2].Expire(TimerContact, 0)
		c.replicas[4].Expire(TimerContact, 0)
		c.deliver()
	}

	commit := old.log.commitIndex
	old.Expire(TimerPeer, 3)
	old.Expire(TimerPeer, 4)
	c.tick(1, 1)
	if !c.members(1).Votes(id) {
		t.Fatalf("the old leader has the configuration %+v", c.members(1))
	}
	c.step(1, Input{Kind: InputRead, Tag: 1})
	c.run(5)
	if old.log.commitIndex != commit || len(old.reads) > 0 {
		t.Errorf("the old leader has committed up to %d after %d, and confirmed %v", old.log.commitIndex, commit, old.reads)
	}

	c.cut = nil
	c.run(10)
	c.sameLogs(1, 2, 3, 4)
	if c.members(1).Votes(id) {
		t.Error("the promotion is not undone")
	}
}

// A voter that lags would answer nothing as the leader, whatever its priority.
func TestVoterOfLastResortServesOnlyOnceItHasCaughtUp(t *testing.T) {
	c := newLoadedCluster(t, 2, 1000)
	id := c.replace(0, 2*steadyLoad)
	c.run(3)
	c.crash(2)
	if !c.promotes(id, 20) || !c.replicas[id].Joining() {
		t.Fatal("the learner is not promoted, or offers itself to readers")
	}

	c.mustChange(Operation{Kind: confchange.Update, ID: id, Priority: 1})
	if !c.runUntil(500, func() bool { return c.leader() == id }) || !c.canAnswer(id) || c.replicas[id].Joining() {
		t.Errorf("the preferred voter has the status %+v", c.replicas[id].Status())
	}
}

// The leader has lost only its links to voters 3 and 4, and the learner is far from having the log.
func TestLastResortDoesNotPreventAnElection(t *testing.T) {
	c := newLoadedCluster(t, 4, 1000)
	id := c.replace(0, 2*steadyLoad)
	c.run(3)
	getsNoEntries := func(m *Message) bool { return m.To == id && len(m.AppendEntries.Entries) > 0 }
	c.cut = getsNoEntries
	c.runUntil(3, func() bool { return false })

	farSide := func(r ReplicaID) bool { return r == 3 || r == 4 }
	c.cut = func(m *Message) bool {
		return getsNoEntries(m) || (m.From == 1 && farSide(m.To)) || (m.To == 1 && farSide(m.From))
	}
	old := c.replicas[1]
	steppedDown := c.runUntil(15, func() bool { return old.role != RoleLeader })
	if !steppedDown || c.members(1).Votes(id) {
		t.Errorf("replica 1 is a %v with the configuration %+v", old.role, c.members(1))
	}
}
