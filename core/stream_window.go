package core

import "github.com/seaworthy-raft/seaworthy/core/internal/progress"

// Flow control for the chunks of a snapshot. stream.go handles their loss.
//
// With one chunk of 256 KiB in flight, a round trip of 50 ms limits a transfer to 5 MiB/s on any link. With many in flight on a
// slow link, heartbeats wait behind them. So the leader fits a window to each follower:
//
//	0              Offset            Next       Offset+Window          Size
//	├─ acknowledged ─┼─── in flight ───┼─ may be sent ─┼───── waiting ────┤
//
// Window is Stream.Window, a number of bytes. The invariant is that the leader sends a chunk only if that is the only one in
// flight, or if the bytes in flight then stay within both Window and Limits.SnapshotWindowBytes.
//
// Window is zero at first and after a rewind, which thus allows one chunk. It is resized from samples. A sample is the bytes
// that are in flight when it begins, and ends when they are all acknowledged, about one round trip later. The new window is what
// the follower receives in two round trips and a heartbeat interval, at the sample's rate. If a sample of several chunks took no
// longer than one chunk does, the link is far from full, and that size is doubled.
//
// # Example
//
// The heartbeat interval is 5 ticks, and so is the round trip. The window thus holds what arrives in 2*5 + 5 = 15 ticks.
//
//	               sample     took       new window
//	either link    1 chunk    5 ticks    1 * 15/5     =  3 chunks
//	a fast link    3 chunks   5 ticks    3 * 15/5 * 2 = 18 chunks
//	a slow link    3 chunks   15 ticks   3 * 15/15    =  3 chunks

// pipelinesChunks reports whether the limits allow more than one chunk in flight to a peer.
func (r *Raft) pipelinesChunks() bool {
	return r.cfg.Limits.SnapshotWindowBytes >= 2*uint64(r.cfg.Limits.ChunkBytes)
}

// advanceStream handles a response that acknowledges bytes after Offset. It moves the window forward, and fills it.
func (r *Raft) advanceStream(p *progress.Progress, a *InstallSnapshotResponse, out *Ready) {
	s := &p.Stream
	s.Offset = min(a.Received, s.Size)
	s.Next = max(s.Next, s.Offset) // after a rewind, the follower may have more than the leader has sent again
	if s.Offset == s.Size {
		return // the follower is installing the snapshot, and will report the outcome
	}

	// Without pipelining, each acknowledgement sends one chunk. But the limits may have changed during the transfer. A window
	// from the earlier limits must drain first, or the leader would resend bytes that are still in flight.
	draining := s.Window > 0 && s.Next > s.Offset
	if !r.pipelinesChunks() && !draining {
		r.sendOnlyChunk(p, out)
		return
	}

	// Another chunk is now the first in flight, and the wait for its response begins.
	s.AgeTicks = 0
	s.Repeats = 0

	sampleEnded := s.Offset >= s.SampleEnd
	if sampleEnded {
		r.resizeWindow(s, a.Sent)
	}

	chunkBytes := uint64(r.cfg.Limits.ChunkBytes)
	window := max(min(s.Window, r.cfg.Limits.SnapshotWindowBytes), chunkBytes)
	for s.Next < s.Size && s.Next-s.Offset+chunkBytes <= window {
		r.sendChunk(p, out)
	}

	if sampleEnded {
		beginSample(s)
	}
}

// beginSample makes the bytes in flight the next sample.
func beginSample(s *progress.Stream) {
	s.SampleEnd = s.Next
	s.SampleBytes = s.Next - s.Offset
}

// resizeWindow ends a sample, and updates the round trip, TripTicks, and the window. sent is the tick of the chunk whose response
// has ended the sample. That is usually the sample's last chunk, but after a rewind it may be one from before the rewind. Step
// has refused any response whose tick is in the future (checkClaims).
func (r *Raft) resizeWindow(s *progress.Stream, sent uint64) {
	took := r.lead.ticks - sent + 1 // rounded up, and so never zero
	singleChunk := s.SampleBytes <= uint64(r.cfg.Limits.ChunkBytes)

	// The last of several chunks has waited behind the others. If that wait counted as round trip, a larger window would justify a
	// still larger one. So such a sample can only shorten the round trip, while a single chunk also shows one that has grown.
	if singleChunk || took < uint64(s.TripTicks) {
		s.TripTicks = uint32(min(took, uint64(r.cfg.ElectionTicks)))
	}

	if !sentAfterRewind(s, sent) {
		// The chunks from before the rewind may still occupy the link, so Window stays as it is for another round trip.
		return
	}

	windowTicks := uint64(2*s.TripTicks + r.cfg.HeartbeatTicks)
	s.Window = s.SampleBytes * windowTicks / took
	if !singleChunk && took <= uint64(s.TripTicks) {
		s.Window *= 2 // the chunks have not waited even for a tick
	}
}
