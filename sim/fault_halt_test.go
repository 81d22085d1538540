package sim

import (
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// A process may linger after its replica has halted, and the replica then refuses all requests.
func TestHaltedReplicasAnswer(t *testing.T) {
	asked := 0
	for seed := range uint64(20) {
		w, events := quietWorld(t, seed, func(s *Scenario) { s.Disk.BaseNanos = 8e6 })
		h := &w.hosts[w.leader()]
		*events = nil
		h.writes.syncing = h.writes.appended
		h.reportSyncError()
		if w.failure != nil {
			t.Fatalf("seed %d: %+v", seed, *w.failure)
		}
		late := false
		for _, e := range *events {
			late = late || e.Kind == TraceAsk
			if late && e.Kind == TraceAnswered && (e.Words[2] != uint64(replica.AnswerRefused) || e.Words[3] != uint64(core.RefusedHalted)) {
				t.Errorf("seed %d: %s", seed, e.Render())
			}
		}
		if late {
			asked++
		}
	}
	if asked == 0 || asked == 20 {
		t.Errorf("%d of 20 replicas that had halted were asked for something", asked)
	}
}

// A replica that acts after it has halted is detected.
func TestHaltedReplicaThatGoesOnIsFound(t *testing.T) {
	w, _ := quietWorld(t, 1, nil)
	w.hosts[w.leader()].lingers = true // the replica has not halted, so it keeps working
	w.runUntil(w.now + 1e9)
	if w.failure == nil || w.failure.Property != propertyHalted.Name {
		t.Errorf("%+v", w.failure)
	}
}
