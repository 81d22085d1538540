package kvload

import (
	"bytes"
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/serversim"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/replica"
)

func planWith(steps ...plan.Step) *plan.Plan {
	return &plan.Plan{Format: plan.Format, Seed: 1, Replicas: 3, Duration: 2 * time.Second, Pause: 100 * time.Millisecond,
		Latency: time.Millisecond, SyncTime: time.Millisecond, SnapshotBytes: 64 << 10, Steps: steps}
}

func mustPass(t *testing.T, p *plan.Plan) string {
	t.Helper()
	var timeline bytes.Buffer
	if r := serversim.Run(t, p, New, &timeline); r.Property != "" || r.Acknowledged < 10 {
		t.Fatalf("%+v\n%s", r, &timeline)
	}
	return timeline.String()
}

func TestEveryKindOfStep(t *testing.T) {
	testsize.Slow(t)
	for _, kind := range slices.Concat(plan.Faults, plan.Procedures) {
		t.Run(string(kind), func(t *testing.T) {
			t.Parallel()
			timeline := mustPass(t, planWith(plan.Step{At: 500 * time.Millisecond, Kind: kind, Target: plan.Leader, For: time.Second}))
			if !strings.Contains(timeline, plan.Name(plan.Step{Kind: kind})) {
				t.Errorf("the step is missing from the timeline:\n%s", timeline)
			}
		})
	}
}

func TestEveryProtocolPasses(t *testing.T) {
	for _, protocol := range []plan.Protocol{plan.ServerProtocol, plan.HTTPProtocol, plan.RedisProtocol} {
		seed := uint64(1)
		for p := plan.NewShort(seed); p.Short != protocol || p.Has(plan.WipeFounder); p = plan.NewShort(seed) {
			seed++
		}
		mustPass(t, plan.NewShort(seed))
	}
}

// These runs do not repeat exactly, but they let the race detector see the whole server under faults.
func TestSeeds(t *testing.T) {
	testsize.Slow(t)
	for seed := range testsize.Pick[uint64](4, 20) {
		t.Run("", func(t *testing.T) {
			t.Parallel()
			mustPass(t, plan.New(seed+1))
		})
	}
}

// faulty is the workload with a fault in every replica.
type faulty struct {
	*workload
	wrap func(*serversim.Process, replica.StateMachine) replica.StateMachine
}

func (f faulty) Launch(p *serversim.Process) (replica.StateMachine, func() func(context.Context)) {
	m, serve := f.workload.Launch(p)
	return f.wrap(p, m), serve
}

// deaf ignores the commands that contain a text.
type deaf struct {
	*kv.Machine
	text string
}

func (d deaf) Apply(index, now uint64, command, reply []byte) []byte {
	if bytes.Contains(command, []byte(d.text)) {
		return kv.AppendReply(reply, &kv.Reply{Status: kv.StatusOK, Version: 1})
	}
	return d.Machine.Apply(index, now, command, reply)
}

// boastful adds one to the version in each reply to a put of the first key.
type boastful struct{ *kv.Machine }

func (b boastful) Apply(index, now uint64, command, reply []byte) []byte {
	var r kv.Reply
	_ = kv.DecodeReply(b.Machine.Apply(index, now, command, nil), &r)
	var c kv.Command
	_ = kv.DecodeCommand(command, &c)
	if c.Op == kv.OpPut && string(c.Key) == firstKey {
		r.Version++
	}
	return kv.AppendReply(reply, &r)
}

func TestViolationsAreReported(t *testing.T) {
	for want, wrap := range map[plan.Property]func(*serversim.Process, replica.StateMachine) replica.StateMachine{
		plan.ExactlyOnce: func(_ *serversim.Process, m replica.StateMachine) replica.StateMachine {
			return boastful{m.(*kv.Machine)}
		},
		plan.Agreement: func(p *serversim.Process, m replica.StateMachine) replica.StateMachine {
			if p.Slot == 0 {
				return deaf{m.(*kv.Machine), firstKey}
			}
			return m
		},
		plan.CausedRepairs: func(p *serversim.Process, m replica.StateMachine) replica.StateMachine {
			logger := p.Config.Logger
			time.AfterFunc(2*time.Second, func() { logger.Warn("nothing has happened") })
			return m
		},
		plan.NoLeak: func(_ *serversim.Process, m replica.StateMachine) replica.StateMachine {
			go func() { select {} }()
			return m
		},
	} {
		var timeline bytes.Buffer
		r := serversim.Run(t, planWith(), func(w *serversim.World) serversim.Workload { return faulty{New(w).(*workload), wrap} }, &timeline)
		if r.Property != want {
			t.Errorf("want a violation of %s, got %+v", want, r)
		}
	}
}
