package core

import "github.com/seaworthy-raft/seaworthy/core/progress"

// Flow control for the chunks of a snapshot.
//
//	0           Offset          Next      Offset+Window          Size
//	├ received ─┼─── in flight ──┼─ may be sent ─┼───── waiting ────┤
//
// A follower accepts only the next chunk, so after a loss the leader goes back to Offset (go-back-N). The window starts
// at one chunk. Once in each round trip it is set to what the follower receives in two round trips and a heartbeat
// interval, at the rate just measured. On a fast link it therefore more than doubles each time, up to
// Limits.SnapshotWindowBytes. On a slow link or disk it stays small, and other messages wait behind little of it.

// pipelinesChunks reports whether more than one chunk may be in flight to a peer.
func (r *Raft) pipelinesChunks() bool {
	return r.cfg.Limits.SnapshotWindowBytes >= 2*uint64(r.cfg.Limits.ChunkBytes)
}

// sendChunk sends the stream's next chunk. After the last byte the chunk is empty, and only asks how far the follower
// is.
func (r *Raft) sendChunk(p *progress.Progress, out *Ready) {
	s, c := &p.Stream, new(InstallSnapshot)
	r.message(out, KindInstallSnapshot, p.ID, false).InstallSnapshot = c
	c.Snapshot = r.snapshot
	if s.ID != r.snapshot.EntryID {
		c.Snapshot = r.lead.sending
	}
	c.Offset = s.Next
	c.Length = uint32(min(uint64(r.cfg.Limits.ChunkBytes), s.Size-s.Next))
	c.Round, c.Sent = r.lead.reads.round, r.lead.ticks
	s.Next += uint64(c.Length)
}

// sendFirstChunk forgets what is in flight, and sends only the chunk at the stream's offset.
func (r *Raft) sendFirstChunk(p *progress.Progress, out *Ready) {
	s := &p.Stream
	s.AgeTicks, s.Repeats, s.Next, s.Window = 0, 0, s.Offset, 0
	r.sendChunk(p, out)
	s.SampleEnd, s.SampleBytes = s.Next, s.Next-s.Offset
}

// rewindStream sends the chunk at the stream's offset again, because it seems to be lost.
func (r *Raft) rewindStream(p *progress.Progress, out *Ready) {
	if r.pipelinesChunks() {
		p.Stream.RewoundAt = r.lead.ticks
	}
	r.sendFirstChunk(p, out)
}

// chunkDoublings is how many times the wait for the answer to a chunk may double.
const chunkDoublings = 5

// chunkTicks returns how long the leader waits for a follower to acknowledge more of a stream.
func (r *Raft) chunkTicks(s *progress.Stream) uint32 {
	return 2*r.cfg.HeartbeatTicks<<min(s.Repeats, chunkDoublings) + 2*s.TripTicks
}

// repeatChunk goes back to the first unacknowledged chunk when its answer is overdue, and doubles the wait for the next.
// The follower answers only when its disk has the chunk, and a slow disk is no reason to send the same bytes again and
// again.
func (r *Raft) repeatChunk(p *progress.Progress, out *Ready) {
	if n := p.Stream.Repeats; p.Stream.AgeTicks >= r.chunkTicks(&p.Stream) {
		r.rewindStream(p, out)
		p.Stream.Repeats = n + 1
	}
}

// noteReceived acts on how much of its stream a follower holds.
func (r *Raft) noteReceived(p *progress.Progress, a *InstallSnapshotResponse, out *Ready) {
	s := &p.Stream
	switch {
	case a.Received > s.Offset:
		r.noteCatchUp(p.ID)
		r.advanceStream(p, a, out)
	case a.Received == 0 && a.Sent == 0 && s.Offset > 0 && r.cfg.pacesSnapshotRestarts():
		r.restartFailedStream(p, out)
	case a.Received < s.Offset && (a.Received == 0 || (s.Repeats > 0 && a.Sent >= s.RewoundAt)):
		// The follower has lost its partial snapshot, and a late first chunk may have restarted the transfer since. A
		// response that is merely late must not move the offset back, so that happens only if the follower has nothing
		// or the chunk was overdue.
		s.Offset = a.Received
		r.rewindStream(p, out)
	case a.Received == s.Offset && s.Window > 0 && s.Next-s.Offset > uint64(r.cfg.Limits.ChunkBytes) && a.Sent > s.RewoundAt:
		// A chunk has arrived out of order, and the follower has discarded it.
		r.rewindStream(p, out)
	default:
		r.repeatChunk(p, out)
	}
}

// restartFailedStream begins a snapshot again that the follower could not store, at most once in a tick. Each copy of a
// single chunk fails by itself, so duplicates would otherwise multiply for as long as the follower's disk is full.
func (r *Raft) restartFailedStream(p *progress.Progress, out *Ready) {
	s := &p.Stream
	if s.RewoundAt == r.lead.ticks {
		return // repeatChunk resumes the stream if no other copy is in flight
	}
	s.Offset = 0
	s.RewoundAt = r.lead.ticks
	r.sendFirstChunk(p, out)
}

// advanceStream moves the window forward, and fills it.
func (r *Raft) advanceStream(p *progress.Progress, a *InstallSnapshotResponse, out *Ready) {
	s, limits := &p.Stream, &r.cfg.Limits
	s.Offset = min(a.Received, s.Size)
	s.Next = max(s.Next, s.Offset)
	if s.Offset == s.Size {
		return // the follower is installing the snapshot
	}
	if !r.pipelinesChunks() && (s.Window == 0 || s.Next == s.Offset) { // a window from earlier limits drains first
		r.sendFirstChunk(p, out)
		return
	}
	s.AgeTicks, s.Repeats = 0, 0
	sampled := s.Offset >= s.SampleEnd
	if sampled {
		r.resizeWindow(s, a.Sent)
	}
	window := max(min(s.Window, limits.SnapshotWindowBytes), uint64(limits.ChunkBytes))
	for s.Next < s.Size && s.Next-s.Offset+uint64(limits.ChunkBytes) <= window {
		r.sendChunk(p, out)
	}
	if sampled {
		s.SampleEnd, s.SampleBytes = s.Next, s.Next-s.Offset
	}
}

// resizeWindow ends a sample, whose last chunk was sent at the given tick.
func (r *Raft) resizeWindow(s *progress.Stream, sent uint64) {
	took, alone := r.lead.ticks-sent+1, s.SampleBytes <= uint64(r.cfg.Limits.ChunkBytes)
	// A chunk that was alone in flight has waited behind no other, so it also shows a round trip that has grown.
	if alone || took < uint64(s.TripTicks) {
		s.TripTicks = uint32(min(took, uint64(r.cfg.ElectionTicks)))
	}
	if sent <= s.RewoundAt { // the chunks from before the rewind may still be in flight
		return
	}
	s.Window = s.SampleBytes * uint64(2*s.TripTicks+r.cfg.HeartbeatTicks) / took
	if !alone && took <= uint64(s.TripTicks) { // a burst of chunks has not waited even for a tick
		s.Window *= 2
	}
}
