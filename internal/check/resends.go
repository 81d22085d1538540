package check

import (
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/check/exempt"
)

// This file records what a leader learns from the responses of its peers, for the two checks of PropertySentOnce. They judge
// what the leader sends next: resends_entries.go its entries, and resends_chunks.go the chunks of its snapshots. Two records are
// kept here, and a stream is the sending of one snapshot to one peer:
//
//	record     says                                             is set by             is cleared
//	response   how much of the log or of a snapshot a peer has  noteReceivedByLeader  when the event ends
//	streaming  to which peers a stream is in progress           each chunk            when the stream ends, or the peer restarts
//
// A peer that restarts drops its partial snapshot, and all that was in flight to it, so the leader may send that again. Each
// response carries the peer's boot, a number that grows with each restart.
//
// For example, a peer with boot 4 responds that it holds 80 bytes of a snapshot. A chunk at offset 0 in that event is a
// violation. But if its next response has boot 5, the stream ends, and a chunk at offset 0 rightly begins another.

// resends is what the checker remembers of the messages between one process, as a leader, and its peers.
type resends struct {
	peers []peerResends // by position
	// streaming is the bit set, by position, of the peers to which a stream is in progress.
	streaming uint64
	// response is the last response of the current event that shows what its sender has. checkAfterEvent clears it.
	response peerResponse
}

// peerResends is the part of resends that concerns one peer.
type peerResends struct {
	entries         sentEntries
	stream          snapshotStream
	retransmissions retransmissions // for retransmission.go
}

// A peerResponse says how much of the log, or of a snapshot, a peer has. At most one of the two is set.
type peerResponse struct {
	from      int        // the peer's position, or noResponse
	confirmed core.Index // the peer has the leader's entries up to here
	snapshot  core.InstallSnapshotResponse
}

// noResponse is the value of peerResponse.from if the current event has brought no such response.
const noResponse = -1

func newResends(replicas int) resends {
	return resends{peers: make([]peerResends, replicas), response: peerResponse{from: noResponse}}
}

// streamsTo reports whether a snapshot stream to the replica at position k is in progress.
func (s *resends) streamsTo(k int) bool { return s.streaming>>k&1 != 0 }

// noteReceivedByLeader is called just before leader i receives m. If m is a response of its term, it records what the sender has.
func (c *Checker) noteReceivedByLeader(i int, m *core.Message) {
	s, k := &c.replicas[i].resends, c.position(m.From)
	if k < 0 || m.Term != c.replicas[i].st.Term {
		return
	}
	if s.streaming != 0 {
		c.forgetEndedStreams(i) // the ticks that precede m in this event may have ended a stream
	}

	// counts.boot is the highest boot in the peer's responses since this leader was elected, or zero before the first response.
	// counts.noteResponse raises it below, so it is compared first.
	counts := &s.peers[k].retransmissions
	restarted := counts.boot != 0 && m.Boot > counts.boot

	switch m.Kind {
	case core.KindAppendEntriesResponse:
		counts.noteResponse(m.Boot, m.AppendEntriesResponse.Match)
		s.noteAppendResponse(k, &m.AppendEntriesResponse)

	case core.KindInstallSnapshotResponse:
		counts.noteResponse(m.Boot, m.InstallSnapshotResponse.Match)
		if c.precedesCorruption(i, m) {
			// m is late, and the bytes that it claims may be gone, so it is not recorded. The leader already knows a later boot
			// than m's, so notePeerRestarted would do nothing either.
			c.excuse(exempt.ResponseFromDamagedDisk)
			return
		}
		s.noteChunkResponse(k, &m.InstallSnapshotResponse)

	default:
		return
	}

	if restarted {
		c.notePeerRestarted(i, k, m)
	}
}

// notePeerRestarted is called if m is the first response with a new boot that leader i receives from the peer at position k. It
// ends the stream to that peer if the leader does.
func (c *Checker) notePeerRestarted(i, k int, m *core.Message) {
	// The leader has already seen this boot in a message that is not a response, such as a ReadIndex request. It has ended the
	// old stream then, so any that is in progress now is to the new process, and continues.
	if c.knowsBoot(i, m) {
		return
	}

	// The leader learns of the restart from m, so its next chunk begins a new stream.
	c.replicas[i].resends.streaming &^= 1 << k
}

// forgetEndedStreams forgets the streams that replica i has finished or given up, for example because the peer was
// silent. The next chunk to such a peer begins a new stream, and is no resend. It is called at the end of each event,
// and within one before the leader handles a response or entries that it has read from its disk.
func (c *Checker) forgetEndedStreams(i int) {
	r := &c.replicas[i]
	inProgress := uint64(0)
	r.core.Peers(func(p *core.Progress) {
		if k := c.position(p.ID); k >= 0 && p.State == core.ProgressSnapshot {
			inProgress |= 1 << k
		}
	})
	r.resends.streaming &= inProgress
}

// The following functions read the leader's own record of a peer (core.Progress), and trust it.

// learnedRestartSince reports whether leader i has learned the peer's current boot at the given tick or later. If so, what it
// has sent at that tick may have gone to an earlier process. Ticks count from the leader's election here, as in its messages.
func (c *Checker) learnedRestartSince(i int, peer core.ReplicaID, tick uint64) bool {
	learned := false
	c.replicas[i].core.Peers(func(p *core.Progress) {
		if p.ID == peer && p.BootSince >= tick {
			learned = true
		}
	})
	return learned
}

// knowsBoot reports whether leader i already knows the boot of m, or a later one of the same peer.
func (c *Checker) knowsBoot(i int, m *core.Message) bool {
	knows := false
	c.replicas[i].core.Peers(func(p *core.Progress) {
		if p.ID == m.From && p.Boot >= m.Boot {
			knows = true
		}
	})
	return knows
}

// precedesCorruption reports whether leader i knows that the sender of m has restarted since, and found its disk damaged.
func (c *Checker) precedesCorruption(i int, m *core.Message) bool {
	precedes := false
	c.replicas[i].core.Peers(func(p *core.Progress) {
		if p.ID == m.From && m.Boot < p.MissingBoot {
			precedes = true
		}
	})
	return precedes
}
