package groups

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
)

func TestEveryRowOfGroupsHasAFunction(t *testing.T) {
	for _, row := range plan.Table {
		if row.Weight == 0 && !row.ShortOnly && operations[row.Kind] == nil {
			t.Errorf("%s has no function in operations", row.Kind)
		}
	}
}

// These runs do not repeat exactly, but they let the race detector see the hosts and their model.
func TestEveryOperationOnGroups(t *testing.T) {
	testsize.Slow(t)
	for _, row := range plan.Table {
		if !isOperation(row.Kind) {
			continue
		}

		t.Run(string(row.Kind), func(t *testing.T) {
			t.Parallel()
			s := plan.Step{At: 500 * time.Millisecond, Kind: row.Kind, Target: 1, For: time.Second}
			p := &plan.Plan{Format: plan.Format, Seed: 1, Replicas: 3, Groups: 2, Duration: 2 * time.Second,
				Pause: 100 * time.Millisecond, Latency: time.Millisecond, SyncTime: time.Millisecond, SnapshotBytes: 64 << 10,
				Steps: []plan.Step{s}}

			var timeline bytes.Buffer
			r := Run(t, p, &timeline)
			if r.Property != "" || r.Acknowledged < 10 || !strings.Contains(timeline.String(), plan.Name(s)) {
				t.Errorf("%+v\n%s", r, &timeline)
			}
		})
	}
}
