package check

import (
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
)

// A leader that answers each loss with a whole window of appends still makes progress, so only a count of its messages
// reveals the storm. An append is wasted if the leader goes back and sends its entries again. The count is a leaky
// bucket: waste fills it, and acknowledgements and heartbeats drain it.

const (
	// wastePerProgress is how many wasted appends an acknowledged append or a heartbeat makes up for.
	wastePerProgress = 8
	// wasteFree is the capacity of the bucket beyond two windows. It covers bursts of duplicated responses.
	wasteFree = 128
)

// retransmissions counts the appends that a leader has wasted on one peer in its term.
type retransmissions struct {
	boot     core.Boot
	inflight []core.Index // the last index of each unacknowledged append, in ascending order
	wasted   uint64
	// window is the latest Limits.InflightMessages, and windowMax the highest so far.
	window, windowMax uint64
}

func (r *retransmissions) drain(appends int) {
	r.wasted -= min(r.wasted, wastePerProgress*uint64(appends))
}

// noteWindow records the leader's Limits.InflightMessages. Capacity that an operator adds has not been backed off yet, so
// it may be wasted twice, like the first window.
func (r *retransmissions) noteWindow(messages uint64) {
	added := messages - min(messages, r.window)
	r.wasted -= min(r.wasted, 2*added)
	r.window = messages
	r.windowMax = max(r.windowMax, messages)
}

// noteResponse records a response of the peer, to an append or a chunk.
func (r *retransmissions) noteResponse(boot core.Boot, match core.Index) {
	acknowledged, _ := slices.BinarySearch(r.inflight, match+1)
	r.inflight = r.inflight[acknowledged:]
	r.drain(acknowledged)

	if boot > r.boot { // what was in flight is lost with the peer's process, which says nothing about the link
		r.boot = boot
		r.inflight = nil
	}
}

// checkRetransmission counts an append that leader i sends.
func (c *Checker) checkRetransmission(i int, m *core.Message) *violation {
	r := &c.replicas[i].resends.peers[c.position(m.To)].retransmissions
	r.noteWindow(uint64(c.replicas[i].core.Settings().Limits.InflightMessages))

	a := &m.AppendEntries
	if len(a.Entries) == 0 {
		r.drain(1)
		return nil
	}

	kept, _ := slices.BinarySearch(r.inflight, a.Prev.Index+1)
	r.wasted += uint64(len(r.inflight) - kept)
	r.inflight = append(r.inflight[:kept], a.Prev.Index+core.Index(len(a.Entries)))

	if limit := 2*r.windowMax + wasteFree; r.wasted > limit {
		return c.violation(i, PropertyRetransmission,
			"on replica %d, it has wasted %d more appends than that replica's progress explains; the limit is %d",
			m.To, r.wasted, limit)
	}
	return nil
}
