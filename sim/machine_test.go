package sim

import (
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/check"
	"github.com/seaworthy-raft/seaworthy/sim/scenario"
)

// Replicas restart from snapshots without bytes, and send them to others.
func TestStateElsewhere(t *testing.T) {
	s := scenario.Bench()
	s.StateElsewhere, s.SnapshotBytes, s.Limits.TrailingBytes, s.FaultNanos = true, 4<<10, 0, 5e9
	passes(t, s, check.MarkSnapshotTaken, check.MarkSnapshotInstalled)
	s.HugeBytes = hugeBytes
	passes(t, s, check.MarkSnapshotHuge)
}

func TestCompressedTransfers(t *testing.T) {
	for _, chunk := range []uint32{100_000, 256 << 10} {
		s := scenario.Bench()
		s.Compressed, s.HugeBytes, s.Limits.ChunkBytes = true, 300_000, chunk
		s.SnapshotBytes, s.Limits.TrailingBytes, s.FaultNanos = 4<<10, 0, 5e9

		reached := false
		for seed := uint64(0); seed < 6 && !reached; seed++ {
			r := Run(&Options{Seed: seed, Scenario: &s})
			if r.Verdict != Passed {
				t.Fatalf("seed %d: %v: %+v", seed, r.Verdict, *r.Failure)
			}
			reached = r.compressedChunks > 0 && r.Marks[check.MarkSnapshotHuge] > 0
		}
		if !reached {
			t.Errorf("with chunks of %d bytes, no run has installed a large snapshot and sent compressed chunks", chunk)
		}
	}
}
