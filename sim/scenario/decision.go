package scenario

import (
	"fmt"

	"github.com/seaworthy-raft/seaworthy/sim/internal/plan"
)

// A Decision fixes the outcome of one random decision of a run. It can express what a [Step] cannot, such as which
// packet is lost or what a power loss discards, but it is meaningful only while the code makes the same sequence of
// decisions.
type Decision struct {
	// Stream says what is decided, and For for whom: a replica, a client, or the two ends of a link.
	Stream string    `json:"stream"`
	For    [2]uint64 `json:"for,omitzero"`
	// Occurrence is the number of the decision within its stream, from 0.
	Occurrence uint64 `json:"occurrence"`
	// Value is the outcome, from 0 to Alternatives-1. The value 0 is the benign one.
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
