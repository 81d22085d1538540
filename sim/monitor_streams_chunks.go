package sim

import (
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/progress"
	"github.com/seaworthy-raft/seaworthy/internal/exempt"
)

// This file checks that a leader keeps a snapshot transfer moving (PropertySnapshotProgress), in a Strict scenario.
// monitor_streams.go checks when a transfer begins and ends.
//
// The leader sends a snapshot in chunks, either one at a time or a window of several. The peer accepts them only in order. Its
// response to each says how many bytes it holds (Received), and echoes the tick at which that chunk was sent (Sent). Once it has
// them all, it installs the snapshot, and reports the outcome in one more response, which echoes no tick.
//
// To rewind is to go back and send only the chunk at the first byte that the peer lacks. The leader does so after a timeout, and
// when the peer has discarded bytes. If the peer lacks no byte, that chunk is empty, and only asks for the outcome.
//
// After the first chunk, the leader sends others only when the peer responds, to a chunk or to a heartbeat. Even an expired
// timeout takes effect only at the next response. So the leader must act at once, while it handles that:
//
//	the response shows that          the leader must                               checked by
//	the peer is alive                count it, as it would that to a heartbeat     checkCounted
//	no snapshot is needed any more   end the transfer, and send entries            checkEntriesResume
//	the peer holds more bytes        have the next bytes in flight                 checkAdvances
//	the peer has discarded bytes     rewind                                        checkDiscardHonored
//	nothing new                      rewind, if its timeout has expired            checkRetransmits
//
// checkChunkSent adds that every chunk is as large as allowed. Together these bound the time of a transfer: one round trip for
// each chunk, plus one timeout for each dropped message. Package check has the opposite bound, on needless retransmissions.
//
// For example, a snapshot of 250 bytes is sent in single chunks of 100, with a heartbeat every 2 ticks. Without a window the
// leader measures no round trip, so its timeout is just two heartbeat intervals, or 4 ticks.
//
//	tick 10   The leader sends bytes 0 to 99.
//	tick 11   The peer reports 100 bytes. The leader must send bytes 100 to 199 at once. The network drops that chunk.
//	tick 13   The peer answers a heartbeat. The timeout has not expired, so nothing is required yet.
//	tick 15   The peer answers another. The leader must send the chunk again, and its next timeout may be 8 ticks.
//
// The rules judge single responses, because a bound on a whole transfer holds only without faults, and the last two rules are
// reactions to faults. They read these fields of progress.Stream, the leader's record of the transfer:
//
//	Offset      the number of bytes that the peer has acknowledged
//	Window      how many bytes may be in flight; zero allows a single chunk, as at the start and after a rewind
//	TripTicks   the round trip as the leader has measured it, or zero
//	Repeats     how many timeouts in a row have expired
//	RewoundAt   the tick of the latest recorded rewind, or zero. The leader records every rewind if its limits allow a window,
//	            and otherwise only one after a failed installation. Like Sent, it counts from the leader's election.

// chunkCheck checks those rules for one process. All times are ticks of its host's clock.
type chunkCheck struct {
	host      *host
	transfers *snapshotTransferCheck // of the same process; only read

	term      core.Term   // the leadership that lastChunk describes
	lastChunk []sentChunk // by replica ID - 1
}

// sentChunk is the chunk that a leader has sent most recently to one peer. This file calls that the last chunk.
type sentChunk struct {
	snapshot    core.EntryID
	offset, end uint64 // it has the bytes from offset up to, but excluding, end

	// timerStart is when the chunk was sent, or when the peer has last made progress within a window, whichever is later.
	timerStart uint64
	// resends counts how often in a row the chunk was sent again since the peer's last progress. timeoutMax uses it instead of
	// Stream.Repeats, so that a leader which counts too many timeouts is caught.
	resends uint32
	// offsetFell is set if the chunk lies before the different one that was sent before it.
	offsetFell bool
	// sentAtOnce is set if the chunk was sent in reaction to the response that is being checked.
	sentAtOnce bool
}

// lastChunkTo returns the record of the chunk that the leader of term has sent last to a peer. It is zero if there is none.
func (cc *chunkCheck) lastChunkTo(term core.Term, peer core.ReplicaID) *sentChunk {
	if cc.term != term {
		cc.term = term
		cc.lastChunk = make([]sentChunk, len(cc.host.w.hosts))
	}
	return &cc.lastChunk[peer-1]
}

// checkChunkSent checks that the chunk m has Limits.ChunkBytes, or else all that is left of its snapshot, and records it.
func (cc *chunkCheck) checkChunkSent(m *core.Message) {
	h, chunk := cc.host, m.InstallSnapshot
	limit := uint64(h.replica.Core().Settings().Limits.ChunkBytes)
	size, want := uint64(len(chunk.Data)), min(limit, chunk.Snapshot.Size-chunk.Offset)
	if size > limit {
		h.fail(PropertyBounds, "it sends %v with %d bytes; the limit is %d", m, size, limit)
	} else if size != want {
		h.fail(PropertySnapshotProgress, "it sends %v with %d bytes, want %d", m, size, want)
	}

	// The empty chunk is sent only after a timeout, so it counts as a resend.
	last := cc.lastChunkTo(m.Term, m.To)
	sameSnapshot := last.snapshot == chunk.Snapshot.EntryID
	if sameSnapshot && (chunk.Offset == last.offset || want == 0) {
		last.resends++
	} else {
		last.resends = 0
		last.offsetFell = sameSnapshot && chunk.Offset < last.offset
	}

	last.snapshot = chunk.Snapshot.EntryID
	last.offset = chunk.Offset
	last.end = chunk.Offset + want
	last.timerStart = h.clock.Delivered
	last.sentAtOnce = true
}

// beforeMessage is called before the replica, which is in the state s, receives m. If m is a response on which a leader must
// act, it returns that leader's view of the sender, for checkResponse. Otherwise it returns a view whose ID is zero.
func (cc *chunkCheck) beforeMessage(m *core.Message, s *core.SoftState) (sender progress.Progress) {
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

	cc.lastChunkTo(s.Term, m.From).sentAtOnce = false
	return h.peer(m.From)
}

// checkResponse is called when the leader has handled the response m. before is the result of beforeMessage. It selects the
// row of the table that applies.
func (cc *chunkCheck) checkResponse(m *core.Message, before *progress.Progress) {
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
		cc.checkCounted(m, &after) // even if the peer has restarted, because all that it acknowledges is durable
	}

	if before.State != progress.Snapshot || after.Boot != before.Boot {
		return // there was no transfer, or m shows that the peer has restarted, which ends it
	}
	stream, last := &before.Stream, cc.lastChunkTo(m.Term, m.From)
	if cc.endsNeedForSnapshot(m, stream, &after) {
		cc.checkEntriesResume(m, stream, &after)
		return
	}
	if !isSending(&after, stream) {
		return // snapshotTransferCheck judges whether the transfer has ended for a cause
	}
	if last.snapshot != stream.ID {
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
		cc.checkAdvances(m, stream, last)
	case reportsBytes && showsDiscardedBytes(a, stream):
		cc.checkDiscardHonored(m, stream, last)
	default:
		cc.checkRetransmits(m, stream, last)
	}
}

// isSending reports whether the leader, whose view of a peer is p, is sending it the snapshot of stream.
func isSending(p *progress.Progress, stream *progress.Stream) bool {
	return p.State == progress.Snapshot && p.Stream.ID == stream.ID
}

// checkCounted checks that the leader has taken from the response to a chunk all that it takes from that to an append: the
// contact (QuietTicks), the match index, the heartbeat round that confirms reads (Round), and the send time from which a lease
// runs (LeaseFrom).
func (cc *chunkCheck) checkCounted(m *core.Message, after *progress.Progress) {
	a := &m.InstallSnapshotResponse
	if after.QuietTicks != 0 || after.Match < a.Match || after.Round < a.Round || after.LeaseFrom < a.Sent {
		cc.host.fail(PropertySnapshotProgress, "it has got %v from replica %d, and does not count it as a response", m, m.From)
	}
}

// endsNeedForSnapshot reports whether the response m shows that the peer can do without the rest of the transfer.
func (cc *chunkCheck) endsNeedForSnapshot(m *core.Message, stream *progress.Stream, after *progress.Progress) bool {
	if m.Kind == core.KindInstallSnapshotResponse {
		return after.Match >= stream.ID.Index // it has all that the snapshot covers
	}
	return after.Match+1 >= cc.host.replica.Core().FirstStored() // the leader can send the next entry that it lacks
}

// checkEntriesResume checks that the leader has ended a transfer that is no longer needed, and does not leave the peer waiting
// for a probe, which is the first append after a transfer.
func (cc *chunkCheck) checkEntriesResume(m *core.Message, stream *progress.Stream, after *progress.Progress) {
	h := cc.host
	probeUnsent := after.State == progress.Probe && !after.ProbeSent
	// Entries before Status.First are not in memory, so the probe must wait until they have been read from the disk.
	awaitsRead := h.replica.Fetches() && after.Next < h.replica.Core().Status().First

	if isSending(after, stream) || (probeUnsent && !awaitsRead) {
		h.fail(PropertySnapshotProgress,
			"after %v it knows that replica %d no longer needs the snapshot up to %v, but sends no entries", m, m.From, stream.ID)
	}
}

// checkAdvances checks that the link does not fall idle after the peer has acknowledged more bytes.
func (cc *chunkCheck) checkAdvances(m *core.Message, stream *progress.Stream, last *sentChunk) {
	received := m.InstallSnapshotResponse.Received
	if received == stream.Size {
		return // nothing is left to send, and the peer is installing the snapshot
	}

	// The leader may use a window if the limits allow two chunks in flight, or if it opened one before they were lowered.
	limits := cc.host.replica.Core().Settings().Limits
	mayHaveWindow := limits.SnapshotWindowBytes >= 2*uint64(limits.ChunkBytes) || stream.Window > 0
	if mayHaveWindow && last.end > received {
		// Later bytes are in flight, sent now or earlier. Progress restarts the timeout and its backoff.
		last.timerStart = cc.host.clock.Delivered
		last.resends = 0
		return
	}
	cc.checkNextChunkSent(m, stream, last)
}

// showsDiscardedBytes reports whether the response a requires the leader to believe that the peer has discarded bytes that
// it had acknowledged, as it does when it fails to store the snapshot.
func showsDiscardedBytes(a *core.InstallSnapshotResponse, stream *progress.Stream) bool {
	if a.Received >= stream.Offset {
		return false
	}
	if a.Received == 0 {
		return true // a peer that holds nothing accepts only the first chunk
	}

	// Any other low count may be a late response that newer ones have overtaken. But once a timeout has expired, the leader has
	// rewound, when it knew of no more bytes than Offset. A response to that chunk, or a later one, is newer than that knowledge.
	return stream.Repeats > 0 && a.Sent >= stream.RewoundAt
}

// checkDiscardHonored checks that the leader continues from what the peer still holds, because that discards every later chunk.
func (cc *chunkCheck) checkDiscardHonored(m *core.Message, stream *progress.Stream, last *sentChunk) {
	// The leader rewinds for failed installations at most once in a tick. Otherwise a duplicated chunk would multiply for as long
	// as the peer's disk is full. So it may ignore such a report if it has rewound in this tick already.
	ignoresFailure := mayReportFailedInstall(&m.InstallSnapshotResponse) && !last.sentAtOnce
	if ignoresFailure && cc.mayHaveRewoundInThisTick(stream, last) {
		return
	}
	cc.checkNextChunkSent(m, stream, last)
}

// mayHaveRewoundInThisTick is true if the leader has recorded a rewind in this tick, and sometimes if it has not. RewoundAt is
// not on the host's clock, so it shows only that there was a rewind. One in this tick has also restarted the timer.
func (cc *chunkCheck) mayHaveRewoundInThisTick(stream *progress.Stream, last *sentChunk) bool {
	return stream.RewoundAt != 0 && last.timerStart == cc.host.clock.Delivered
}

// checkNextChunkSent checks that the leader has reacted to m with the chunk that begins where the peer's bytes end. It
// is enough to test the last chunk, because the leader sends exactly one if it has no window or has rewound. With a window,
// checkAdvances calls this only if no byte is in flight, which is a violation.
func (cc *chunkCheck) checkNextChunkSent(m *core.Message, stream *progress.Stream, last *sentChunk) {
	received := m.InstallSnapshotResponse.Received
	if !last.sentAtOnce || last.offset != received {
		cc.host.fail(PropertySnapshotProgress,
			"it was at byte %d of the snapshot up to %v; replica %d says that it holds %d bytes, and is not sent the next",
			stream.Offset, stream.ID, m.From, received)
	}
}

// checkRetransmits checks that the leader has reacted to m with a chunk, if the last one has timed out.
func (cc *chunkCheck) checkRetransmits(m *core.Message, stream *progress.Stream, last *sentChunk) {
	waited, timeout := cc.host.clock.Delivered-last.timerStart, cc.timeoutMax(stream, last)
	if waited >= timeout && !last.sentAtOnce {
		cc.host.fail(PropertySnapshotProgress,
			"replica %d responds, but has not acknowledged the chunk at %d of the snapshot up to %v for %d ticks; "+
				"it was to be sent again after %d", m.From, last.offset, stream.ID, waited, timeout)
	}
}

// chunkDoublings is how many times the timeout for a chunk may double.
const chunkDoublings = 5

// timeoutMax returns the longest time, in ticks, for which the leader may wait for the response to its last chunk. That is the
// promise in docs/reference/promises.md: two round trips, plus a backoff. The backoff begins at 2 heartbeat intervals, and
// doubles with each timeout up to 64 intervals, so that a peer with a slow disk does not get the same bytes again and again.
func (cc *chunkCheck) timeoutMax(stream *progress.Stream, last *sentChunk) uint64 {
	// Each timeout doubles the backoff, and sends the chunk at the first byte that the peer lacks. resends counts it if that chunk
	// begins where the one before it did. So it can miss the first timeout, if that moves the offset. In the first example, the
	// chunks at 300, 400 and 500 are in flight. In the second, the chunk size has changed, and the last one is from 300 to 599.
	//
	//	the peer holds   the offset goes    the sign of that timeout
	//	300 bytes        from 500 to 300    offsetFell; RewoundAt too, unless the limits no longer allow a window
	//	400 bytes        from 300 to 400    RewoundAt
	//
	// Either sign adds one doubling. It may also stem from an earlier rewind, which only makes the bound more lenient.
	doublings := last.resends
	if last.offsetFell || stream.RewoundAt != 0 {
		doublings++
	}

	heartbeatTicks := uint64(cc.host.w.scenario.HeartbeatTicks) // the longest interval of the run
	backoff := (2 * heartbeatTicks) << min(doublings, chunkDoublings)
	return backoff + 2*uint64(stream.TripTicks)
}
