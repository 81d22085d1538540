package sim

import (
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/check"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// streaming returns a scenario without faults whose drill sends a snapshot of 32 chunks.
func streaming() Scenario {
	s := Plain()
	s.FaultNanos, s.Drill = 500e6, "stream"
	s.Traffic.Keys, s.Traffic.ValueBytes = 4, 16
	s.HugeBytes, s.Limits.ChunkBytes, s.Limits.TrailingBytes = 4<<10, 128, 0
	return s
}

func TestReplicaCatchesUpUnderLoad(t *testing.T) {
	for seed := range uint64(4) {
		s := streaming()
		s.PersistentState = seed%2 == 1
		r := Run(&Options{Seed: seed, Scenario: &s})
		if r.Failure != nil || r.Marks[check.MarkDrilled] != 1 || r.SnapshotsInstalled == 0 {
			t.Errorf("seed %d: %d drills, %d snapshots installed; failure: %+v",
				seed, r.Marks[check.MarkDrilled], r.SnapshotsInstalled, r.Failure)
		}
	}
}

// chunkLoser drops every other chunk. A snapshot still arrives, but each chunk takes a timeout.
type chunkLoser struct {
	replica.Host
	chunks int
}

func (l *chunkLoser) Send(m *core.Message) {
	if m.Kind == core.KindInstallSnapshot {
		l.chunks++
		if l.chunks%2 == 1 {
			return
		}
	}
	l.Host.Send(m)
}

func TestSlowCatchUpIsFound(t *testing.T) {
	s := streaming()
	r := Run(&Options{Seed: 1, Scenario: &s,
		Host: func(_ core.ReplicaID, next replica.Host) replica.Host { return &chunkLoser{Host: next} }})
	if r.Verdict != Liveness || r.Failure.Property != propertyCatchUp.Name {
		t.Errorf("%v: %+v, want a violation of %s", r.Verdict, r.Failure, propertyCatchUp.Name)
	}
}
