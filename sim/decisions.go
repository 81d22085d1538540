package sim

import (
	"fmt"

	"github.com/seaworthy-raft/seaworthy/internal/choice"
)

// Decision is a line of Scenario.Decisions: what comes out at one of the places where a seed would decide. It can say what a Step cannot, such as
// which packet is lost or what a power loss takes, but holds only for as long as the code asks the same questions.
type Decision struct {
	// Stream and For say what is decided, and for whom: a replica, a client, or the two ends of a link.
	Stream string    `json:"stream"`
	For    [2]uint64 `json:"for,omitzero"`
	// Occurrence counts the decisions of that stream, from 0.
	Occurrence uint64 `json:"occurrence"`
	// Value is one of so many Alternatives; 0 is the benign one.
	Value        int `json:"value"`
	Alternatives int `json:"of"`
}

// Directed returns a scenario that makes this run with any seed, unless Options.MaxDecisions has ended its faults. The run must have a Tape.
func (r *Result) Directed() Scenario {
	s := r.Scenario
	s.Decisions = []Decision{}
	for i := range r.Tape.Len() {
		if d := r.Tape.At(i); d.Value != 0 {
			s.Decisions = append(s.Decisions, Decision{d.Stream.Name, [2]uint64{d.Stream.A, d.Stream.B}, d.Occurrence, d.Value, d.Alternatives})
		}
	}
	return s
}

func (s *Scenario) tape() (*choice.Tape, error) {
	all := make([]choice.Decision, len(s.Decisions))
	for i, d := range s.Decisions {
		all[i] = choice.Decision{Stream: choice.Name{Name: d.Stream, A: d.For[0], B: d.For[1]}, Occurrence: d.Occurrence, Alternatives: d.Alternatives, Value: d.Value}
	}
	return choice.TapeOf(all)
}

func (s *Scenario) checkDecisions() error {
	if _, err := s.tape(); err != nil {
		return fmt.Errorf("decisions: %w", err)
	}
	return nil
}
