package server

import (
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/progress"
)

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
func (l *loop) expedite(k *link, m *core.Message) {
	switch a := &m.AppendEntries; {
	case m.Kind == core.KindAppendEntriesResponse:
		if c := k.serving.Load(); c != nil && c.calls.inFlight.Load() > congestedBytes {
			k.sendExpress(m)
		}
	case m.Kind == core.KindAppendEntries && len(a.Entries) == 0 && !a.Lost && l.congested(m.To):
		// The copy names no position, because the follower would reject one that has overtaken its entries.
		bare := *m
		bare.AppendEntries = core.AppendEntries{Round: a.Round, Sent: a.Sent}
		k.sendExpress(&bare)
	}
}

func (l *loop) congested(id core.ReplicaID) (congested bool) {
	l.replica.Core().Peers(func(p *progress.Progress) {
		if p.ID == id {
			congested = p.State != progress.Replicate || p.Window.Bytes() > congestedBytes
		}
	})
	return congested
}

func (k *link) sendExpress(m *core.Message) {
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

// chunkRepeatMin is how long a snapshot chunk may be in flight before it is sent again on the same connection.
const chunkRepeatMin = 5 * time.Second

// sentChunk is the last snapshot chunk that a link has sent, and that has not been answered.
type sentChunk struct {
	over     *conn
	term     core.Term
	snapshot core.EntryID
	offset   uint64
	at       time.Duration
}

// repeatsChunk reports whether m is a chunk that is probably still in flight. The core repeats a chunk after two
// heartbeats, which on a slow link would spend most of the bandwidth on duplicates.
func (k *link) repeatsChunk(m *core.Message, now time.Duration) bool {
	if m.Kind != core.KindInstallSnapshot || m.InstallSnapshot.Length == 0 {
		return false
	}
	chunk := sentChunk{k.serving.Load(), m.Term, m.InstallSnapshot.Snapshot.EntryID, m.InstallSnapshot.Offset, k.chunk.at}
	if chunk == k.chunk && now-chunk.at < chunkRepeatMin {
		return true
	}
	k.chunk, k.chunk.at = chunk, now
	return false
}

// noteChunkAnswered allows the last chunk to be sent again, if the follower has asked for it.
func (k *link) noteChunkAnswered(a *core.InstallSnapshotResponse) {
	if a.Snapshot == k.chunk.snapshot && a.Received == 0 {
		k.chunk = sentChunk{}
	}
}
