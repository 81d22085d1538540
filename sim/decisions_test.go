package sim

import (
	"encoding/json"
	"strings"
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

func TestDecisionsThatCannotBeAreRefused(t *testing.T) {
	for _, bad := range []string{
		`{"value": 2, "of": 2}`, `{"value": -1, "of": 2}`, `{"of": 257}`, `{"of": 2, "occurrence": 4294967296}`, `{"of": 2}, {"of": 2}`,
	} {
		if _, err := ParseScenario([]byte(`{"decisions": [` + bad + `]}`)); err == nil || !strings.HasPrefix(err.Error(), "decisions: ") {
			t.Errorf("%s: %v", bad, err)
		}
	}
}
