package kvload

import (
	"strings"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
)

func TestStepsThatNeedSettings(t *testing.T) {
	testsize.Slow(t)
	for _, c := range []struct {
		kind plan.Kind
		form string
		set  func(*plan.Plan)
		want string
	}{
		{plan.FillQuota, "", func(p *plan.Plan) { p.QuotaBytes = 64 << 10 }, "the quota is full"},
		{plan.Upgrade, "after-trial deferred old-member", func(p *plan.Plan) { p.OldVersion = 1 }, "and this build supports only 1"},
		{plan.Upgrade, "deferred old-joiner", func(p *plan.Plan) { p.OldVersion = 3 }, "A4 gets the current build"},
		{plan.Backups, "", func(p *plan.Plan) { p.Durable, p.SnapshotBytes = true, 4<<20 }, "cannot save a snapshot"},
		{plan.Restart, "resign-first", func(p *plan.Plan) {
			p.Dense, p.Options = true, plan.Options{SnapshotInterval: time.Second, RetainSnapshots: 1, Record: true, NoLeases: true}
		}, "restart (resign-first, patient)"},
	} {
		t.Run(string(c.kind), func(t *testing.T) {
			t.Parallel()
			p := planWith(plan.Step{At: 500 * time.Millisecond, Kind: c.kind, Target: plan.Leader, For: time.Second, Form: c.form})
			c.set(p)
			if timeline := mustPass(t, p); !strings.Contains(timeline, c.want) {
				t.Errorf("%q is missing from the timeline:\n%s", c.want, timeline)
			}
		})
	}
}
