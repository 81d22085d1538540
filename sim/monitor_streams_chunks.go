package sim

import (
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/check/exempt"
)

// This file checks that a leader keeps a snapshot transfer moving (propertySnapshotProgress).
// monitor_streams.go checks when a transfer begins and ends.
//
// The leader sends a snapshot in chunks: one at a time, or a window of several. The peer accepts them only in order, and responds
// to each with the number of bytes that it holds (Received). Once it has them all, it installs the snapshot, and reports the
// outcome in one more response.
//
// After the first chunk, the leader sends others only when the peer responds, to a chunk or to a heartbeat. So the leader must
// act at once, while it handles that response:
//
//	the response shows that          the leader must                               checked by
//	the peer is alive                count it, as it would that to a heartbeat     checkCounted
//	no snapshot is needed any more   end the transfer, and send entries            checkEntriesResume
//	the peer holds more bytes        have the next bytes in flight                 checkAdvances
//	the peer has discarded bytes     rewind                                        checkDiscardHonored
//	nothing new                      rewind, if its timeout has expired            checkRetransmits
//
// To rewind is to go back and send only the chunk at the first byte that the peer lacks. If it lacks none, that chunk is empty,
// and only asks for the outcome. The two checks of rewinds are in monitor_streams_rewinds.go.
//
// checkChunkSent adds that every chunk is as large as allowed. Together these bound the time of a transfer: one round trip for
// each chunk, plus one timeout for each dropped message. Package check has the opposite bound, on needless retransmissions.
//
// For example, a snapshot of 250 bytes is sent in single chunks of 100:
//
//	tick 10   The leader sends bytes 0 to 99.
//	tick 11   The peer reports 100 bytes. The leader must send bytes 100 to 199 at once.
//	tick 12   The peer reports 200 bytes. The leader must send bytes 200 to 249 at once.
//	tick 13   The peer reports 250 bytes. Nothing is required.
//	tick 15   The peer has installed the snapshot. The leader must end the transfer, and send an append.
//
// A core.SnapshotStream is the leader's record of a transfer. Its Offset is the number of bytes that the peer has acknowledged, and
// its Window is how many may be in flight. A Window of zero allows a single chunk.

// chunkCheck checks those rules for one process. All times are ticks of its host's clock.
type chunkCheck struct {
	host      *host
	transfers *snapshotTransferCheck // of the same process; only read

	term        core.Term   // the leadership that latestChunk describes
	latestChunk []sentChunk // by replica ID - 1
}

// sentChunk is the latest chunk that a leader has sent to one peer.
type sentChunk struct {
	snapshot    core.EntryID
	offset, end uint64 // it has the bytes from offset up to, but excluding, end

	// sentAtOnce is set if the chunk was sent in reaction to the response that is being checked.
	sentAtOnce bool

	// The rest are for the timeout, which monitor_streams_rewinds.go checks.

	// timerStart is when the chunk was sent, or when the peer has last made progress within a window, whichever is later.
	timerStart uint64
	// resends counts how often in a row the chunk was sent again since the peer's last progress.
	resends uint32
	// offsetFell is set if the chunk lies before the different one that was sent before it.
	offsetFell bool
}

// latestChunkTo returns the record of the latest chunk that the leader of term has sent to a peer. It is zero if there is none.
func (cc *chunkCheck) latestChunkTo(term core.Term, peer core.ReplicaID) *sentChunk {
	if cc.term != term {
		cc.term = term
		cc.latestChunk = make([]sentChunk, len(cc.host.w.hosts))
	}
	return &cc.latestChunk[peer-1]
}

// checkChunkSent checks that the chunk m has Limits.ChunkBytes, or else all that is left of its snapshot, and records it.
func (cc *chunkCheck) checkChunkSent(m *core.Message) {
	h, chunk := cc.host, m.InstallSnapshot
	limit := uint64(h.replica.Core().Settings().Limits.ChunkBytes)
	size, want := uint64(len(chunk.Data)), min(limit, chunk.Snapshot.Size-chunk.Offset)
	if size > limit {
		h.fail(propertyBounds, "it sends %v with %d bytes; the limit is %d", m, size, limit)
	} else if size != want {
		h.fail(propertySnapshotProgress, "it sends %v with %d bytes, want %d", m, size, want)
	}

	// The empty chunk is sent only after a timeout, so it counts as a resend.
	latest := cc.latestChunkTo(m.Term, m.To)
	sameSnapshot := latest.snapshot == chunk.Snapshot.EntryID
	if sameSnapshot && (chunk.Offset == latest.offset || want == 0) {
		latest.resends++
	} else {
		latest.resends = 0
		latest.offsetFell = sameSnapshot && chunk.Offset < latest.offset
	}

	latest.snapshot = chunk.Snapshot.EntryID
	latest.offset = chunk.Offset
	latest.end = chunk.Offset + want
	latest.timerStart = h.clock.Delivered
	latest.sentAtOnce = true
}

// beforeMessage is called before the replica, which is in the state s, receives m. If m is a response on which a leader must
// act, it returns that leader's view of the sender, for checkResponse. Otherwise it returns a view whose ID is zero.
func (cc *chunkCheck) beforeMessage(m *core.Message, s *core.SoftState) (sender core.Progress) {
	h := cc.host
	if s.Role != core.RoleLeader || m.Term != s.Term {
		return sender
	}

	// During a transfer, the only appends that the leader sends to the peer are heartbeats.
	answersHeartbeat := m.Kind == core.KindAppendEntriesResponse && !m.AppendEntriesResponse.Reject &&
		cc.transfers.wasInProgress(s.Term, m.From)
	if answersHeartbeat && h.w.hosts[m.From-1].hasDamagedDisk() {
		h.w.excuse(exempt.ResponseFromDamagedDisk) // the leader may ignore it, as one from before the damage
		return sender
	}
	if !answersHeartbeat && m.Kind != core.KindInstallSnapshotResponse {
		return sender
	}

	cc.latestChunkTo(s.Term, m.From).sentAtOnce = false
	return h.peer(m.From)
}

// checkResponse is called when the leader has handled the response m. before is the result of beforeMessage. It selects the
// row of the table that applies.
func (cc *chunkCheck) checkResponse(m *core.Message, before *core.Progress) {
	h := cc.host
	after := h.peer(m.From)
	if after.ID == 0 {
		return // the leader has stepped down, or the sender is no longer its peer
	}

	// The leader ignores a peer whose disk it knows to be wiped or rolled back (Lost). It also ignores a response from before a
	// corruption. Boot numbers a replica's processes, and MissingBoot is the process that has reported corrupt entries.
	predatesCorruption := m.Boot < after.MissingBoot
	if after.Lost || predatesCorruption {
		h.w.excuse(exempt.ResponseFromDamagedDisk)
		return
	}
	if m.Kind == core.KindInstallSnapshotResponse {
		cc.checkCounted(m, &after) // even if the peer has restarted since it sent the response
	}

	if before.State != core.ProgressSnapshot || after.Boot != before.Boot {
		return // there was no transfer, or m shows that the peer has restarted, which ends it
	}
	stream, latest := &before.Stream, cc.latestChunkTo(m.Term, m.From)
	if cc.endsNeedForSnapshot(m, stream, &after) {
		cc.checkEntriesResume(m, stream, &after)
		return
	}
	if !isSending(&after, stream) {
		return // snapshotTransferCheck judges whether the transfer has ended for a cause
	}
	if latest.snapshot != stream.ID {
		return // no chunk has left yet; a marker, which is a snapshot without data, never has one
	}
	if cc.transfers.mayBeUnreadable(stream.ID.Index) {
		h.w.excuse(exempt.SnapshotUnreadable) // the leader may be unable to read the next chunk
		return
	}

	// The response to a heartbeat, or to a chunk of another snapshot, says nothing about the bytes of this one.
	a := &m.InstallSnapshotResponse
	reportsBytes := m.Kind == core.KindInstallSnapshotResponse && a.Snapshot == stream.ID && a.Checksum == stream.Checksum
	switch {
	case reportsBytes && a.Received > stream.Offset:
		cc.checkAdvances(m, stream, latest)
	case reportsBytes && showsDiscardedBytes(a, stream):
		cc.checkDiscardHonored(m, stream, latest)
	default:
		cc.checkRetransmits(m, stream, latest)
	}
}

// isSending reports whether the leader, whose view of a peer is p, is sending it the snapshot of stream.
func isSending(p *core.Progress, stream *core.SnapshotStream) bool {
	return p.State == core.ProgressSnapshot && p.Stream.ID == stream.ID
}

// checkCounted checks that the leader has taken from the response to a chunk all that it takes from that to an append: the
// contact (QuietTicks), the match index, the heartbeat round that confirms reads (Round), and the send time from which a lease
// runs (LeaseFrom).
func (cc *chunkCheck) checkCounted(m *core.Message, after *core.Progress) {
	a := &m.InstallSnapshotResponse
	if after.QuietTicks != 0 || after.Match < a.Match || after.Round < a.Round || after.LeaseFrom < a.Sent {
		cc.host.fail(propertySnapshotProgress, "it has got %v from replica %d, and does not count it as a response", m, m.From)
	}
}

// endsNeedForSnapshot reports whether the response m shows that the peer can do without the rest of the transfer.
func (cc *chunkCheck) endsNeedForSnapshot(m *core.Message, stream *core.SnapshotStream, after *core.Progress) bool {
	if m.Kind == core.KindInstallSnapshotResponse {
		return after.Match >= stream.ID.Index // it has all that the snapshot covers
	}
	return after.Match+1 >= cc.host.replica.Core().FirstStored() // the leader can send the next entry that it lacks
}

// checkEntriesResume checks that the leader has ended a transfer that is no longer needed, and does not leave the peer waiting
// for a probe, which is the first append after a transfer.
func (cc *chunkCheck) checkEntriesResume(m *core.Message, stream *core.SnapshotStream, after *core.Progress) {
	h := cc.host
	probeUnsent := after.State == core.ProgressProbe && !after.ProbeSent
	// Entries before Status.First are not in memory, so the probe must wait until they have been read from the disk.
	awaitsRead := h.replica.Fetches() && after.Next < h.replica.Core().Status().First

	if isSending(after, stream) || (probeUnsent && !awaitsRead) {
		h.fail(propertySnapshotProgress,
			"after %v it knows that replica %d no longer needs the snapshot up to %v, but sends no entries", m, m.From, stream.ID)
	}
}

// checkAdvances checks that the link does not fall idle after the peer has acknowledged more bytes.
func (cc *chunkCheck) checkAdvances(m *core.Message, stream *core.SnapshotStream, latest *sentChunk) {
	received := m.InstallSnapshotResponse.Received
	if received == stream.Size {
		return // nothing is left to send, and the peer is installing the snapshot
	}

	// The leader may use a window if the limits allow two chunks in flight, or if it opened one before they were lowered.
	limits := cc.host.replica.Core().Settings().Limits
	mayHaveWindow := limits.SnapshotWindowBytes >= 2*uint64(limits.ChunkBytes) || stream.Window > 0
	if mayHaveWindow && latest.end > received {
		// Later bytes are in flight, sent now or earlier. Progress restarts the timeout and its backoff.
		latest.timerStart = cc.host.clock.Delivered
		latest.resends = 0
		return
	}
	cc.checkNextChunkSent(m, stream, latest)
}

// checkNextChunkSent checks that the leader has reacted to m with the chunk that begins where the peer's bytes end. It is enough
// to test the latest chunk, because the leader sends exactly one if it has no window or has rewound. With a window, checkAdvances
// calls this only if no byte is in flight, which is a violation.
func (cc *chunkCheck) checkNextChunkSent(m *core.Message, stream *core.SnapshotStream, latest *sentChunk) {
	received := m.InstallSnapshotResponse.Received
	if !latest.sentAtOnce || latest.offset != received {
		cc.host.fail(propertySnapshotProgress,
			"it was at byte %d of the snapshot up to %v; replica %d says that it holds %d bytes, and is not sent the next",
			stream.Offset, stream.ID, m.From, received)
	}
}
