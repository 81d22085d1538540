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
		{chunkBytes - 1, PropertySnapshotProgress.Name},
		{chunkBytes, ""},
		{chunkBytes + 1, PropertyBounds.Name},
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
