package core

import (
	"testing"

	"github.com/seaworthy-raft/seaworthy/core/internal/progress"
)

// streamingCluster has a leader that has sent a peer the first chunk of a snapshot of 100 chunks. The peer receives no chunk,
// and the test responds in its place.
type streamingCluster struct {
	*testCluster
	sender     *testReplica
	peer       *progress.Progress
	chunkBytes uint64
}

func newStreamingCluster(t *testing.T, windowChunks uint64) *streamingCluster {
	c := &streamingCluster{testCluster: newTestCluster(t, 3)}
	id := c.elect()
	away := id%3 + 1
	c.sender = c.replicas[id]
	c.peer = c.sender.peer(away)
	c.chunkBytes = uint64(c.sender.cfg.Limits.ChunkBytes)
	c.sender.cfg.Limits.SnapshotWindowBytes = windowChunks * c.chunkBytes

	c.isolate(away)
	c.propose(id, 1, 2, 3)
	c.deliver()
	s, _ := c.sender.SnapshotAt(c.sender.log.appliedIndex)
	s.Size = 100 * c.chunkBytes
	c.step(id, Input{Kind: InputSnapshotTaken, Snapshot: s})

	c.cut = func(m *Message) bool { return m.Kind == KindInstallSnapshot }
	c.runWhile(func() bool { return c.peer.State != progress.Snapshot })
	return c
}

// respond gives the leader m as a message from the peer, and returns the offsets of the chunks that it then sends.
func (c *streamingCluster) respond(m Message) (offsets []uint64) {
	m.Cluster = c.sender.cfg.Cluster
	m.From = c.peer.ID
	m.To = c.sender.cfg.ID
	m.Term = c.sender.term
	m.Boot = c.peer.Boot

	c.flight = nil
	c.step(m.To, Input{Kind: InputMessage, Message: &m})
	for _, sent := range c.flight {
		if sent.Kind == KindInstallSnapshot {
			offsets = append(offsets, sent.InstallSnapshot.Offset)
		}
	}
	return offsets
}

// acknowledge responds to a chunk that was sent in the current tick.
func (c *streamingCluster) acknowledge(received uint64) (offsets []uint64) {
	s := &c.peer.Stream
	a := InstallSnapshotResponse{Snapshot: s.ID, Checksum: s.Checksum, Received: received, Sent: c.sender.lead.ticks}
	return c.respond(Message{Kind: KindInstallSnapshotResponse, InstallSnapshotResponse: a})
}

// Until the whole sample is acknowledged, its rate is unknown, and each acknowledgement only replaces one chunk.
func TestWindowIsResizedOnlyWhenASampleEnds(t *testing.T) {
	c := newStreamingCluster(t, 64)
	sample := uint64(len(c.acknowledge(c.chunkBytes)))
	if sample < 2 {
		t.Fatalf("the second sample has %d chunks", sample)
	}

	for n := uint64(1); n < sample; n++ {
		sent := c.acknowledge((1 + n) * c.chunkBytes)
		if len(sent) != 1 {
			t.Fatalf("acknowledgement %d of %d sends %d chunks, want 1", n, sample, len(sent))
		}
	}

	sent := c.acknowledge((1 + sample) * c.chunkBytes)
	if len(sent) < 2 {
		t.Errorf("the end of a fast sample sends %d chunks, want a larger window", len(sent))
	}
}

// The peer may have received smaller chunks under earlier limits. It discards the chunk in flight, which does not continue
// what it has, so the leader must not wait for that one.
func TestAcknowledgementWithinTheOnlyChunkSendsTheNext(t *testing.T) {
	c := newStreamingCluster(t, 0)
	received := c.chunkBytes / 2

	sent := c.acknowledge(received)
	if len(sent) != 1 || sent[0] != received {
		t.Errorf("the leader sends chunks at %v, want one at %d", sent, received)
	}
}

// However often a chunk has been repeated, a model checker can make it overdue.
func TestExpireMakesAChunkOverdue(t *testing.T) {
	c := newStreamingCluster(t, 0)
	for repeats := range 10 {
		c.sender.Expire(TimerHeartbeat, 0)
		if sent := c.acknowledge(0); len(sent) != 1 {
			t.Fatalf("after %d repetitions, the leader sends chunks at %v, want one", repeats, sent)
		}
	}
}

func TestLateAcknowledgementEndsANeedlessSnapshotTransfer(t *testing.T) {
	c := newStreamingCluster(t, 0)
	covered := c.sender.snapshot.EntryID

	a := AppendEntriesResponse{Prev: c.peer.Match, Match: covered.Index, Hint: covered, Sent: 1}
	sent := c.respond(Message{Kind: KindAppendEntriesResponse, AppendEntriesResponse: a})
	if c.peer.State != progress.Replicate || len(sent) > 0 {
		t.Errorf("the peer is in state %v, and is sent chunks at %v", c.peer.State, sent)
	}
}
