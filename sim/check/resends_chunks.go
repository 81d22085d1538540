package check

import (
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/progress"
	"github.com/seaworthy-raft/seaworthy/internal/exempt"
)

// This file checks the chunks of a snapshot transfer, for PropertySentOnce and PropertySnapshotWindow. A snapshot may be as
// large as all data, so a leader that resends its chunks without need can keep a peer from ever catching up.
//
// A peer accepts chunks only in order. Each of its responses claims a number of bytes of the snapshot, and so asks for the chunk
// at that offset. After a loss, the leader goes back to the first byte that the peer lacks:
//
//	0                   inflightFrom             end of the last chunk         size
//	├────── delivered ───────┼──────── in flight ─────────┼────── not yet sent ──────┤
//
// There are three invariants. The bytes in flight fit the window. No chunk begins within the bytes that the peer has claimed
// in the same event. And a resend, which here is a chunk that does not begin after the start of the previous one, has a reason:
//
//	reason     the resend begins      evidence
//	restart    anywhere               The leader has learned of a new process of the peer since the previous chunk.
//	discarded  before inflightFrom    A response has just asked for this offset, and is credible; see checkRewind.
//	gap        at or after it         A response has just asked for this offset, while the bytes in flight exceeded one chunk.
//	overdue    at or after it         The wait since the previous chunk has passed; see chunkWaitTicks.
//
// For example, let chunks have 40 bytes, and let the heartbeat interval be 3 ticks:
//
//	tick 1   The peer holds 40 bytes. The leader sends the chunks at 40 and 80, and the network drops the first.
//	tick 2   The peer responds to the second that it holds 40 bytes. The leader resends the chunk at 40: gap.
//	tick 8   No response has come. The leader resends it after 6 ticks: overdue.
//	tick 14  It resends it again. That is a violation, because the wait has doubled to 12 ticks.

// A sentChunk is the bytes of a snapshot from offset up to end. A chunk without bytes is a query: the leader has nothing left
// to send, and asks how much has arrived.
type sentChunk struct {
	snapshot    snapshotID
	offset, end uint64
	sentAt      uint64 // in ticks of the leadership
}

// snapshotTransfer is the state of a leader's snapshot transfer to one peer. It is valid while resends.transfersTo that peer.
type snapshotTransfer struct {
	last sentChunk
	// lastOverlapped is set if the last chunk was a resend, or began within the chunk before it. The latter happens after a
	// change of the chunk size, when a late response claims only a part of a chunk.
	lastOverlapped bool
	// overdueResends is how many chunks in a row, up to the last one, were resent because the response was overdue.
	overdueResends uint32
	// inflightFrom is how many bytes count as delivered. It rises with the peer's claims. The leader also moves it, to the offset
	// of a first chunk or a resend, by which it shows how much it believes the peer to hold.
	inflightFrom uint64
}

// concerns reports whether the response a is about the snapshot s.
func concerns(a *core.InstallSnapshotResponse, s snapshotID) bool {
	return a.Snapshot == s.EntryID && a.Checksum == s.checksum
}

// noteChunkResponse records how much of a snapshot the replica at position k claims to hold.
func (s *resends) noteChunkResponse(k int, a *core.InstallSnapshotResponse) {
	s.response = peerResponse{from: k, snapshot: *a}

	// A lower number may come from a late response, so it counts only once the leader acts on it by going back.
	transfer := &s.peers[k].transfer
	if s.transfersTo(k) && concerns(a, transfer.last.snapshot) {
		transfer.inflightFrom = max(transfer.inflightFrom, a.Received)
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

	transfer := &s.peers[k].transfer
	before := *transfer
	continues := s.transfersTo(k) && before.last.snapshot == chunk.snapshot
	isResend := continues && chunk.offset <= before.last.offset

	*transfer = snapshotTransfer{last: chunk}
	if continues && !isResend {
		// The chunk adds to those in flight. It is in flight itself, even if an earlier claim has covered a part of it.
		transfer.inflightFrom = min(before.inflightFrom, chunk.offset)
	} else {
		// The leader begins at this offset, or goes back to it, so only this chunk is in flight.
		transfer.inflightFrom = chunk.offset
	}
	transfer.lastOverlapped = isResend || (continues && chunk.offset < before.last.end)
	s.transferring |= 1 << k

	if v := c.checkSnapshotWindow(i, m.To, transfer); v != nil {
		return v
	}
	if claimed, ok := s.justClaimed(k, chunk.snapshot); ok && chunk.offset < claimed {
		return c.violation(i, PropertySentOnce,
			"replica %d says that it holds %d bytes of the snapshot up to %v, and is sent those from %d on",
			m.To, claimed, chunk.snapshot.EntryID, chunk.offset)
	}
	if isResend {
		return c.checkResendHasReason(i, m.To, &before, transfer)
	}
	return nil
}

// checkSnapshotWindow checks that the bytes in flight from leader i to a peer fit Limits.SnapshotWindowBytes. A single chunk
// may exceed that limit, or a transfer with a small window could never advance.
func (c *Checker) checkSnapshotWindow(i int, to core.ReplicaID, transfer *snapshotTransfer) *violation {
	chunk := &transfer.last
	window := c.replicas[i].core.Settings().Limits.SnapshotWindowBytes

	inflight := chunk.end - transfer.inflightFrom
	if inflight > max(window, chunk.end-chunk.offset) {
		return c.violation(i, PropertySnapshotWindow,
			"it has %d bytes of the snapshot up to %v in flight to replica %d; the limit is %d",
			inflight, chunk.snapshot.EntryID, to, window)
	}
	return nil
}

// checkResendHasReason checks that a resend of leader i has one of the four reasons. before and after are the states of the
// transfer without and with that chunk.
func (c *Checker) checkResendHasReason(i int, to core.ReplicaID, before, after *snapshotTransfer) *violation {
	r, chunk := &c.replicas[i], &after.last
	claimed, responded := r.resends.justClaimed(c.position(to), chunk.snapshot)
	justAsked := responded && claimed == chunk.offset

	// Restart: a new process has neither the partial snapshot nor the chunks that were in flight.
	if c.learnedBootSince(i, to, before.last.sentAt) {
		return c.excuse(exempt.ResendAfterRestart)
	}

	// Discarded: no other reason justifies sending bytes that count as delivered.
	if chunk.offset < before.inflightFrom {
		return c.checkRewind(i, to, before, chunk, justAsked)
	}

	// Gap: if more than one chunk was in flight, the response may be to a later one. That suggests that this one was dropped, so
	// the leader need not wait. The leader counts chunks by dividing the bytes in flight by Limits.ChunkBytes, so a single one
	// counts as several if that limit has been lowered since it was sent.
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
		return c.violation(i, PropertySentOnce,
			"it sends replica %d the chunk at %d of the snapshot up to %v again after %d ticks, which makes %d times; want at least %d ticks",
			to, chunk.offset, chunk.snapshot.EntryID, waited, after.overdueResends+1, wait)
	}
	return nil
}

// checkRewind checks a resend of bytes that count as delivered. The peer must have just asked for that offset, because it has
// discarded its partial snapshot. But a response that is merely late looks the same: "40 bytes" may arrive after "80 bytes". A
// leader that believed each of those would resend much of the snapshot on a network that reorders messages.
//
// So the response is credible only if it claims nothing at all, or if the transfer may have stalled. The checker assumes a stall
// whenever the previous chunk was a query, or overlapped the one before it. That is lenient, because a single resend for a gap
// overlaps too. But it rejects a leader that goes back while it is sending one new chunk after another.
func (c *Checker) checkRewind(i int, to core.ReplicaID, before *snapshotTransfer, chunk *sentChunk, justAsked bool) *violation {
	lastWasQuery := before.last.end == before.last.offset
	mayHaveStalled := before.lastOverlapped || lastWasQuery
	if justAsked && (chunk.offset == 0 || mayHaveStalled) {
		return nil
	}
	return c.violation(i, PropertySentOnce,
		"replica %d has said that it holds %d bytes of the snapshot up to %v, and is sent those from %d on again",
		to, before.inflightFrom, chunk.snapshot.EntryID, chunk.offset)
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

// observeSnapshotTransfers forgets the transfers that replica i has finished or given up, for example because the peer was
// silent. The next chunk to such a peer begins a new transfer, and is no resend.
func (c *Checker) observeSnapshotTransfers(i int) {
	r := &c.replicas[i]
	inProgress := uint64(0)
	r.core.Peers(func(p *progress.Progress) {
		if k := c.position(p.ID); k >= 0 && p.State == progress.Snapshot {
			inProgress |= 1 << k
		}
	})
	r.resends.transferring &= inProgress
}
