package core

import (
	"slices"
	"testing"

	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
)

// slowDisks makes each write of each replica take delay ticks, with any number of writes in flight.
type slowDisks struct {
	*testCluster
	delay  func(id ReplicaID) int
	now    int
	begun  map[ReplicaID][]int // when each write in flight started
	absent int                 // ticks without a leader
	terms  map[Term]bool       // terms that had a leader
}

func newSlowDisks(t *testing.T, n int, delay func(id ReplicaID) int) *slowDisks {
	d := &slowDisks{testCluster: newTestCluster(t, n), delay: delay, begun: map[ReplicaID][]int{}, terms: map[Term]bool{}}
	d.rng = new(splitmix)
	for _, id := range d.ids {
		d.replicas[id].auto = false
	}
	return d
}

// pass lets ticks pass, and has disks and state machines do what is due.
func (d *slowDisks) pass(ticks int) {
	d.t.Helper()
	for range ticks {
		d.now++
		for _, id := range d.ids {
			d.tick(id, 1)
		}
		d.settle()
		l := d.leader()
		if l == 0 {
			d.absent++
		} else {
			d.terms[d.replicas[l].term] = true
		}
	}
}

// begin lets ticks pass until there is a leader.
func (d *slowDisks) begin() {
	d.t.Helper()
	for d.leader() == 0 {
		d.pass(1)
		if d.now > 400 {
			d.t.Fatal("no leader in 40 election timeouts")
		}
	}
}

func (d *slowDisks) settle() {
	d.t.Helper()
	for again := true; again; {
		again = len(d.flight) > 0
		d.deliver()
		for _, id := range d.ids {
			r := d.replicas[id]
			for len(d.begun[id]) < len(r.writes) {
				d.begun[id] = append(d.begun[id], d.now)
			}
			for len(r.writes) > 0 && d.begun[id][0]+d.delay(id) <= d.now {
				w, held := r.writes[0], r.held[0]
				r.writes, r.held, d.begun[id] = r.writes[1:], r.held[1:], d.begun[id][1:]
				d.flight = append(d.flight, held...)
				r.durable(&w)
				d.step(id, Input{Kind: InputPersisted, Persisted: w.Persisted})
				again = true
			}
			for len(r.owed) > 0 {
				in := r.owed[0]
				r.owed = r.owed[1:]
				d.step(id, in)
				again = true
			}
		}
	}
}

// A disk that is slow but moves costs a cluster time, and neither its leader nor
// a command: contact, rounds of reads and leases wait for no disk (dissertation
// §10.2.1), and an election waits for as long as disks need.
func TestSlowDisksAreNotDead(t *testing.T) {
	every := func(delay int) func(ReplicaID) int { return func(ReplicaID) int { return delay } }
	for _, tt := range []struct {
		name   string
		voters int
		delay  func(id ReplicaID) int
	}{
		{"8 ticks everywhere", 3, every(8)},
		{"11 ticks everywhere", 3, every(11)},
		{"15 ticks everywhere", 3, every(15)},
		{"25 ticks everywhere", 3, every(25)},
		{"40 ticks everywhere", 5, every(40)},
		{"25 ticks for one", 3, func(id ReplicaID) int { return 25 * int(id/3) }},
		{"25 ticks for two", 3, func(id ReplicaID) int { return 25 * int(id/2) }},
		{"each another", 5, func(id ReplicaID) int { return 9 * int(id) }},
	} {
		t.Run(tt.name, func(t *testing.T) {
			d := newSlowDisks(t, tt.voters, tt.delay)
			d.begin()
			d.pass(100)
			d.absent, d.terms = 0, map[Term]bool{}
			l := d.leader()
			if l == 0 {
				t.Fatal("the leader is gone")
			}
			commands := testsize.Reduce(20, 100)
			for tag := uint64(1); tag <= uint64(commands); tag++ {
				d.propose(l, tag)
				d.step(l, Input{Kind: InputRead, Tag: 1000 + tag})
				d.step(l%3+1, Input{Kind: InputRead, Tag: 1000 + tag})
				d.settle()
				for _, id := range []ReplicaID{l, l%3 + 1} {
					if n := len(d.replicas[id].reads); n != int(tag) {
						t.Fatalf("of %d reads at replica %d only %d are confirmed before a disk has moved", tag, id, n)
					}
				}
				d.pass(50)
			}
			d.pass(50)
			if d.absent > 0 || len(d.terms) != 1 {
				t.Errorf("%d ticks without a leader, and %d terms", d.absent, len(d.terms))
			}
			if s := d.replicas[l].log; len(d.replicas[l].applied) < commands || s.commitIndex != s.lastIndex() {
				t.Errorf("%d entries applied, commit %d of %d", len(d.replicas[l].applied), s.commitIndex, s.lastIndex())
			}
		})
	}
}

// Nor does a change of members, with the snapshot that a new one gets.
func TestMembersChangeOnSlowDisks(t *testing.T) {
	d := newSlowDisks(t, 3, func(ReplicaID) int { return 25 })
	d.installs = true
	d.begin()
	l := d.leader()
	d.propose(l, 1, 2, 3)
	d.pass(100)
	d.snapshot(l)
	d.pass(60)
	d.join(4)
	d.replicas[4].auto = false
	d.absent, d.terms = 0, map[Term]bool{}
	if why := d.change(l, 4, Operation{Kind: confchange.AddVoter, ID: 4}); why != RefusedNone {
		t.Fatal(why)
	}
	d.pass(500)
	if !d.members(l).Votes(4) || d.absent > 0 || len(d.terms) != 1 {
		t.Errorf("voters %v, %d ticks without a leader, and %d terms", d.members(l).Voters, d.absent, len(d.terms))
	}
}

// What is answered at once promises no more than what is durable.
func TestHeartbeatIsAnsweredWithWhatIsDurable(t *testing.T) {
	c := newTestCluster(t, 3)
	l := c.elect()
	c.run(3)
	f := c.replicas[l%3+1]
	f.auto = false
	durable := f.log.persistedIndex
	c.propose(l, 1)
	c.cut = func(m *Message) bool { return m.From == f.cfg.ID }
	c.deliver()
	c.cut = nil
	c.tick(l, 2)
	c.cut = func(m *Message) bool { return m.To != f.cfg.ID }
	c.deliver()
	heartbeat := false
	for _, m := range f.out.Messages {
		heartbeat = m.Kind == KindAppendEntriesResponse
		if a := m.AppendEntriesResponse; a.Match != durable || a.Sent != c.replicas[l].lead.ticks {
			t.Errorf("durable is %d: %+v", durable, a)
		}
	}
	if !heartbeat {
		t.Errorf("the heartbeat is not answered: %+v", f.out.Held)
	}
}

// That the logs agree does not have to be durable to be said: a follower whose disk
// is slow gets a window of entries, not one in each turn of its disk.
func TestProbeDoesNotWaitForTheDisk(t *testing.T) {
	c := newTestCluster(t, 3)
	l := c.elect()
	c.run(3)
	x := l%3 + 1
	f := c.replicas[x]
	f.auto = false
	c.propose(l, 1, 2, 3)
	c.run(1)
	r := c.replicas[l]
	p := r.peer(x)
	p.BecomeProbe(r.log.lastIndex() + 1) // as after messages that overtook each other
	c.propose(l, 4)
	c.run(4)
	c.propose(l, 5, 6)
	c.run(4)
	if f.log.lastIndex() != r.log.lastIndex() || p.Match >= r.log.lastIndex() {
		t.Errorf("its log ends at %d, durable is %d; the leader's ends at %d", f.log.lastIndex(), p.Match, r.log.lastIndex())
	}
	c.resume(x)
	c.run(3)
	if p.Match != r.log.lastIndex() {
		t.Errorf("match %d of %d", p.Match, r.log.lastIndex())
	}
}

// A voter whose disk is too slow to take over in time is not asked to, however much
// it is preferred: it would come later, and depose a leader that works.
func TestPreferredVoterWithASlowDiskIsLeftAlone(t *testing.T) {
	ticks := testsize.Pick(1500, 6000)
	for _, delay := range []int{14, 30, 60} {
		for _, every := range []int{1, 50} {
			d := newSlowDisks(t, 3, func(id ReplicaID) int { return delay * int(id/3) })
			d.begin()
			d.pass(100)
			if why := d.change(d.leader(), 1, Operation{Kind: confchange.Update, ID: 3, Priority: 9}); why != RefusedNone {
				t.Fatal(why)
			}
			d.absent, d.terms = 0, map[Term]bool{}
			refused := 0
			for i := range ticks {
				d.pass(1)
				if l, tag := d.leader(), uint64(100+i); l != 0 && i%every == 0 {
					d.propose(l, tag)
					if _, why := d.answer(l, tag); why != nil {
						refused++
					}
				}
			}
			if len(d.terms) > 1 || d.absent+refused > 0 {
				t.Errorf("%d ticks a write, a command every %d: in %d ticks %d leaders, %d ticks without one, %d commands refused",
					delay, every, ticks, len(d.terms), d.absent, refused)
			}
			// It starts again while nothing is written: it has no idea of its disk then.
			d.restart(3)
			d.replicas[3].auto = false
			d.begun[3] = nil
			d.pass(ticks)
			if len(d.terms) > 1 || d.absent > 0 {
				t.Errorf("%d ticks a write, started again: %d leaders, %d ticks without one", delay, len(d.terms), d.absent)
			}
		}
	}
}

// Links may fail permanently, so that only one replica can win, and only with the vote of a replica with a slow disk.
// It waits for that vote, although replicas with longer logs reject it.
func TestCandidateWaitsForASlowVoteThoughOthersRefuse(t *testing.T) {
	d := newSlowDisks(t, 5, func(id ReplicaID) int { return 70 * int(id/5) })
	d.begin()
	l := d.leader()
	others := slices.DeleteFunc([]ReplicaID{1, 2, 3, 4}, func(id ReplicaID) bool { return id == l })
	center, longer := others[0], others[1]
	d.cut = func(m *Message) bool { return m.From != longer && m.To != longer }
	d.propose(l, 1) // it reaches two of five
	d.settle()
	d.cut = func(*Message) bool { return true }
	d.pass(30)
	d.cut = func(m *Message) bool { return m.From != center && m.To != center }
	for ticks := 0; d.leader() != center; ticks++ {
		if ticks > 400 {
			t.Fatal("no leader in 40 election timeouts")
		}
		d.pass(1)
	}
}

// The followers store the last entry, and the leader does not. Only another entry can show whether their disks still work.
func TestIdleLeaderYieldsOnlyToADiskThatWorks(t *testing.T) {
	for _, othersStall := range []bool{false, true} {
		stalled := map[ReplicaID]bool{}
		d := newSlowDisks(t, 3, func(id ReplicaID) int {
			if stalled[id] {
				return 1 << 30
			}
			return 0
		})
		d.begin()
		l := d.leader()
		for tag := uint64(1); tag <= 20; tag++ {
			d.propose(l, tag)
			d.pass(1)
		}

		stalled[l] = true
		d.propose(l, 21)
		d.pass(1)
		for _, id := range d.ids {
			stalled[id] = id == l || othersStall
		}
		r := d.replicas[l]
		term, last := r.term, r.log.lastIndex()

		if !othersStall {
			d.pass(stallTicksMin + 1)
			if next := d.leader(); next == l || next == 0 {
				t.Errorf("replica %d leads after only the disk of %d has stalled", next, l)
			}
			continue
		}

		d.pass(80)
		clear(stalled)
		d.pass(40)
		if d.leader() != l || r.term != term || r.log.lastIndex() != last+1 {
			t.Errorf("replica %d led term %d up to entry %d; now %+v", l, term, last, r.Status())
		}
	}
}

// All disks stall, as when all are full. Proposals are refused instead of left hanging, reads still work, and
// everything resumes when the disks do.
func TestDisksThatStandStillEverywhere(t *testing.T) {
	still := false
	d := newSlowDisks(t, 3, func(ReplicaID) int {
		if still {
			return 1 << 30
		}
		return 0
	})
	d.begin()
	l := d.leader()
	for tag := uint64(1); tag <= 20; tag++ {
		d.propose(l, tag)
		d.pass(1)
	}
	still = true
	d.propose(l, 21)
	d.pass(200)
	if d.leader() != l {
		t.Fatalf("replica %d leads after %d", d.leader(), l)
	}
	d.propose(l, 22)
	d.step(l, Input{Kind: InputRead, Tag: 23})
	d.pass(3)
	r := d.replicas[l]
	if n := len(r.refused); n != 1 || r.refused[0] != (Refusal{22, RefusedDiskStalled, l}) || len(r.reads) != 1 {
		t.Fatalf("refused %+v, reads %+v", r.refused, r.reads)
	}
	still = false
	d.pass(3)
	d.propose(l, 24)
	d.pass(3)
	if n := len(r.applied); d.leader() != l || string(r.applied[n-1].Data) != "command 24" {
		t.Errorf("leader %d, last applied %+v", d.leader(), r.applied[n-1])
	}
}

// A snapshot from the leader ends a stall as soon as it is durable, although the log's writes are still pending. It does not
// tell how long a write takes. The seed snapshot-overtakes-a-slow-log covers a snapshot that the replica takes itself.
func TestInstalledSnapshotEndsAStall(t *testing.T) {
	c := newTestCluster(t, 3)
	l := c.elect()
	c.run(3)
	x := l%3 + 1
	f := c.replicas[x]
	f.auto = false
	c.propose(l, 1)
	c.runWhile(func() bool { return !f.diskStalled() })

	c.isolate(x)
	c.propose(l, 2, 3)
	c.run(30) // the leader keeps no entries for a peer that has long been silent
	c.snapshot(l)
	c.cut = nil
	c.runWhile(func() bool { return !f.follower.incoming.installing })
	if !f.diskStalled() {
		t.Fatal("the stall has ended before the snapshot is durable")
	}

	s, pace := c.replicas[l].snapshot, f.writeLatency()
	c.step(x, Input{Kind: InputSnapshotInstalled, Snapshot: s})
	if len(f.restored) != 1 || f.log.persistedIndex != s.Index {
		t.Fatalf("snapshot %v has not replaced the log: %+v", s.EntryID, f.Status())
	}
	if f.diskStalled() || f.Raft.disk.waitTicks != 0 {
		t.Errorf("a stall of %d ticks outlasts the snapshot", f.Raft.disk.waitTicks)
	}
	if got := f.writeLatency(); got != pace {
		t.Errorf("the snapshot has changed the time of a write from %d ticks to %d", pace, got)
	}
}

// A follower has no vote in its term if it was down during the election, or has joined since.
func TestDiskLatencyDoesNotDependOnTheVote(t *testing.T) {
	for delay := uint32(1); delay < 10; delay++ {
		c := newTestCluster(t, 3)
		c.isolate(3)
		l := c.elect()
		c.cut = nil
		c.run(3)
		voted, abstained := 3-l, ReplicaID(3)
		if c.replicas[voted].vote == 0 || c.replicas[abstained].vote != 0 {
			t.Fatal("the followers do not differ in their votes")
		}

		for _, id := range []ReplicaID{voted, abstained} {
			f := c.replicas[id]
			f.auto = false
			c.propose(l, 1)
			c.deliver()
			c.run(int(delay))
			c.resume(id)
			if f.writeLatency() != delay {
				t.Errorf("a write takes %d ticks, and a follower with the vote %d measures %d", delay, f.vote, f.writeLatency())
			}
		}
	}
}
