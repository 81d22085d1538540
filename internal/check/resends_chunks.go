package check

import (
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/check/exempt"
)

// This file checks the chunks of a stream, which is the sending of one snapshot to one peer, for PropertySentOnce and
// PropertySnapshotWindow. A snapshot may be as large as all data, so a leader that resends its chunks without need can keep a
// peer from ever catching up.
//
// A peer accepts chunks only in order. Each of its responses claims a number of bytes of the snapshot, and so asks for the chunk
// at that offset. After a loss, the leader goes back to the first byte that the peer lacks:
//
//	0                    delivered              end of the last chunk         size
//	├──── the peer holds ────┼──────── in flight ─────────┼────── not yet sent ──────┤
//
// There are three invariants. The bytes in flight fit the window. No chunk begins within the bytes that the peer has claimed
// in the same event. And a resend, which here is a chunk that does not begin after the start of the previous one, has a reason:
//
//	reason     its offset is  evidence
//	restart    any            The leader has learned of a restart of the peer since the previous chunk.
//	discarded  < delivered    A response has just asked for this offset, and is credible; see checkDiscardedResend.
//	gap        ≥ delivered    A response has just asked for this offset, and more than one chunk was in flight from there.
//	overdue    ≥ delivered    The wait since the previous chunk has passed; see chunkWaitTicks.
//
// For example, let chunks have 40 bytes, and let the heartbeat interval be 3 ticks:
//
//	tick 1   The peer holds 40 bytes. The leader sends the chunks at 40 and 80, and the network drops the first.
//	tick 2   The peer responds to the second that it holds 40 bytes. The leader resends the chunk at 40: gap.
//	tick 8   No response has come. The leader resends it after 6 ticks: overdue.
//	tick 14  It resends it again. That is a violation, because the wait has doubled to 12 ticks.

// A sentChunk is the bytes of a snapshot from offset up to end. A chunk without bytes is a query: the leader has nothing left
// to send, and asks how much has arrived. Its offset is the size of the snapshot, so a second query in a row is a resend.
type sentChunk struct {
	snapshot    snapshotID
	offset, end uint64
	sentAt      uint64 // in ticks of the leadership
}

// snapshotStream is the state of a leader's stream to one peer. It is valid only while resends.streamsTo is true for that peer.
type snapshotStream struct {
	last sentChunk
	// lastOverlapped is set if the last chunk was a resend, or began within the chunk before it. The latter happens after a
	// change of the chunk size, when a late response claims only a part of a chunk.
	lastOverlapped bool
	// overdueResends is how many chunks in a row, up to the last one, were resent because the response was overdue.
	overdueResends uint32
	// delivered is the offset up to which the peer is taken to hold the snapshot. Three things change it:
	//
	//	a claim of the peer            raises it to the claimed bytes
	//	the first chunk, or a resend   sets it to the chunk's offset: the leader believes that the peer holds that much
	//	any other chunk                lowers it to the chunk's offset, if it was higher: the whole chunk is in flight
	delivered uint64
}

// concerns reports whether the response a is about the snapshot s.
func concerns(a *core.InstallSnapshotResponse, s snapshotID) bool {
	return a.Snapshot == s.EntryID && a.Checksum == s.checksum
}

// noteChunkResponse records how much of a snapshot the replica at position k claims to hold.
func (s *resends) noteChunkResponse(k int, a *core.InstallSnapshotResponse) {
	s.response = peerResponse{from: k, snapshot: *a}

	// A lower number may come from a late response, so it counts only once the leader acts on it by going back.
	stream := &s.peers[k].stream
	if s.streamsTo(k) && concerns(a, stream.last.snapshot) {
		stream.delivered = max(stream.delivered, a.Received)
	}
}

// justClaimed returns how many bytes of a snapshot the replica at position k holds, by the response in the current event. ok
// is false if there is no such response.
func (s *resends) justClaimed(k int, snapshot snapshotID) (bytes uint64, ok bool) {
	if s.response.from != k || !concerns(&s.response.snapshot, snapshot) {
		return 0, false
	}
	return s.response.snapshot.Received, true
}

// checkChunk records a chunk that leader i sends, and checks the three invariants.
func (c *Checker) checkChunk(i int, m *core.Message) *violation {
	s, k, body := &c.replicas[i].resends, c.position(m.To), m.InstallSnapshot
	chunk := sentChunk{
		snapshot: snapshotIDOf(&body.Snapshot),
		offset:   body.Offset,
		end:      body.Offset + uint64(body.Length),
		sentAt:   body.Sent,
	}

	stream := &s.peers[k].stream
	before := *stream
	continues := s.streamsTo(k) && before.last.snapshot == chunk.snapshot
	isResend := continues && chunk.offset <= before.last.offset

	*stream = snapshotStream{last: chunk}
	if continues && !isResend {
		// The chunk adds to those in flight.
		stream.delivered = min(before.delivered, chunk.offset)
	} else {
		// The leader begins at this offset, or goes back to it, so only this chunk is in flight.
		stream.delivered = chunk.offset
	}
	stream.lastOverlapped = isResend || (continues && chunk.offset < before.last.end)
	s.streaming |= 1 << k

	if v := c.checkSnapshotWindow(i, m.To, stream); v != nil {
		return v
	}
	if claimed, ok := s.justClaimed(k, chunk.snapshot); ok && chunk.offset < claimed {
		return c.violation(i, PropertySentOnce,
			"replica %d says that it holds %d bytes of the snapshot up to %v, and is sent those from %d on",
			m.To, claimed, chunk.snapshot.EntryID, chunk.offset)
	}
	if isResend {
		return c.checkResendHasReason(i, m.To, &before, stream)
	}
	return nil
}

// checkSnapshotWindow checks that the bytes in flight from leader i to a peer fit Limits.SnapshotWindowBytes. A single chunk
// may exceed that limit, or a stream with a small window could never advance.
func (c *Checker) checkSnapshotWindow(i int, to core.ReplicaID, stream *snapshotStream) *violation {
	chunk := &stream.last
	window := c.replicas[i].core.Settings().Limits.SnapshotWindowBytes

	inflight := chunk.end - stream.delivered
	if inflight > max(window, chunk.end-chunk.offset) {
		return c.violation(i, PropertySnapshotWindow,
			"it has %d bytes of the snapshot up to %v in flight to replica %d; the limit is %d",
			inflight, chunk.snapshot.EntryID, to, window)
	}
	return nil
}

// checkResendHasReason checks that a resend of leader i has one of the four reasons. before and after are the states of the
// stream without and with that chunk.
func (c *Checker) checkResendHasReason(i int, to core.ReplicaID, before, after *snapshotStream) *violation {
	r, chunk := &c.replicas[i], &after.last
	claimed, responded := r.resends.justClaimed(c.position(to), chunk.snapshot)
	justAsked := responded && claimed == chunk.offset

	// Restart: a new process has neither the partial snapshot nor the chunks that were in flight.
	if c.learnedRestartSince(i, to, before.last.sentAt) {
		return c.excuse(exempt.ResendAfterRestart)
	}

	// Discarded: no other reason justifies sending bytes that count as delivered.
	if chunk.offset < before.delivered {
		return c.checkDiscardedResend(i, to, before, chunk, justAsked)
	}

	// Gap: if more than one chunk was in flight, the response may be to a later one. That suggests that this one was dropped, so
	// the leader need not wait. More than one was in flight if a later chunk was sent, or if the bytes from this offset on exceed
	// Limits.ChunkBytes. The second test adds only one case: a single chunk, sent before that limit was lowered, which the leader
	// takes for several.
	chunkBytes := uint64(r.core.Settings().Limits.ChunkBytes)
	laterChunkSent := chunk.offset < before.last.offset
	countsAsSeveral := before.last.end-chunk.offset > chunkBytes
	if justAsked && (laterChunkSent || countsAsSeveral) {
		return nil
	}

	// Overdue: without evidence of a loss, the leader must wait.
	waited, wait := chunk.sentAt-before.last.sentAt, c.chunkWaitTicks(before.overdueResends)
	after.overdueResends = before.overdueResends + 1
	if waited < wait {
		// The report counts the overdue resends in a row, and the sending that has preceded them.
		return c.violation(i, PropertySentOnce,
			"it sends replica %d the chunk at %d of the snapshot up to %v again after %d ticks, which makes %d times; want at least %d ticks",
			to, chunk.offset, chunk.snapshot.EntryID, waited, after.overdueResends+1, wait)
	}
	return nil
}

// checkDiscardedResend checks a resend of bytes that count as delivered. The peer must have just asked for that offset, because
// it has discarded its partial snapshot. But a response that is merely late looks the same: "40 bytes" may arrive after "80
// bytes". A leader that believed each of those would resend much of the snapshot on a network that reorders messages.
//
// So the response is credible only if it claims nothing at all, or if the stream may have stalled. The checker assumes a stall
// whenever the previous chunk was a query, or overlapped the one before it. That is lenient, because a single resend for a gap
// overlaps too. But it rejects a leader that goes back while it is sending one new chunk after another.
func (c *Checker) checkDiscardedResend(
	i int, to core.ReplicaID, before *snapshotStream, chunk *sentChunk, justAsked bool,
) *violation {
	lastWasQuery := before.last.end == before.last.offset
	mayHaveStalled := before.lastOverlapped || lastWasQuery
	if justAsked && (chunk.offset == 0 || mayHaveStalled) {
		return nil
	}
	return c.violation(i, PropertySentOnce,
		"replica %d has said that it holds %d bytes of the snapshot up to %v, and is sent those from %d on again",
		to, before.delivered, chunk.snapshot.EntryID, chunk.offset)
}

// A peer responds to a chunk only when its disk has it, and more copies do not help a slow disk. So the leader's wait is two
// round trips plus chunkWaitHeartbeats heartbeat intervals, and the intervals double with each overdue resend, up to
// chunkDoublingsMax times.
const (
	chunkWaitHeartbeats = 2
	chunkDoublingsMax   = 5
)

// chunkWaitTicks returns the least wait before an overdue resend, after so many in a row. It is a lower bound on the leader's
// wait: a round trip counts as zero, and the heartbeat interval is the shortest in this run.
func (c *Checker) chunkWaitTicks(overdueResends uint32) uint64 {
	return uint64(chunkWaitHeartbeats*c.view.HeartbeatTicks()) << min(overdueResends, chunkDoublingsMax)
}
