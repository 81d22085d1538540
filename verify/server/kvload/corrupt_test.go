package kvload

import (
	"bytes"
	"context"
	"strings"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/serversim"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/replica"
)

func durablePlan(kind plan.Kind, form string) *plan.Plan {
	p := planWith(plan.Step{At: 300 * time.Millisecond, Kind: kind, Target: 1, For: 100 * time.Millisecond, Form: form})
	p.Durable, p.Duration = true, time.Second
	return p
}

func TestStatesThatAreWrong(t *testing.T) {
	for want, p := range map[string]*plan.Plan{
		"has diverged from the majority's": durablePlan(plan.Corrupt, "diverged"),
		"this replica refuses requests":    durablePlan(plan.Corrupt, "disputed"),
		"state is corrupt":                 durablePlan(plan.Corrupt, "damaged"),
		"belong to different histories":    durablePlan(plan.WrongState, "restored"),
		"is rolled back":                   durablePlan(plan.WrongDirectory, "rollback"),
	} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			if timeline := mustPass(t, p); !strings.Contains(timeline, want) {
				t.Errorf("the timeline lacks %q:\n%s", want, timeline)
			}
		})
	}
}

// talkative claims that a quarantined replica serves.
type talkative struct{ *workload }

func (talkative) Serves(context.Context, *serversim.Process) string { return "a read" }

// blind hides every corruption from the comparison of states.
type blind struct{ *workload }

type constantDigest struct{ *corruptible }

func (constantDigest) Digest() uint64 { return 1 }

func (b blind) Launch(p *serversim.Process) (replica.StateMachine, func() func(context.Context)) {
	m, serve := b.workload.Launch(p)
	return constantDigest{m.(*corruptible)}, serve
}

func TestQuarantineIsChecked(t *testing.T) {
	for want, wrap := range map[string]func(*workload) serversim.Workload{
		"but has served a read": func(l *workload) serversim.Workload { return talkative{l} },
		"it still serves":       func(l *workload) serversim.Workload { return blind{l} },
	} {
		p := durablePlan(plan.Corrupt, "diverged")
		p.Durable, p.Steps[0].For = false, time.Second
		var timeline bytes.Buffer
		r := serversim.Run(t, p, func(w *serversim.World) serversim.Workload { return wrap(New(w).(*workload)) }, &timeline)
		if !strings.Contains(r.Detail, want) {
			t.Errorf("want a violation with %q, got %+v\n%s", want, r, &timeline)
		}
	}
}
