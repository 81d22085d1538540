package sim

import (
	"encoding/json"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/choice"
)

func TestDirectedScenarioMakesTheSameRun(t *testing.T) {
	for seed := range uint64(12) {
		drawn := Run(&Options{Source: choice.NewRecording(seed), MaxNanos: 1e9})
		text, err := json.Marshal(drawn.Directed())
		if err != nil {
			t.Fatal(err)
		}
		s, err := ParseScenario(text)
		if err != nil {
			t.Fatal(err)
		}
		if r := Run(&Options{Seed: 99, Scenario: s}); r.TraceHash != drawn.TraceHash {
			t.Errorf("seed %d: another run, of %d steps and not %d", seed, r.Steps, drawn.Steps)
		}
	}
}
