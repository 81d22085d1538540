package check

import (
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/check/exempt"
)

// This file checks the part of PropertySentOnce that concerns entries: a leader must not keep sending entries that its peer has
// just confirmed. That wastes a slow link, but the peer still gets everything, so no other check would notice.
//
// A peer confirms the entries up to index n when it accepts an append whose previous index is n, because by Log Matching its
// log then equals the leader's up to there. It acknowledges them only later, when they are durable. An entry counts as resent
// if the leader sends it in the same event (one step of the cluster) in which it has received the confirmation. Other repeated
// entries, which the network may have dropped, are the subject of retransmission.go. The invariant is, for each peer:
//
//	resent entries ≤ entries sent for the first time + resentEntriesFree
//
// For example, a new leader sends an empty append with the previous index 200. The follower accepts it, but acknowledges only
// entry 40, because its disk is still writing the rest. The leader should continue with entry 201. If it sends 41 to 200
// instead, it has resent 160 entries and sent no new one, and the allowance is 64.

// sentEntries counts the entries that a process has sent to one peer, over all the terms that it has led.
type sentEntries struct {
	lastPrev core.Index // the previous index of the last append
	highest  core.Index // the highest index at which an append has ended
	fresh    uint64     // how many entries were beyond highest when they were sent
	resent   uint64     // how many entries were sent in the event in which the peer had confirmed them
}

// noteAppendResponse records the entries that the peer at position k confirms with a, if any. The record, s.response, lasts
// until the event ends.
func (s *resends) noteAppendResponse(k int, a *core.AppendEntriesResponse) {
	// A rejection confirms nothing, and neither does a peer whose disk has lost entries or was wiped.
	if a.Reject || a.Missing || a.Lost {
		return
	}
	// This responds to an earlier append than the last, so the leader may ignore it as late.
	if a.Prev != s.peers[k].entries.lastPrev {
		return
	}
	// The leader is sending this peer a snapshot, and no entries. If this response ends that, the leader may resume after the
	// last entry that the peer has acknowledged, whatever it confirms.
	if s.streamsTo(k) {
		return
	}
	s.response = peerResponse{from: k, confirmed: a.Prev}
}

// A leader may go back a little without harm, so the invariant bounds the total instead of forbidding each case. It lets needless
// entries at most double the useful ones, and resentEntriesFree is a tolerance for the time in which there were few useful ones.
// The totals cover the whole life of the process, so a burst of resends goes unnoticed if earlier fresh entries outweigh it.
const resentEntriesFree = 64

// checkEntriesSentOnce counts the entries of an append that leader i sends, and checks the invariant for that peer.
func (c *Checker) checkEntriesSentOnce(i int, m *core.Message) *violation {
	s, k, a := &c.replicas[i].resends, c.position(m.To), &m.AppendEntries
	sent := &s.peers[k].entries

	// The append has the entries after prev, up to last.
	prev := a.Prev.Index
	last := prev + core.Index(len(a.Entries))
	sent.lastPrev = prev

	lastConfirmed := min(last, s.response.confirmed)
	if s.response.from == k && lastConfirmed > prev {
		// A leader that has learned of a restart of the peer in the present tick, which is a.Sent, may start over.
		if c.learnedRestartSince(i, m.To, a.Sent) {
			c.excuse(exempt.ResendAfterRestart)
		} else {
			sent.resent += uint64(lastConfirmed - prev)
		}
	}
	if last > sent.highest {
		sent.fresh += uint64(last - max(sent.highest, prev))
		sent.highest = last
	}

	if sent.resent > sent.fresh+resentEntriesFree {
		return c.violation(i, PropertySentOnce,
			"replica %d was sent %d entries, and then %d of them again that it had just said to hold",
			m.To, sent.fresh, sent.resent)
	}
	return nil
}
