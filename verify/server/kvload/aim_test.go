package kvload

import (
	"strings"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
)

func TestFaultsWaitForTheirMoments(t *testing.T) {
	testsize.Slow(t)
	const at = 500 * time.Millisecond
	for moment, cause := range map[plan.Moment]plan.Kind{plan.LogWritten: "", plan.LogSynced: "", plan.Reply: "", plan.PeerByte: "",
		plan.ClientByte: "", plan.Handshake: plan.Restart, plan.Shutdown: plan.Restart, plan.Campaign: plan.Crash, plan.Vote: plan.Crash,
		plan.Elected: plan.Crash, plan.TimeoutNow: plan.Restart} {
		t.Run(string(moment), func(t *testing.T) {
			t.Parallel()
			p := planWith(plan.Step{At: at, Kind: plan.PowerLoss, On: moment, Target: plan.Leader, For: at})
			if cause != "" {
				// A step may wait for the clients before it takes aim, so its cause must come well after it.
				p.Steps = append(p.Steps, plan.Step{At: at + 300*time.Millisecond, Kind: cause, Target: plan.Leader, For: at})
			}
			timeline := mustPass(t, p)
			_, after, _ := strings.Cut(timeline, "has reached the moment "+string(moment))
			if !strings.Contains(after, "power-loss (at-once)") {
				t.Errorf("no power loss follows the moment:\n%s", timeline)
			}
		})
	}
}
