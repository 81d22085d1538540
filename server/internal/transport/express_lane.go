package transport

import "github.com/seaworthy-raft/seaworthy/core"

// On a slow link, heartbeats would wait behind entries and snapshot chunks, and their responses behind forwarded
// commands, long enough to cause elections. Reordering the send queue would not help, because the kernel buffers
// megabytes too. But two replicas have two connections, and each sends bulk data on the one that it has dialed. The other
// one is almost idle in that direction, and serves as an express lane for copies of those small messages.

const (
	// congestedBytes is the amount of unacknowledged data from which a connection counts as congested.
	congestedBytes = 32 << 10
	// expressBytesMax bounds what may be queued on the express lane. Beyond it, no more copies are sent.
	expressBytesMax = 64 << 10
)

// expedite sends a copy of a heartbeat or a response over the express lane, if the original may be delayed.
func (k *Link) expedite(m *core.Message, r *core.Raft) {
	switch a := &m.AppendEntries; {
	case m.Kind == core.KindAppendEntriesResponse:
		if c := k.serving.Load(); c != nil && c.calls.inFlight.Load() > congestedBytes {
			k.sendExpress(m)
		}
	case m.Kind == core.KindAppendEntries && len(a.Entries) == 0 && !a.Lost && (congested(r, m.To) || k.congestedByOthers()):
		// The copy names no position, because the follower would reject one that has overtaken its entries.
		bare := *m
		bare.AppendEntries = core.AppendEntries{Round: a.Round, Sent: a.Sent}
		k.sendExpress(&bare)
	}
}

func congested(r *core.Raft, id core.ReplicaID) (congested bool) {
	r.Peers(func(p *core.Progress) {
		if p.ID == id {
			congested = p.State != core.ProgressReplicate || p.Window.Bytes() > congestedBytes
		}
	})
	return congested
}

func (k *Link) sendExpress(m *core.Message) {
	k.mu.Lock()
	c := k.accepted
	k.mu.Unlock()
	if c == nil || c == k.serving.Load() || isClosed(c.closed) || c.outdated() {
		return
	}
	c.out.post(func(dst []byte, queued int) []byte {
		if queued > expressBytesMax {
			return dst
		}
		return appendMessageFrame(dst, m)
	})
}
