package kvload

import (
	"strings"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
)

// A replica recognizes an earlier start of a peer by the boot number in the peer's own hello. In these runs, a restarted
// replica has to wait for that hello.
func TestStrangersAfterRestart(t *testing.T) {
	for _, away := range []plan.Kind{plan.Crash, plan.Isolate, plan.Freeze} {
		t.Run(string(away), func(t *testing.T) {
			mustPass(t, planWith(
				plan.Step{At: 500 * time.Millisecond, Kind: away, Target: 1, For: 2 * time.Second},
				plan.Step{At: 700 * time.Millisecond, Kind: plan.Crash, Target: 0, For: 100 * time.Millisecond},
				plan.Step{At: 1500 * time.Millisecond, Kind: plan.Strangers, Target: 0, For: 200 * time.Millisecond}))
		})
	}
}

func TestEarlierStartIsRefusedWhileOriginalIsDown(t *testing.T) {
	timeline := mustPass(t, planWith(
		plan.Step{At: 100 * time.Millisecond, Kind: plan.Crash, Target: 1, For: 100 * time.Millisecond},
		plan.Step{At: time.Second, Kind: plan.Crash, Target: 1, For: 2 * time.Second},
		plan.Step{At: 1500 * time.Millisecond, Kind: plan.Strangers, Target: 0, For: 200 * time.Millisecond}))
	steps, _, _ := strings.Cut(timeline, "all steps have ended")
	if !strings.Contains(steps, "another process runs as replica 2") {
		t.Errorf("no earlier start of replica 2 was refused:\n%s", steps)
	}
}
