package fitness

import (
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
)

const ms = time.Millisecond

var three = []core.ReplicaID{1, 2, 3}

func anyPeer(core.ReplicaID) bool { return true }

func twoMillis(core.ReplicaID) time.Duration { return 2 * ms }

// contestAfter returns a contest in which a leader has been busy for some periods of a second, with 100 commands in each.
func contestAfter(periods int, busy time.Duration, delayed bool) (c *Contest, now time.Duration) {
	c = new(Contest)
	for range periods {
		c.NoteOwn(Period{Began: now, Ended: now + time.Second, Commands: 100, Busy: busy, Delayed: delayed})
		now += time.Second
	}
	return c, now
}

func TestWinner(t *testing.T) {
	fast := Load{BusyPermille: 300, Cost: 3 * ms}
	for name, c := range map[string]struct {
		periods int
		busy    time.Duration
		delayed bool
		peer    Load
		want    core.ReplicaID
	}{
		"a faster peer":           {2, time.Second, true, fast, 2},
		"a short burst":           {1, time.Second, true, fast, 0},
		"a pool of callers":       {2, time.Second, false, fast, 2},
		"a gain below the detour": {2, time.Second, true, Load{600, 6 * ms}, 0},
		"time to spare":           {2, 800 * ms, false, fast, 0},
		"gaps between batches":    {2, 800 * ms, true, fast, 2},
		"a mostly idle leader":    {2, 400 * ms, true, Load{10, ms / 10}, 0},
		"a slightly faster peer":  {2, time.Second, true, Load{800, 8 * ms}, 0},
		"a peer without entries":  {2, time.Second, true, Load{100, 10 * ms}, 0},
		"a peer with big batches": {2, time.Second, true, Load{1000, 3 * ms}, 0},
	} {
		contest, now := contestAfter(c.periods, c.busy, c.delayed)
		contest.NotePeer(2, c.peer, now)
		contest.NotePeer(3, c.peer, now)
		if got := contest.Winner(now, three, twoMillis, anyPeer); got != c.want {
			t.Errorf("with %s, the winner is %d", name, got)
		}
	}
}

func TestWinnerIsMatchedByAMajority(t *testing.T) {
	five := []core.ReplicaID{1, 2, 3, 4, 5}
	for name, c := range map[string]struct {
		voters           []core.ReplicaID
		costs            []time.Duration // from replica 2 on; the leader's is 10 ms
		ineligible, want core.ReplicaID
	}{
		"one fast peer":             {three, []time.Duration{10 * ms, ms}, 0, 0},
		"a silent peer":             {three, []time.Duration{ms}, 0, 0},
		"a fast learner":            {three, []time.Duration{10 * ms, ms, ms}, 4, 0},
		"three speeds":              {three, []time.Duration{ms, 4 * ms}, 0, 3},
		"only the fastest eligible": {three, []time.Duration{ms, 4 * ms}, 3, 0},
		"nearly equal peers":        {three, []time.Duration{4*ms - ms/10, 4 * ms}, 3, 2},
		"two fast of five":          {five, []time.Duration{ms, ms, 10 * ms, 10 * ms}, 0, 0},
		"five speeds":               {five, []time.Duration{4 * ms, ms, 3 * ms, 2 * ms}, 0, 4},
	} {
		contest, now := contestAfter(2, time.Second, true)
		for i, cost := range c.costs {
			contest.NotePeer(core.ReplicaID(i+2), Load{uint64(100 * cost / ms), cost}, now)
		}
		if got := contest.Winner(now, c.voters, twoMillis, func(id core.ReplicaID) bool { return id != c.ineligible }); got != c.want {
			t.Errorf("with %s, the winner is %d, want %d", name, got, c.want)
		}
	}
}

func TestEligiblePeerWinsWhileItsReportIsRecent(t *testing.T) {
	c, now := contestAfter(2, time.Second, true)
	for id := range core.ReplicaID(2 * peersMax) {
		c.NotePeer(id+2, Load{300, time.Duration(id+1) * ms}, now-ms)
	}
	if got := c.Winner(now, three, twoMillis, func(id core.ReplicaID) bool { return id != 2 }); got != 3 || len(c.reports) != peersMax {
		t.Errorf("the winner is %d, of %d", got, len(c.reports))
	}

	c.NoteOwn(Period{Began: now, Ended: now + time.Second, Commands: 100, Busy: time.Second, Delayed: true})
	if got := c.Winner(now+time.Second, three, twoMillis, anyPeer); got != 0 {
		t.Errorf("replica %d wins with an old report", got)
	}
}

// A follower has caught up with one long batch, which has ended early in the period.
func TestLongBatchIsNotCheap(t *testing.T) {
	p := Period{Ended: time.Second, Busy: 100 * ms, Commands: 1000, Took: 10 * time.Second}
	if got := p.Load(); got != (Load{100, 10 * ms}) {
		t.Errorf("its load is %+v", got)
	}
}

// Whichever replica leads is slow.
func TestYieldingBacksOff(t *testing.T) {
	var c Contest
	yields := 0
	for now := time.Duration(0); now < time.Hour; now += time.Second {
		c.NoteOwn(Period{Began: now - time.Second, Ended: now, Commands: 100, Busy: time.Second, Delayed: true})
		c.NotePeer(2, Load{100, ms}, now)
		c.NotePeer(3, Load{100, ms}, now)
		if c.Winner(now, three, twoMillis, anyPeer) != 0 {
			c.NoteYielded(now)
			yields++
		}
	}
	if yields != 10 {
		t.Errorf("a replica yields %d times in an hour", yields)
	}
}

func TestStalledDisksAreNoSaturation(t *testing.T) {
	contest, now := contestAfter(1, time.Second, true)
	for i, want := range []core.ReplicaID{0, 0, 2} {
		p := Period{Began: now, Ended: now + time.Second, Commands: 100, Busy: time.Second}
		if i == 0 {
			p.Stalled = time.Second
		}
		contest.NoteOwn(p)
		now += time.Second
		contest.NotePeer(2, Load{300, 3 * ms}, now)
		contest.NotePeer(3, Load{300, 3 * ms}, now)
		if got := contest.Winner(now, three, twoMillis, anyPeer); got != want {
			t.Errorf("%d periods after a stall, the winner is %d, want %d", i, got, want)
		}
	}
}

// A follower's report includes its own waits for the disk.
func TestSaturationBetweenStallsCountsInFull(t *testing.T) {
	var contest Contest
	var now time.Duration
	for range strainedPeriods {
		contest.NoteOwn(Period{Began: now, Ended: now + time.Second, Commands: 50, Took: time.Second, Busy: time.Second,
			Stalled: 500 * ms})
		now += time.Second
	}
	contest.NotePeer(2, Load{500, 5 * ms}, now)
	contest.NotePeer(3, Load{500, 5 * ms}, now)
	if got := contest.Winner(now, three, twoMillis, anyPeer); got != 2 {
		t.Errorf("the winner is %d, want 2", got)
	}
}

func TestBacklogAfterAStallIsNoSlowness(t *testing.T) {
	for _, p := range []Period{
		{Commands: 100, Took: 1200 * ms, Stalled: 600 * ms},
		{Commands: 18, Took: 900 * ms, Stalled: 800 * ms}, // most of the backlog is in a batch that has not ended
	} {
		contest, now := contestAfter(1, time.Second, true)
		p.Began, p.Ended, p.Busy = now, now+time.Second, time.Second
		contest.NoteOwn(p)
		contest.NotePeer(2, Load{300, 4 * ms}, p.Ended)
		contest.NotePeer(3, Load{300, 4 * ms}, p.Ended)
		if got := contest.Winner(p.Ended, three, twoMillis, anyPeer); got != 0 {
			t.Errorf("after a stall of %v, the winner is %d, which is no faster", p.Stalled, got)
		}
	}
}
