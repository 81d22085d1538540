package kvload

import (
	"os"
	"testing"
	"time"

	simulation "github.com/seaworthy-raft/seaworthy/internal/engine"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
)

func TestStoreOnItsOwnDisk(t *testing.T) {
	scratch := t.TempDir()
	t.Setenv(simulation.ScratchVariable, scratch)
	p := planWith(
		plan.Step{At: 300 * time.Millisecond, Kind: plan.Snapshot},
		plan.Step{At: 600 * time.Millisecond, Kind: plan.Blackout, For: 100 * time.Millisecond},
		plan.Step{At: 1500 * time.Millisecond, Kind: plan.Join})
	p.Durable = true
	mustPass(t, p)
	if left, err := os.ReadDir(scratch); err != nil || len(left) > 0 {
		t.Errorf("the run has left %v: %v", left, err)
	}
}
