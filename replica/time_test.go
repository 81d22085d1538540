package replica

import (
	"slices"
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
)

// times returns the log times of the entries that the leader proposed by itself.
func times(h *host) (all []uint64) {
	for i := core.Index(1); i <= h.replica.Core().Status().Last.Index; i++ {
		if e, ok := h.replica.Core().Entry(i); ok && string(e.Data) == "time" {
			all = append(all, e.Time)
		}
	}
	return all
}

// In an idle cluster, one entry advances log time when something is due, and no sooner.
func TestLeaderProposesWhenSomethingIsDue(t *testing.T) {
	c := newCluster(t, 3, Options{})
	l := c.elect(1)
	now := l.replica.Core().Status().Clock
	for _, h := range c.hosts {
		h.sm.alarm = now + 20
	}
	l.replica.Propose(1, []byte("a")) // after it the replicas know
	c.settle()
	last := l.replica.Core().Status().Last.Index
	c.ticks(int(now + 19 - l.replica.Core().Status().Clock))
	if s := l.replica.Core().Status(); s.Last.Index != last {
		t.Fatalf("at %d, one tick before anything is due, there is an entry", s.Clock)
	}
	c.ticks(1)
	if got := times(l); !slices.Equal(got, []uint64{now + 20}) {
		t.Fatalf("due at %d, and proposed at %v", now+20, got)
	}
	c.ticks(100)
	if s := l.replica.Core().Status(); s.Last.Index != last+1 {
		t.Errorf("nothing is due, and the log grows from %d to %d", last+1, s.Last.Index)
	}
	for _, h := range c.hosts {
		if h.sm.alarm != 0 {
			t.Errorf("replica %d has not heard that the time has come", h.id)
		}
	}
	if len(l.answers) != 1 {
		t.Errorf("the host was told of %d proposals", len(l.answers))
	}
}

// While its entry is in flight, a leader proposes no other, however long that takes. A host that sleeps until
// NextDeadline wakes up in time.
func TestOneTimeEntryIsUnderWay(t *testing.T) {
	n := newHost(t, 1, 1, Options{})
	for n.replica.Core().Status().Role != core.RoleLeader {
		n.tick()
		n.settle()
	}
	at := n.replica.Core().Status().Clock
	n.sm.alarm, n.sm.every = at+1, 1
	n.replica.Propose(1, []byte("a"))
	n.settle()
	if d := n.replica.NextDeadline(); d != 1 {
		t.Errorf("something is due with the next tick, and the host may sleep for %d", d)
	}
	for range 50 {
		n.tick() // the disk does nothing
	}
	if got := times(n); !slices.Equal(got, []uint64{at + 1}) {
		t.Fatalf("entries at %v, while the first was not durable", got)
	}
	if d := n.replica.NextDeadline(); d == 1 {
		t.Error("the host has to wake with each tick for an entry that waits for its disk")
	}
	n.sm.every = 1000
	n.settle()
	n.settle()
	if got := times(n); len(got) != 1 {
		t.Errorf("entries at %v", got)
	}
}

// The next leader removes the entry, so the replica must not wait for its index when it leads again.
func TestTimeEntryOfAnEarlierTermIsForgotten(t *testing.T) {
	c := newCluster(t, 3, Options{})
	l := c.elect(1)
	due := l.replica.Core().Status().Clock + 2
	l.sm.alarm = due
	l.replica.Propose(1, []byte("a"))
	c.settle()

	c.cut = func(m *core.Message) bool { return m.From == 1 || m.To == 1 }
	for tag := range uint64(20) {
		l.replica.Propose(tag+2, []byte("lost"))
	}
	c.ticks(2)
	if len(times(l)) != 1 {
		t.Fatalf("entries at %v", times(l))
	}

	c.elect(2)
	c.cut = nil
	c.ticks(4)
	c.hosts[1].replica.Transfer(100, 1)
	c.ticks(10)
	if l.replica.Core().Status().Role != core.RoleLeader || l.sm.alarm != 0 {
		t.Errorf("something is still due at %d, with the status %+v", l.sm.alarm, l.replica.Core().Status())
	}
}

// What is refused is tried again.
func TestTimeEntryThatIsRefused(t *testing.T) {
	n := newHost(t, 1, 1, Options{})
	for n.replica.Core().Status().Role != core.RoleLeader {
		n.tick()
		n.settle()
	}
	s := n.replica.Settings()
	room := s.Limits.UnappliedBytes
	n.sm.alarm = n.replica.Core().Status().Clock + 1
	n.replica.Propose(1, []byte("a"))
	n.settle()
	s.Limits.UnappliedBytes = s.Limits.EntryBytes
	if err := n.replica.Configure(s); err != nil {
		t.Fatal(err)
	}
	n.replica.Propose(2, make([]byte, s.Limits.EntryBytes))
	n.tick()
	if got := times(n); len(got) != 0 {
		t.Fatalf("entries at %v, although there is no room", got)
	}
	if d, _ := n.replica.ticksUntilDue(); d == 0 || d > uint64(s.HeartbeatTicks) {
		t.Errorf("after a refusal it tries again in %d ticks, want 1 to %d", d, s.HeartbeatTicks)
	}
	n.settle()
	s.Limits.UnappliedBytes = room
	if err := n.replica.Configure(s); err != nil {
		t.Fatal(err)
	}
	for range s.HeartbeatTicks {
		n.tick()
	}
	if got := times(n); len(got) != 1 {
		t.Errorf("entries at %v, once there is room again", got)
	}
}

// The retries of a refused entry wake a sleeping host no more often than its heartbeats do, whenever they begin.
func TestRetriesOfTimeEntryShareTheHeartbeat(t *testing.T) {
	const heartbeatTicks, beats = 2, 20
	for offset := range uint64(heartbeatTicks) {
		n := newHost(t, 1, 1, Options{})
		for n.replica.Core().Status().Role != core.RoleLeader {
			n.tick()
			n.settle()
		}
		n.sm.alarm = n.replica.Core().Status().Clock + 1 + offset
		n.replica.Propose(1, []byte("a"))
		n.settle()

		// The state machine does not apply this command, so all later proposals are refused.
		s := n.replica.Settings()
		if s.HeartbeatTicks != heartbeatTicks {
			t.Fatalf("the heartbeat interval is %d ticks", s.HeartbeatTicks)
		}
		s.Limits.UnappliedBytes = s.Limits.EntryBytes
		if err := n.replica.Configure(s); err != nil {
			t.Fatal(err)
		}
		n.replica.Propose(2, make([]byte, s.Limits.EntryBytes))
		n.sync(len(n.writes))

		wakes := 0
		for ticks := uint32(0); ticks < beats*heartbeatTicks; wakes++ {
			for range n.replica.NextDeadline() {
				n.tick()
				ticks++
			}
		}
		if got := times(n); len(got) != 0 {
			t.Fatalf("offset %d: entries at %v, although the log is full", offset, got)
		}
		// The first attempt has a deadline of its own.
		if wakes > beats+2 {
			t.Errorf("offset %d: the host wakes %d times in %d heartbeat intervals", offset, wakes, beats)
		}
	}
}
