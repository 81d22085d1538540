// Command simworker runs one plan of the whole-server simulation. simrun builds it against the patched Go runtime, and
// starts it once per run.
package main

import (
	"os"
	"testing"
	"testing/cryptotest"

	"github.com/seaworthy-raft/seaworthy/internal/engine"
	"github.com/seaworthy-raft/seaworthy/internal/serversim"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/probe"
	"github.com/seaworthy-raft/seaworthy/verify/server/groups"
	"github.com/seaworthy-raft/seaworthy/verify/server/kvload"
	"github.com/seaworthy-raft/seaworthy/verify/server/serviceload"
	"github.com/seaworthy-raft/seaworthy/verify/server/sessionload"
)

func main() {
	// Only a test can create a synctest bubble.
	testing.Main(func(_, _ string) (bool, error) { return true, nil }, []testing.InternalTest{{Name: "Run", F: func(t *testing.T) {
		p := new(plan.Plan)
		engine.Serve(p, func() plan.Result {
			cryptotest.SetGlobalRandom(t, p.Seed)
			for _, l := range plan.Limits {
				probe.Lower(l.Name, p.Lowered(l))
			}
			return run(t, p)
		})
	}}}, nil, nil)
}

func run(t *testing.T, p *plan.Plan) plan.Result {
	switch {
	case p.Groups > 0:
		return groups.Run(t, p, os.Stdout)
	case p.Sessions:
		return serversim.Run(t, p, sessionload.New, os.Stdout)
	case p.Service:
		return serversim.Run(t, p, serviceload.New, os.Stdout)
	}
	return serversim.Run(t, p, kvload.New, os.Stdout)
}
