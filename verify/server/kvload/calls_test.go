package kvload

import (
	"bytes"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/serversim"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/replica"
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
		}, "restart (resign-first)"},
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

// edited changes each command before it applies it.
type edited struct {
	*kv.Machine
	edit func(*kv.Command)
}

func (e edited) Apply(index, now uint64, command, reply []byte) []byte {
	var c kv.Command
	if kv.DecodeCommand(command, &c) == nil {
		e.edit(&c)
		command = kv.AppendCommand(nil, &c)
	}
	return e.Machine.Apply(index, now, command, reply)
}

func TestWrongEffectsAreReported(t *testing.T) {
	testsize.Slow(t)
	for want, edit := range map[string]func(*kv.Command){
		"have grown the store":  func(c *kv.Command) { c.Quota = 0 },
		"the store had at most": func(c *kv.Command) { c.Quota /= 2 },
		"no other client uses the keys": func(c *kv.Command) {
			for i, w := range c.Writes {
				if bytes.Contains(w.Key, []byte(shelved)) {
					c.Writes[i].TTL = 0
				}
			}
		},
	} {
		p := planWith(plan.Step{At: time.Second, Kind: plan.FillQuota})
		p.QuotaBytes, p.Duration = 64<<10, 8*time.Second
		r := serversim.Run(t, p, func(w *serversim.World) serversim.Workload {
			return faulty{New(w).(*workload), func(_ *serversim.Process, m replica.StateMachine) replica.StateMachine {
				return edited{m.(*kv.Machine), edit}
			}}
		}, io.Discard)
		if r.Property != plan.TruthfulAnswers || !strings.Contains(r.Detail, want) {
			t.Errorf("want a violation with %q, got %+v", want, r)
		}
	}
}

// viewed is the workload with a given view of two registers. The first is written at indexes 1 and 3, the second at 2 and 4.
type viewed struct {
	*workload
	first, second string
}

func (v viewed) Check() plan.Requests {
	write := func(index uint64, value string) *effect { return &effect{change: change{index: index, value: value}} }
	j := &judge{workload: &workload{world: v.world, views: []view{{{key: "a", value: v.first}, {key: "b", value: v.second}}}},
		byKey: map[string][]*effect{"a": {write(1, "w1"), write(3, "w3")}, "b": {write(2, "w2"), write(4, "w4")}}}
	j.checkViews()
	return plan.Requests{}
}

func TestReadsOfOneTransactionComeFromOneState(t *testing.T) {
	for values, ok := range map[[2]string]bool{{"", ""}: true, {"w1", ""}: true, {"w3", "w2"}: true, {"w3", "w4"}: true,
		{"", "w2"}: false, {"w3", ""}: false, {"w1", "w4"}: false} {
		p := planWith()
		p.Duration, p.Replicas = 0, 1
		r := serversim.Run(t, p, func(w *serversim.World) serversim.Workload { return viewed{New(w).(*workload), values[0], values[1]} }, io.Discard)
		if (r.Property == "") != ok {
			t.Errorf("the view %q: got %+v", values, r)
		}
	}
}
