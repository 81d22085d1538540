package core

import (
	"maps"
	"slices"
	"testing"
)

// overlapCluster is a settled cluster of three, in which the test delivers messages one at a time.
type overlapCluster struct {
	*testCluster
	leader, follower ReplicaID
}

func newOverlapCluster(t *testing.T) overlapCluster {
	c := newTestCluster(t, 3)
	l := c.elect()
	c.run(3)
	return overlapCluster{c, l, l%3 + 1}
}

// read gives each read a round or request of its own, as far as the limit allows.
func (c overlapCluster) read(id ReplicaID, tags ...uint64) {
	c.t.Helper()
	for _, tag := range tags {
		c.step(id, Input{Kind: InputRead, Tag: tag})
		c.step(id, Input{Kind: InputOverlapReads})
	}
}

// take removes all messages in flight, and returns those of one kind to one replica.
func (c overlapCluster) take(kind MessageKind, to ReplicaID) []Message {
	taken := slices.DeleteFunc(c.flight, func(m Message) bool { return m.Kind != kind || m.To != to })
	c.flight = nil
	return taken
}

func (c overlapCluster) give(messages ...Message) {
	c.t.Helper()
	for _, m := range messages {
		c.step(m.To, Input{Kind: InputMessage, Message: &m})
	}
}

// withhold delivers all messages except those of one kind, which it returns.
func (c overlapCluster) withhold(kind MessageKind) (held []Message) {
	c.t.Helper()
	c.cut = func(m *Message) bool {
		if m.Kind == kind {
			held = append(held, *m)
		}
		return m.Kind == kind
	}
	c.deliver()
	c.cut = nil
	return held
}

func (c overlapCluster) limitReads(id ReplicaID, n uint32) {
	s := c.replicas[id].Settings()
	s.Limits.Reads = n
	c.step(id, Input{Kind: InputConfigure, Settings: s})
}

// wantConfirmed compares the tags of all reads that id has confirmed so far.
func (c overlapCluster) wantConfirmed(id ReplicaID, tags ...uint64) {
	c.t.Helper()
	var got []uint64
	for _, r := range c.replicas[id].reads {
		got = append(got, r.Tag)
	}
	if !slices.Equal(got, tags) {
		c.t.Fatalf("replica %d has confirmed the reads %v, want %v", id, got, tags)
	}
}

func TestOverlappingRoundsKeepTheirOwnIndexes(t *testing.T) {
	c := newOverlapCluster(t)
	l := c.replicas[c.leader]
	before := l.log.commitIndex
	c.propose(c.leader, 100)
	acknowledgements := c.withhold(KindAppendEntriesResponse)
	c.read(c.leader, 1)
	c.give(acknowledgements...)
	c.read(c.leader, 2, 3, 4)
	c.give(c.take(KindAppendEntries, c.follower)...)
	responses := c.take(KindAppendEntriesResponse, c.leader)
	c.wantConfirmed(c.leader)

	c.give(responses[1]) // the first is late
	c.wantConfirmed(c.leader, 1, 2)
	c.give(responses[0], responses[1])
	c.wantConfirmed(c.leader, 1, 2)
	c.give(responses[3]) // the third is lost
	c.wantConfirmed(c.leader, 1, 2, 3, 4)
	if l.reads[0].Index != before || l.reads[1].Index != before+1 {
		t.Errorf("the reads are %+v, but index %d was committed between the first two", l.reads, before+1)
	}
}

func TestOverlappingRequestsInAnyOrder(t *testing.T) {
	for _, leaderOverlaps := range []bool{true, false} {
		c := newOverlapCluster(t)
		c.read(c.follower, 1, 2, 3, 4)
		for _, m := range c.take(KindReadIndex, c.leader) {
			c.give(m, m)
			if leaderOverlaps {
				c.step(c.leader, Input{Kind: InputOverlapReads})
			}
		}
		responses := c.withhold(KindReadIndexResponse)
		if want := map[bool]int{true: 4, false: 2}[leaderOverlaps]; len(responses) != want {
			t.Fatalf("the leader overlaps: %t; it sends %d responses, want %d", leaderOverlaps, len(responses), want)
		}

		c.read(c.follower, 5)
		c.give(responses[0], responses[0])
		c.wantConfirmed(c.follower, 1)
		slices.Reverse(responses)
		for _, m := range responses {
			c.give(m)
			c.wantConfirmed(c.follower, 1, 2, 3, 4)
		}

		c.flight = nil // the request for the last read is lost
		c.run(2)
		c.wantConfirmed(c.follower, 1, 2, 3, 4, 5)
	}
}

func TestOverlappingReadsEndWithTheLeadership(t *testing.T) {
	c := newOverlapCluster(t)
	c.read(c.leader, 1, 2, 3)
	c.read(c.follower, 4, 5, 6)
	late := c.withhold(KindAppendEntriesResponse)
	c.isolate(c.leader)
	c.runWhile(func() bool {
		return c.replicas[c.follower].leader == c.leader || c.replicas[c.leader].role == RoleLeader
	})
	c.cut = nil
	c.elect()
	c.give(late...)
	c.deliver()

	for tag := range uint64(3) {
		c.wantRefused(c.leader, 1+tag, RefusedLeadershipLost)
	}
	c.wantConfirmed(c.leader)
	c.wantConfirmed(c.follower)
	if n := len(c.replicas[c.follower].refused); n != 3 {
		t.Errorf("the follower has refused %d of its 3 reads", n)
	}
}

// A steady stream of new requests must not keep the oldest from timing out.
func TestOverlappingRequestsTimeOutWithTheOldest(t *testing.T) {
	c := newOverlapCluster(t)
	f := c.replicas[c.follower]
	c.cut = func(m *Message) bool { return m.Kind == KindReadIndex }
	timeout := 2 * f.cfg.ElectionTicks
	for tick := range timeout {
		if len(f.refused) > 0 || f.NextDeadline() > timeout-tick {
			t.Fatalf("after %d ticks, it has refused %v, and its deadline is %d", tick, f.refused, f.NextDeadline())
		}
		c.read(c.follower, uint64(tick))
		c.run(1)
	}
	c.wantRefused(c.follower, 0, RefusedTimeout)
	if len(f.refused) != int(timeout) {
		t.Errorf("%d of %d reads are refused", len(f.refused), timeout)
	}
}

func TestFullLeaderRefusesOnlyTheRequestWithoutRoom(t *testing.T) {
	c := newOverlapCluster(t)
	c.limitReads(c.leader, 2)
	c.read(c.follower, 1, 2)
	requests := c.take(KindReadIndex, c.leader)
	c.give(requests[0])
	c.read(c.leader, 10, 11) // the request is in an earlier round, and takes no capacity
	c.give(requests[1])
	responses := c.withhold(KindReadIndexResponse)
	c.wantConfirmed(c.leader, 10, 11)

	c.give(responses[0], responses[0]) // the grant of the first request is lost
	c.wantRefused(c.follower, 2, RefusedReadsFull)
	c.run(2)
	c.wantConfirmed(c.follower, 1)
}

func TestSmallerLimitRefusesTheLatestOverlappingReads(t *testing.T) {
	for _, leads := range []bool{true, false} {
		c := newOverlapCluster(t)
		id := map[bool]ReplicaID{true: c.leader, false: c.follower}[leads]
		c.read(id, 1, 2, 3, 4, 5)
		c.limitReads(id, 2)
		for tag := uint64(3); tag <= 5; tag++ {
			c.wantRefused(id, tag, RefusedReadsFull)
		}
		c.deliver()
		c.wantConfirmed(id, 1, 2)
	}
}

func TestOverlapIsBounded(t *testing.T) {
	for kind, leads := range map[MessageKind]bool{KindAppendEntries: true, KindReadIndex: false} {
		c := newOverlapCluster(t)
		id := map[bool]ReplicaID{true: c.leader, false: c.follower}[leads]
		var tags []uint64
		for tag := range uint64(2 * readRoundsMax) {
			tags = append(tags, tag)
		}
		c.read(id, tags...)

		sent := map[ReplicaID]int{}
		for _, m := range c.flight {
			sent[m.To]++
		}
		if most := slices.Max(slices.Collect(maps.Values(sent))); most != readRoundsMax || c.replicas[id].CanOverlapReads() {
			t.Errorf("%d messages of kind %v go to one peer, want %d", most, kind, readRoundsMax)
		}
		c.deliver()
		c.wantConfirmed(id, tags...)
	}
}

// The other follower is down, so the rounds need the one whose log the leader is still probing.
func TestOverlappingRoundsRepeatNoProbe(t *testing.T) {
	c := newOverlapCluster(t)
	l := c.replicas[c.leader]
	c.isolate(c.follower)
	c.propose(c.leader, 100)
	c.deliver()
	c.read(c.leader, 1)
	c.give(c.take(KindAppendEntries, c.follower)...)
	c.give(c.take(KindAppendEntriesResponse, c.leader)...) // a rejection, which still confirms the round
	c.wantConfirmed(c.leader, 1)
	c.read(c.leader, 2)
	c.flight = nil
	c.tick(c.leader, 1)

	c.read(c.leader, 3, 4, 5)
	c.give(c.take(KindAppendEntries, c.follower)...)
	c.give(c.take(KindAppendEntriesResponse, c.leader)...)
	c.wantConfirmed(c.leader, 1, 2, 3, 4, 5)
	if len(c.flight) > 0 || l.NextDeadline() != 1 {
		t.Errorf("the leader sends %v, and its next heartbeat is due in %d ticks, want 1", c.flight, l.NextDeadline())
	}
}

func TestCloneSharesNoOverlappingReads(t *testing.T) {
	c := newOverlapCluster(t)
	c.read(c.leader, 1, 2, 3)
	c.read(c.follower, 4, 5, 6)
	leader, follower := c.replicas[c.leader].Clone(), c.replicas[c.follower].Clone()
	before := [...]uint64{leader.Hash(), follower.Hash()}
	c.deliver()
	if leader.Hash() != before[0] || follower.Hash() != before[1] {
		t.Error("a clone has changed with its original")
	}
	c.wantConfirmed(c.follower, 4, 5, 6)
}
