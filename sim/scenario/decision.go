package scenario

import (
	"fmt"

	"github.com/seaworthy-raft/seaworthy/sim/internal/plan"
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

func (s *Scenario) checkDecisions() error {
	at := func(i int) plan.Decision { return plan.Decision(s.Decisions[i]) }
	if _, err := plan.Tape(len(s.Decisions), at); err != nil {
		return fmt.Errorf("decisions: %w", err)
	}
	return nil
}
