package trial

import (
	"fmt"

	"github.com/seaworthy-raft/seaworthy/core"
)

// Combined gives a copy of a core several inputs in one step: the message m, the report that all its writes up to
// written are durable, and the report that everything handed out is applied. The core's contract allows that, but
// package replica never does it. The step must end where separate steps would, and ask for a write with all that has
// changed in the log.
func Combined(r *core.Raft, m *core.Message, written core.Persisted) (f Failure) {
	f.note(Guarantees, tryCombined(r, m, written))
	return f
}

func tryCombined(r *core.Raft, m *core.Message, written core.Persisted) error {
	before := r.Status()
	one, apart := &isolatedCore{Raft: r.Clone()}, &isolatedCore{Raft: r.Clone()}
	in := core.Input{Kind: core.InputPersisted, Persisted: written, Applied: before.Applying}
	if apart.step(in) != nil {
		return nil // the run reports that when the write completes
	}
	between := apart.Status()
	if apart.step(core.Input{Kind: core.InputMessage, Message: m}) != nil {
		return nil
	}
	in.Kind, in.Message = core.InputMessage, m
	what := fmt.Sprintf("%v came in one step with the reports %+v and applied %d", m, written, before.Applying)
	if err := one.step(in); err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	if err := one.CheckInvariants(); err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	got, want := one.Status(), apart.Status()
	// At the end of each step a leader may continue a membership change, and entries are handed out.
	got.Applying = want.Applying
	if changes := between.Configuration != before.Configuration || between.Successor != before.Successor ||
		(before.Role == core.RoleLeader && between.Role != core.RoleLeader); !changes && got != want {
		return fmt.Errorf("%s, and left it with %+v; separate steps leave it with %+v", what, got, want)
	}
	for i := max(got.First, before.Commit+1); i <= got.Last.Index; i++ {
		_, old, had := r.Position(i)
		_, now, _ := one.Position(i)
		if e := one.out.Entries; (!had || old != now) && (!one.out.WriteSet || len(e) == 0 || e[0].Index > i) {
			return fmt.Errorf("%s; entry %d is new in its log, but is not written", what, i)
		}
	}
	return nil
}
