package sim

import (
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/sim/scenario"
)

// Refusals and acceptances are checked against the replica's limits.
func TestRoom(t *testing.T) {
	command := make([]byte, 100)
	size := (&core.Entry{Data: command}).Bytes()
	for i, c := range []struct {
		entry, unapplied, waiting uint64 // two limits, and the unapplied bytes
		reason                    core.RefusalReason
		wrong                     bool
	}{
		{100, size + 1, 1, core.RefusedNone, false},
		{100, size + 1, 1, core.RefusedUnappliedFull, true},
		{100, size, 1, core.RefusedUnappliedFull, false},
		{100, size, 1, core.RefusedNone, true},
		{100, 1, 0, core.RefusedNone, false}, // one command is always accepted
		{100, 1, 0, core.RefusedUnappliedFull, true},
		{100, size, 0, core.RefusedTooLarge, true},
		{99, size, 0, core.RefusedTooLarge, false},
		{99, size, 0, core.RefusedNone, true},
		{99, size, 0, core.RefusedNotLeader, false},
	} {
		s := scenario.Bench()
		h := &newTestWorld(t, &Options{Seed: 1, Scenario: &s}).hosts[0]
		h.checks().refusal.reason = c.reason
		h.checks().checkProposed(&usage{limits: core.Limits{EntryBytes: c.entry, UnappliedBytes: c.unapplied}, unapplied: c.waiting}, command)
		if got := h.w.failure != nil; got != c.wrong {
			t.Errorf("case %d: %+v", i, h.w.failure)
		}
	}
}
