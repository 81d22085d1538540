package core

import "github.com/seaworthy-raft/seaworthy/core/internal/progress"

// Which responses make the leader rewind a snapshot transfer.
//
// The leader believes that the follower has Offset bytes, and has sent those up to Next. To rewind is to give up the chunks in
// flight, and send the one at Offset again (sendOnlyChunk). A response carries Received, the bytes that the follower has, and
// Sent, the leader's tick when it sent the chunk that is answered.
//
// One fault can cause many responses. If the chunks at 300, 400 and 500 leave in tick 20 and the first is dropped, the other two
// both report Received 300. The aim is to rewind once for them. So the leader records the tick of a rewind, say 24, in RewoundAt,
// and a response with Sent 20 is then known to be old news.
//
//	the response reports            it causes a rewind only if
//	a failed installation           RewoundAt is not the current tick
//	fewer bytes than Offset         it reports zero; or an overdue chunk was sent again, and Sent >= RewoundAt
//	a gap: exactly Offset bytes     several chunks are in flight, and Sent > RewoundAt
//
// A wrong decision costs only time or bandwidth: a chunk that stays unacknowledged is sent again when it is overdue (repeatChunk).

// rewindStream rewinds and, if the limits allow several chunks in flight (pipelining), records the tick in RewoundAt. That is zero
// at first, and its only other writer is retryFailedInstall.
func (r *Raft) rewindStream(p *progress.Progress, out *Ready) {
	// Without pipelining, no later chunks can report the same loss.
	if r.pipelinesChunks() {
		p.Stream.RewoundAt = r.lead.ticks
	}
	r.sendOnlyChunk(p, out)
}

// reportsFailedInstall reports whether a says that the follower has failed to store the snapshot, of which it had acknowledged
// bytes. Such a response answers no chunk, so its Sent is zero; the leader's ticks start at 1.
func reportsFailedInstall(s *progress.Stream, a *InstallSnapshotResponse) bool {
	return a.Received == 0 && a.Sent == 0 && s.Offset > 0
}

// reportsLostBytes reports whether the leader should believe that the follower has fewer than Offset bytes. A response that is
// merely late says so too, and believing each of those would resend bytes whenever responses are reordered.
func reportsLostBytes(s *progress.Stream, a *InstallSnapshotResponse) bool {
	if a.Received >= s.Offset {
		return false
	}
	if a.Received == 0 {
		// This is the usual sign of a lost partial snapshot. If the response is only late, the mistake costs one chunk, whose
		// response raises Offset again.
		return true
	}

	// The follower may have lost 500 bytes, and then have begun again with a late copy of the first chunk, so that it reports 100.
	// The leader believes that only once the chunk at Offset was overdue and has been sent again, which Repeats counts. That copy
	// was sent in tick RewoundAt itself, and its response must count, or the transfer would stall.
	//
	// Without pipelining, RewoundAt is older than that copy, so a late response may count too. That mistake also costs one chunk,
	// and the rewind resets Repeats, so it cannot recur until another chunk is overdue.
	repeated := s.Repeats > 0
	return repeated && a.Sent >= s.RewoundAt
}

// reportsGap reports whether a shows that the follower has discarded a chunk because the one at Offset has not arrived.
func (r *Raft) reportsGap(s *progress.Stream, a *InstallSnapshotResponse) bool {
	// With only one chunk in flight, no later chunk can have caused the response. Window is the number of bytes that may be in
	// flight, and zero allows only one chunk.
	severalInFlight := s.Window > 0 && s.Next-s.Offset > uint64(r.cfg.Limits.ChunkBytes)

	// All the chunks after a dropped one report the same gap, and the leader must rewind only once for them.
	return a.Received == s.Offset && severalInFlight && sentAfterRewind(s, a.Sent)
}

// sentAfterRewind reports whether a chunk that was sent in the given tick is certain to have followed the rewind that RewoundAt
// records. One from the same tick may have preceded it. Overlooking a gap costs only the wait until the chunk is overdue.
func sentAfterRewind(s *progress.Stream, sent uint64) bool { return sent > s.RewoundAt }

// retryFailedInstall sends a snapshot that the follower could not store again from its first byte, at most once in a tick.
//
// The limit matters for a snapshot of a single chunk. Each copy of that chunk can be a whole attempt to install it, with two
// responses: Received = Size, which raises Offset above zero again, and then the failure. If every failure caused a retry, a
// network that duplicates messages would turn one copy into two, and those into four, for as long as the follower's disk is full.
func (r *Raft) retryFailedInstall(p *progress.Progress, out *Ready) {
	s := &p.Stream
	if s.RewoundAt == r.lead.ticks {
		// This tick has had a retry or, with pipelining, some other rewind. If the follower still needs the first chunk, it
		// answers the next one that it gets with Received 0, which is case 3.
		return
	}

	s.Offset = 0
	s.RewoundAt = r.lead.ticks
	r.sendOnlyChunk(p, out)
}
