package sim

import (
	"fmt"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/progress"
	"github.com/seaworthy-raft/seaworthy/internal/exempt"
)

// A snapshot transfer that stalls or starts over is hidden by the next retransmission, restart or election, as long as
// snapshots are small. A large one would never arrive. So in a Strict scenario the monitor checks every step of the
// sender, faults or not; monitor_streams_incoming.go does the same for the receiver. Together the steps bound the time
// of a transfer: one round trip for each chunk, plus one timeout for each lost message.

// outgoing is what a monitor knows of a leader's snapshot transfer to one peer. Times are in ticks of the host's clock.
type outgoing struct {
	// The leader's view of the peer at the end of the previous turn.
	streams bool
	stream  core.EntryID
	boot    core.Boot
	quiet   uint64

	needsSince uint64 // 1 + the tick since which the peer has needed a snapshot and had no transfer, or zero

	// The last chunk that was sent, how often it was repeated, and whether it was sent for the current message.
	chunk   core.EntryID
	offset  uint64
	end     uint64
	sentAt  uint64
	repeats uint32
	fresh   bool
	// wentBack is set if that chunk lies before the one that preceded it.
	wentBack bool

	inflight appendsInFlight
}

// senders holds the transfers of a leader.
type senders struct {
	term    core.Term
	to      []outgoing // by position
	at      uint64     // the tick of the previous turn
	latest  core.Index // the leader's latest snapshot then
	first   core.Index // the first entry that it could send then
	olderAt uint64     // 1 + the last tick at which it may have kept an older snapshot for a peer, or zero
}

// chunkDoublings is how many times the timeout for a chunk doubles. It starts at two heartbeat intervals.
const chunkDoublings = 5

// sender returns the record of the transfer to a peer in the given term.
func (mon *replicaMonitor) sender(term core.Term, peer core.ReplicaID) *outgoing {
	s := &mon.senders
	if s.term != term {
		*s = senders{term: term, to: make([]outgoing, len(mon.w.hosts)), at: mon.clock.Delivered}
	}
	return &s.to[peer-1]
}

// peer returns the leader's view of a peer. Its ID is zero if there is no such peer.
func (mon *replicaMonitor) peer(id core.ReplicaID) (found progress.Progress) {
	mon.replica.Core().Peers(func(p *progress.Progress) {
		if p.ID == id {
			found = *p
		}
	})
	return found
}

// checkChunkSent checks the size of a chunk, and records it.
func (mon *replicaMonitor) checkChunkSent(m *core.Message) {
	c, o := m.InstallSnapshot, mon.sender(m.Term, m.To)
	want := min(uint64(mon.replica.Core().Settings().Limits.ChunkBytes), c.Snapshot.Size-c.Offset)
	if uint64(len(c.Data)) != want {
		mon.fail(PropertySnapshotProgress, "it sends %v with %d bytes, want %d", m, len(c.Data), want)
	}
	if mon.cluster.backToNormal && !o.streams {
		mon.checkSnapshotNeeded(&mon.w.hosts[m.To-1])
	}
	o.repeats++
	if o.chunk != c.Snapshot.EntryID || (o.offset != c.Offset && want > 0) {
		o.repeats = 0
		o.wentBack = o.chunk == c.Snapshot.EntryID && c.Offset < o.offset
	}
	o.end = c.Offset + want
	o.chunk, o.offset, o.sentAt, o.fresh = c.Snapshot.EntryID, c.Offset, mon.clock.Delivered, true
}

// checkSnapshotNeeded is called when a transfer begins in calm. No message is lost there, so the leader knows where the
// peer's log ends.
func (mon *replicaMonitor) checkSnapshotNeeded(peer *host) {
	if peer.replica == nil || peer.lost {
		mon.w.excuse(exempt.SnapshotForAbsentPeer) // its log may not end where the leader has last seen it end
		return
	}
	if last, first := peer.replica.Core().Status().Last.Index, mon.replica.Core().FirstStored(); last+1 >= first {
		mon.w.failAt(Liveness, mon.index, PropertyCalm, fmt.Sprintf(
			"it sends a snapshot to replica %d, whose log ends at %d, although it has the entries from %d on", peer.id, last, first))
	}
}

// streamAnswered returns the leader's view of m's sender if m is a response that concerns a snapshot transfer, and
// otherwise the zero value. It is called before the replica, which is in the state s, receives m.
func (mon *replicaMonitor) streamAnswered(m *core.Message, s *core.SoftState) (p progress.Progress) {
	if s.Role != core.RoleLeader || m.Term != s.Term {
		return p
	}
	o, from := mon.sender(s.Term, m.From), &mon.w.hosts[m.From-1]
	acknowledges := m.Kind == core.KindAppendEntriesResponse && o.streams && !m.AppendEntriesResponse.Reject
	if acknowledges && (from.torn || from.lost) {
		mon.w.excuse(exempt.ResponseFromDamagedDisk) // it may precede the loss
		return p
	}
	if acknowledges || m.Kind == core.KindInstallSnapshotResponse {
		o.fresh, p = false, mon.peer(m.From)
	}
	return p
}

// checkStreamResponse checks that a leader acts on a response at once. before is the result of streamAnswered.
func (mon *replicaMonitor) checkStreamResponse(m *core.Message, before *progress.Progress) {
	p, a := mon.peer(m.From), &m.InstallSnapshotResponse
	if p.ID == 0 {
		return
	}
	if p.Lost || m.Boot < p.MissingBoot {
		mon.w.excuse(exempt.ResponseFromDamagedDisk) // what it acknowledges may be gone
		return
	}

	forChunk := m.Kind == core.KindInstallSnapshotResponse
	if forChunk && (p.QuietTicks != 0 || p.Match < a.Match || p.Round < a.Round || p.LeaseFrom < a.Sent) {
		mon.fail(PropertySnapshotProgress, "it has got %v from replica %d, and does not count it as a response", m, m.From)
	}
	if before.State != progress.Snapshot || p.Boot != before.Boot {
		return
	}
	o, s := mon.sender(m.Term, m.From), &before.Stream
	goesOn := p.State == progress.Snapshot && p.Stream.ID == s.ID
	same := forChunk && a.Snapshot == s.ID && a.Checksum == s.Checksum
	repeats := o.repeats
	// The first repetition may have gone back to an earlier chunk, also within a window from earlier limits.
	if s.RewoundAt != 0 || o.wentBack {
		repeats++
	}
	wait := 2*uint64(mon.w.scenario.HeartbeatTicks)<<min(repeats, chunkDoublings) + 2*uint64(s.TripTicks)
	limits := mon.replica.Core().Settings().Limits
	switch {
	case (forChunk && p.Match >= s.ID.Index) || (!forChunk && p.Match+1 >= mon.replica.Core().FirstStored()):
		fetches := mon.replica.Fetches() && p.Next < mon.replica.Core().Status().First
		if goesOn || (p.State == progress.Probe && !p.ProbeSent && !fetches) {
			mon.fail(PropertySnapshotProgress,
				"after %v it knows that replica %d no longer needs the snapshot up to %v, but sends no entries", m, m.From, s.ID)
		}
	case !goesOn || o.chunk != s.ID: // checkStreams judges the first, and a marker has no chunks
	case s.ID.Index <= mon.unreadable:
		mon.w.excuse(exempt.SnapshotUnreadable) // the leader may be unable to read the next chunk
	case same && a.Received == s.Size && a.Received > s.Offset: // the follower is installing it
	case same && a.Received == 0 && a.Sent == 0 && s.RewoundAt != 0 && !o.fresh && o.sentAt == mon.clock.Delivered:
		// A snapshot that has failed begins again only once in a tick.
	case same && a.Received > s.Offset && o.end > a.Received &&
		(s.Window > 0 || limits.SnapshotWindowBytes >= 2*uint64(limits.ChunkBytes)):
		o.sentAt, o.repeats = mon.clock.Delivered, 0 // later chunks are in flight
	case same && (a.Received > s.Offset || (a.Received < s.Offset && (a.Received == 0 || (s.Repeats > 0 && a.Sent >= s.RewoundAt)))):
		if !o.fresh || o.offset != a.Received {
			mon.fail(PropertySnapshotProgress,
				"it was at byte %d of the snapshot up to %v; replica %d says that it holds %d bytes, and is not sent the next",
				s.Offset, s.ID, m.From, a.Received)
		}
	case !o.fresh && mon.clock.Delivered-o.sentAt >= wait:
		mon.fail(PropertySnapshotProgress,
			"replica %d responds, but has not acknowledged the chunk at %d of the snapshot up to %v for %d ticks; "+
				"it was to be sent again after %d", m.From, o.offset, s.ID, mon.clock.Delivered-o.sentAt, wait)
	}
}

// checkStreams is called at the end of each turn of a leader. A transfer must begin with the next heartbeat at the
// latest, end if the peer is gone, and otherwise not be given up.
func (mon *replicaMonitor) checkStreams(term core.Term) {
	mon.sender(term, mon.id)
	var st core.Status
	mon.replica.Core().ReadStatus(&st)
	s, now, scenario := &mon.senders, mon.clock.Delivered, mon.w.scenario
	if count, _ := mon.replica.UnreadableSnapshots(); count > 0 && st.Last == st.Snapshot && st.Successor == 0 {
		mon.fail(PropertySnapshotProgress, "it cannot read its snapshot up to %v, and appends no entry for the next", st.Snapshot)
	}
	first := mon.replica.Core().FirstStored()
	useless := st.Snapshot.Index+1 < first // entries after the snapshot cannot be read, so peers wait for the next
	// At most two snapshots are kept, so a transfer of the latest must give way if an older one is being sent.
	crowded, older := s.olderAt > s.at && st.Snapshot.Index > s.latest, false
	mon.replica.Core().Peers(func(p *progress.Progress) {
		o, streams := &s.to[p.ID-1], p.State == progress.Snapshot
		quiet := o.quiet + now - s.at // the longest silence in this turn
		if o.streams && (!streams || p.Stream.ID != o.stream) {
			// The peer may have reached stored entries that then proved unreadable in the same turn.
			done := p.Match >= min(o.stream.Index, first-1, s.first-1)
			gone := p.Lost || p.Boot != o.boot || quiet >= 2*mon.electionTicksMin()
			givesWay := streams && crowded && o.stream.Index == s.latest
			if !done && !gone && !useless && !givesWay {
				mon.checkStreamGivenUp(o, p)
			}
		}
		if streams && uint64(p.QuietTicks) >= 2*uint64(scenario.ElectionTicks) {
			mon.fail(PropertySnapshotProgress,
				"it still keeps a snapshot and the log after it for replica %d, which has been silent for %d ticks",
				p.ID, p.QuietTicks)
		}
		switch {
		case streams || p.Lost || p.ID == mon.id || p.Next >= first || useless || quiet >= mon.electionTicksMin():
			o.needsSince = 0
		case o.needsSince == 0:
			o.needsSince = now + 1
		case now >= o.needsSince+uint64(scenario.HeartbeatTicks):
			mon.fail(PropertySnapshotProgress,
				"replica %d responds, and has needed a snapshot for %d ticks, but is sent none", p.ID, now+1-o.needsSince)
		}
		older = older || (streams && p.Stream.ID.Index < st.Snapshot.Index)
		o.streams, o.stream, o.boot, o.quiet = streams, p.Stream.ID, p.Boot, uint64(p.QuietTicks)
	})
	s.at, s.latest = now, st.Snapshot.Index
	s.first = first
	if older {
		s.olderAt = now + 1
	}
}

// checkStreamGivenUp is called when a leader has ended the transfer o, although the peer p responds and still needs a
// snapshot.
func (mon *replicaMonitor) checkStreamGivenUp(o *outgoing, p *progress.Progress) {
	if o.stream.Index <= mon.unreadable {
		mon.w.excuse(exempt.SnapshotUnreadable)
		return
	}

	// A marker has no chunks, and is replaced by a snapshot with data. The monitor cannot tell it from a transfer that has
	// not got past its first chunk.
	mayBeMarker := mon.machineDisk != nil && (o.chunk != o.stream || o.offset == 0)
	if mayBeMarker && p.State == progress.Snapshot {
		mon.w.excuse(exempt.MarkerReplaced)
		return
	}

	mon.fail(PropertySnapshotProgress,
		"it gives up sending the snapshot up to %v to replica %d, which responds and still needs it", o.stream, p.ID)
}
