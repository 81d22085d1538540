package sessionload

import (
	"bytes"
	"context"
	"io"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/host/serverenv"
	"github.com/seaworthy-raft/seaworthy/internal/serversim"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/internal/session"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/replica"
)

func TestSeeds(t *testing.T) {
	for seed := range uint64(testsize.Reduce(2, 8)) {
		var timeline bytes.Buffer
		if r := serversim.Run(t, plan.NewSessions(seed+1), New, &timeline); r.Property != "" || r.Acknowledged == 0 {
			t.Fatalf("seed %d: %+v\n%s", seed+1, r, &timeline)
		}
	}
}

// stingy gives the replicas room for only one session, although the model expects more.
type stingy struct{ *workload }

func (l stingy) Launch(p *serversim.Process) (replica.StateMachine, func() func(context.Context)) {
	m, serve := l.workload.Launch(p)
	serverenv.EnvOf(&p.Config).SessionLimits = &session.Limits{SessionsMax: 1, SessionBytesMax: 1 << 20, SessionTicks: 1 << 20}
	return m, serve
}

func TestSessionThatEndsWithoutACauseIsFound(t *testing.T) {
	p := plan.NewSessions(1)
	p.Steps = nil
	r := serversim.Run(t, p, func(w *serversim.World) serversim.Workload { return stingy{New(w).(*workload)} }, io.Discard)
	if r.Property != plan.TruthfulAnswers && r.Property != plan.ExactlyOnce && r.Property != plan.Agreement {
		t.Errorf("the result is %+v", r)
	}
}
