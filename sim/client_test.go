package sim

import (
	"testing"

	"github.com/seaworthy-raft/seaworthy/sim/scenario"
)

// Slices from an arena do not overlap.
func TestArenaDoesNotShare(t *testing.T) {
	var a arena
	var kept [][]byte
	for i := range 5000 {
		b := a.keep([]byte{byte(i), byte(i >> 8), byte(i)})
		_ = append(b, 0xff) // must not reach the next one
		kept = append(kept, b)
	}
	for i, b := range kept {
		if len(b) != 3 || b[0] != byte(i) || b[1] != byte(i>>8) {
			t.Fatalf("bytes %d are %v", i, b)
		}
	}
	if b := a.take(10 * arenaBlockBytes); len(b) != 10*arenaBlockBytes {
		t.Fatalf("%d bytes", len(b))
	}
}

// A client's commands overtake each other on the way to one replica only if it closes its connection after a timeout.
func TestCommandsOvertakeOneThatTimedOut(t *testing.T) {
	for _, cuts := range []bool{false, true} {
		s := Plain()
		s.Replicas = 1
		s.Traffic.Clients = 1
		s.Traffic.TimeoutNanos = 50e6
		s.Links.ClientDelay = 3000
		s.Links.ClientDelayNanos = 1e9
		s.Links.ClientCut = 1 // so that the network itself hardly ever cuts one
		s.Faults = s.Faults.With(scenario.FaultClientDelay)
		if cuts {
			s.Faults = s.Faults.With(scenario.FaultClientCut)
		}

		latest, overtaken := uint64(0), 0
		r := Run(&Options{Seed: 1, Scenario: &s, Trace: func(e *TraceEvent) {
			if e.Kind != TraceRequest {
				return
			}
			if e.Field("operation") < latest {
				overtaken++
			}
			latest = max(latest, e.Field("operation"))
		}})
		if r.Verdict != Passed || (overtaken > 0) != cuts {
			t.Errorf("cuts %v: %d requests were overtaken; failure %+v", cuts, overtaken, r.Failure)
		}
	}
}
