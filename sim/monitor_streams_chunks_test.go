package sim

import (
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
)

func TestChunkSizeViolatesItsOwnProperty(t *testing.T) {
	const chunkBytes = 1000
	for _, c := range []struct {
		bytes int
		want  string // the violated property, if any
	}{
		{chunkBytes - 1, propertySnapshotProgress.Name},
		{chunkBytes, ""},
		{chunkBytes + 1, propertyBounds.Name},
	} {
		w, _ := quietWorld(t, 1, func(s *Scenario) { s.Limits.ChunkBytes = chunkBytes })
		mon := w.hosts[w.leader()].checks()
		chunk := core.InstallSnapshot{Snapshot: core.Snapshot{Size: 2 * chunkBytes}, Data: make([]byte, c.bytes)}
		mon.chunks.checkChunkSent(
			&core.Message{Kind: core.KindInstallSnapshot, Term: mon.role.term, To: mon.id%3 + 1, InstallSnapshot: &chunk})

		got := ""
		if w.failure != nil {
			got = w.failure.Property
		}
		if got != c.want {
			t.Errorf("a chunk of %d bytes violates %q, want %q", c.bytes, got, c.want)
		}
	}
}

// While a window of chunks is in flight, the timeout runs from the peer's latest progress, and not from the last chunk.
func TestProgressWithinAWindowRestartsTheChunkTimeout(t *testing.T) {
	w, _ := quietWorld(t, 1, nil)
	leader := &w.hosts[w.leader()]
	chunks := &leader.checks().chunks
	timeoutTicks := 2 * uint64(w.scenario.HeartbeatTicks)

	// The bytes up to 300 are in flight, and the peer acknowledges 100 of them just before the timeout.
	stream := core.SnapshotStream{Size: 1000, Window: 300}
	last := sentChunk{offset: 200, end: 300, timerStart: leader.clock.Delivered}
	response := core.Message{Kind: core.KindInstallSnapshotResponse, From: leader.id%3 + 1}
	response.InstallSnapshotResponse.Received = 100
	leader.clock.Delivered += timeoutTicks - 1
	chunks.checkAdvances(&response, &stream, &last)
	stream.Offset = 100

	leader.clock.Delivered += timeoutTicks - 1
	chunks.checkRetransmits(&response, &stream, &last)
	if w.failure != nil {
		t.Fatalf("a resend is required less than a timeout after the progress: %+v", *w.failure)
	}

	leader.clock.Delivered++
	chunks.checkRetransmits(&response, &stream, &last)
	if w.failure == nil || w.failure.Property != propertySnapshotProgress.Name {
		t.Errorf("a whole timeout without a resend gives %+v", w.failure)
	}
}
