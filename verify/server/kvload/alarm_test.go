package kvload

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"strconv"
	"sync"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/serversim"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// shortPlan is the plan of a seed with a fifth of its times, and at most five of its steps.
func shortPlan(seed uint64) *plan.Plan {
	p := plan.New(seed)
	p.Duration, p.Large, p.Steps = p.Duration/5, false, p.Steps[:min(len(p.Steps), 5)]
	for i := range p.Steps {
		p.Steps[i].At, p.Steps[i].For = p.Steps[i].At/5, p.Steps[i].For/5
	}
	return p
}

// Any alarm of the comparison of states violates Agreement. SEAWORTHY_SEEDS sets the number of runs.
func TestNoFalseAlarm(t *testing.T) {
	seeds, _ := strconv.ParseUint(os.Getenv("SEAWORTHY_SEEDS"), 10, 64)
	var digests uint64
	for seed := range cmp.Or(seeds, testsize.Scale[uint64](1, 3, 30)) {
		t.Run(fmt.Sprint("seed=", seed+1), func(t *testing.T) {
			var mu sync.Mutex
			var processes []*serversim.Process
			var timeline bytes.Buffer
			r := serversim.Run(t, shortPlan(seed+1), func(w *serversim.World) serversim.Workload {
				return faulty{New(w).(*workload), func(p *serversim.Process, m replica.StateMachine) replica.StateMachine {
					mu.Lock()
					defer mu.Unlock()
					processes = append(processes, p)
					return m
				}}
			}, &timeline)
			if r.Property != "" {
				t.Fatalf("%+v\n%s", r, &timeline)
			}
			verified := false
			for _, p := range processes {
				if p.Server != nil {
					digests += p.Server.Measures().Checkpoints.Read().Count
					verified = verified || p.Server.Divergence().Verified != 0
				}
			}
			if !verified {
				t.Error("no replica has compared its state")
			}
		})
	}
	t.Logf("the replicas have taken %d digests", digests)
}
