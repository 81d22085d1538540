package check

import (
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/progress"
)

// A leader that sends what its peer holds already makes a slow link slower, and a snapshot may be as large as all data. The peer gets
// everything all the same, so nobody would notice. But the answers say what a peer holds, and here is what may be sent after them.

// sending is what a leader sends to one peer, by what it has sent and heard.
type sending struct {
	prev core.Index // of the last append

	// Entries: up to where they were sent, how many for the first time, and how many that the peer had just said to hold.
	last          core.Index
	news, repeats uint64

	// A snapshot.
	snapshot keptSnapshot
	offset   uint64 // of the last chunk
	times    uint32 // that it was sent
	again    bool   // it was not further on than the one before
	at       uint64 // when, in ticks of the leadership
	held     uint64 // by the peer, as the leader knows: the next chunk begins there
	asks     bool   // the last chunk was empty: it is sent when an answer is overdue, and asks how much has arrived
}

// sendings are those of one leader, by position.
type sendings struct {
	to []sending
	// streams are the snapshots under way, as bits by position. Other peers have been silent for long, or have started again.
	streams uint64

	// In the current event: the peer that has answered, -1 if none has, and what it holds: the log up to there, or so much of a snapshot.
	from    int
	matches core.Index
	stream  core.InstallSnapshotResponse
}

// chunkDoublings is how many times the wait for the answer to a chunk doubles, which is two heartbeats at first.
const chunkDoublings = 5

// noteHolds notes what leader i hears of what a peer holds.
func (c *Checker) noteHolds(i int, m *core.Message) {
	s, k := &c.replicas[i].sendings, c.position(m.From)
	if k < 0 || m.Term != c.replicas[i].st.Term {
		return
	}
	to := &s.to[k]
	switch m.Kind {
	case core.KindAppendEntriesResponse:
		// One that needed a snapshot until now gets what comes after its durable log.
		if a := &m.AppendEntriesResponse; s.streams>>k&1 == 0 && !a.Reject && !a.Missing && !a.Lost && a.Prev == to.prev {
			s.from, s.matches, s.stream = k, a.Prev, core.InstallSnapshotResponse{}
		}
	case core.KindInstallSnapshotResponse:
		s.from, s.matches, s.stream = k, 0, m.InstallSnapshotResponse
		if s.streams>>k&1 != 0 && holdsPart(&s.stream, to.snapshot) {
			to.held = max(to.held, s.stream.Received)
		}
	}
}

func holdsPart(a *core.InstallSnapshotResponse, s keptSnapshot) bool {
	return a.Snapshot == s.EntryID && a.Checksum == s.checksum
}

// repeatsFree is how many entries a leader may send again before it counts.
const repeatsFree = 64

// checkEntriesOnce: an answer to the last append says how far the logs match, and what is sent next comes after that, whether it is
// durable there or not. A leader that goes back a little does no harm, so a few entries are free, and as many as are new.
func (c *Checker) checkEntriesOnce(i int, m *core.Message) *violation {
	s, k, a := &c.replicas[i].sendings, c.position(m.To), &m.AppendEntries
	to, last := &s.to[k], a.Prev.Index+core.Index(len(a.Entries))
	to.prev = a.Prev.Index
	if known := min(last, s.matches); s.from == k && known > a.Prev.Index && !c.bornSince(i, m.To, a.Sent) {
		to.repeats += uint64(known - a.Prev.Index)
	}
	if last > to.last {
		to.news += uint64(last - max(to.last, a.Prev.Index))
		to.last = last
	}
	if to.repeats > repeatsFree+to.news {
		return c.violation(i, PropertySentOnce, "replica %d was sent %d entries, and then %d of them again that it had just said to hold", m.To, to.news, to.repeats)
	}
	return nil
}

// bornSince reports whether leader i has learnt since that tick of its leadership that a peer has started again: then everything that
// was on its way is lost.
func (c *Checker) bornSince(i int, peer core.ReplicaID, tick uint64) (yes bool) {
	c.replicas[i].core.Peers(func(p *progress.Progress) { yes = yes || p.ID == peer && p.BootSince >= tick })
	return yes
}

// checkChunkOnce: a chunk that was sent before is sent again only if its answer is overdue, or if the peer says that it holds no more.
func (c *Checker) checkChunkOnce(i int, m *core.Message) *violation {
	s, k := &c.replicas[i].sendings, c.position(m.To)
	chunk, old := m.InstallSnapshot, s.to[k]
	now := chunk.Sent
	next := old
	next.snapshot, next.offset, next.asks = keeps(&chunk.Snapshot), chunk.Offset, chunk.Length == 0
	next.times, next.at, next.held = 1, now, chunk.Offset
	next.again = s.streams>>k&1 != 0 && old.snapshot == next.snapshot && next.offset <= old.offset
	answered := s.from == k && holdsPart(&s.stream, next.snapshot)
	goesOn := s.streams>>k&1 != 0 && old.snapshot == next.snapshot
	s.to[k], s.streams = next, s.streams|1<<k
	if answered && next.offset < s.stream.Received {
		return c.violation(i, PropertySentOnce, "replica %d says that it holds %d bytes of the snapshot up to %v, and is sent those from %d on",
			m.To, s.stream.Received, next.snapshot.EntryID, next.offset)
	}
	if !goesOn || next.offset > old.offset || c.bornSince(i, m.To, old.at) {
		return nil
	}
	if next.offset < old.held {
		if answered && next.offset == s.stream.Received && (next.offset == 0 || old.again || old.asks) {
			return nil
		}
		return c.violation(i, PropertySentOnce, "replica %d has said that it holds %d bytes of the snapshot up to %v, and is sent those from %d on again",
			m.To, old.held, next.snapshot.EntryID, next.offset)
	}
	if wait := uint64(2*c.view.HeartbeatTicks()) << min(old.times-1, chunkDoublings); now-old.at < wait {
		return c.violation(i, PropertySentOnce, "it sends replica %d the chunk at %d of the snapshot up to %v again after %d ticks, which makes %d times; want at least %d ticks",
			m.To, next.offset, next.snapshot.EntryID, now-old.at, old.times+1, wait)
	}
	s.to[k].times = old.times + 1
	return nil
}

// observeSendings notes after an event which snapshots leader i has given up.
func (c *Checker) observeSendings(i int) {
	s := &c.replicas[i].sendings
	under := uint64(0)
	c.replicas[i].core.Peers(func(p *progress.Progress) {
		if k := c.position(p.ID); k >= 0 && p.State == progress.Snapshot {
			under |= 1 << k
		}
	})
	s.streams &= under
}
