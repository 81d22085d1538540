package serviceload

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/serversim"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/secrets"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/replica"
)

func planWith(kinds ...plan.Kind) *plan.Plan {
	p := &plan.Plan{Format: plan.Format, Seed: 1, Replicas: 3, Duration: 2 * time.Second, Pause: 50 * time.Millisecond,
		Latency: time.Millisecond, SyncTime: time.Millisecond, SnapshotBytes: 16 << 10, Service: true}
	for _, kind := range kinds {
		p.Steps = append(p.Steps, plan.Step{At: 500 * time.Millisecond, Kind: kind, Target: plan.Leader, For: time.Second})
	}
	return p
}

func mustPass(t *testing.T, p *plan.Plan) string {
	t.Helper()
	var timeline bytes.Buffer
	if r := serversim.Run(t, p, New, &timeline); r.Property != "" || r.Acknowledged < 10 {
		t.Fatalf("%+v\n%s", r, &timeline)
	}
	return timeline.String()
}

// These runs do not repeat exactly, but they let the race detector see a service under faults.
func TestSeeds(t *testing.T) {
	testsize.Slow(t)
	for seed := range testsize.Pick[uint64](3, 15) {
		t.Run("", func(t *testing.T) {
			t.Parallel()
			p := plan.New(seed + 1)
			p.Service = true
			mustPass(t, p)
		})
	}
}

func TestDurableServiceIsRestoredAndRecovered(t *testing.T) {
	testsize.Slow(t)
	p := planWith(plan.WrongFlags, plan.Blackout, plan.Backups, plan.Restore, plan.Recover)
	p.Durable = true
	mustPass(t, p)
}

func TestTokensAreRotated(t *testing.T) {
	testsize.Slow(t)
	p := planWith(plan.Rotate, plan.BadCredentials)
	p.Secure = true
	if timeline := mustPass(t, p); !strings.Contains(timeline, "the secrets are rotated") {
		t.Errorf("the rotation is missing from the timeline:\n%s", timeline)
	}
}

// faulty is the workload with a fault in every replica.
type faulty struct {
	*workload
	wrap func(versioned) replica.StateMachine
	// open makes the replicas serve clients without a token.
	open bool
}

// CheckSnapshot accepts any snapshot, so that the checks of the clients must notice the fault.
func (faulty) CheckSnapshot(*serversim.Cluster, core.Index, io.Reader) error { return nil }

type versioned interface {
	replica.Versioned
	Due() (uint64, []byte)
}

func (f faulty) Launch(p *serversim.Process) (replica.StateMachine, func() func(context.Context)) {
	m, serve := f.workload.Launch(p)
	if !f.open {
		return f.wrap(m.(versioned)), serve
	}
	return m, func() func(context.Context) {
		p.Secrets = new(secrets.Store)
		return serve()
	}
}

// repeating applies every command twice.
type repeating struct{ versioned }

func (m repeating) Apply(index, now uint64, command, reply []byte) []byte {
	m.versioned.Apply(2*index, now, command, nil)
	return m.versioned.Apply(2*index+1, now, command, reply)
}

// caching answers a query as it did the first time.
type caching struct {
	versioned
	replies map[string][]byte
}

func (m caching) Query(query, reply []byte) []byte {
	if m.replies[string(query)] == nil {
		m.replies[string(query)] = m.versioned.Query(query, nil)
	}
	return append(reply, m.replies[string(query)]...)
}

// untimed never asks for an entry when a timer is due.
type untimed struct{ replica.Versioned }

func TestViolationsAreReported(t *testing.T) {
	for name, c := range map[string]struct {
		faulty
		want []plan.Property
	}{
		"repeating": {faulty{wrap: func(m versioned) replica.StateMachine { return repeating{m} }},
			[]plan.Property{plan.ExactlyOnce, plan.TruthfulAnswers, plan.Watches}},
		"caching": {faulty{wrap: func(m versioned) replica.StateMachine { return caching{m, map[string][]byte{}} }},
			[]plan.Property{plan.Linearizability, plan.TimeBounds, plan.Watches, plan.Recovery}},
		"untimed": {faulty{wrap: func(m versioned) replica.StateMachine { return untimed{m} }}, []plan.Property{plan.Recovery}},
		"open":    {faulty{open: true}, []plan.Property{plan.Authentication}},
	} {
		// A missing timer shows only if one is still pending when the clients stop, as in three runs of four.
		var r plan.Result
		for seed := uint64(1); seed <= 12 && r.Property == ""; seed++ {
			p := planWith(plan.BadCredentials)
			p.Seed = seed
			p.Secure, p.Pause = c.open, 20*time.Millisecond
			r = serversim.Run(t, p, func(w *serversim.World) serversim.Workload {
				c.workload = New(w).(*workload)
				c.hidesRevisions = !c.open
				return c.faulty
			}, io.Discard)
		}
		if r.Property == "" || !strings.Contains(fmt.Sprint(c.want), string(r.Property)) {
			t.Errorf("%s: want a violation of one of %q, got %+v", name, c.want, r)
		}
	}
}

// With an even seed, the old build's library has no revisions, so the upgrade also switches the format of snapshots.
func TestSnapshotsAcrossALibraryUpgrade(t *testing.T) {
	testsize.Slow(t)
	p := planWith(plan.Upgrade, plan.Backups)
	p.Seed, p.OldVersion, p.SnapshotBytes = 2, 1, 4<<10
	timeline := mustPass(t, p)
	for _, want := range []string{"the cluster revision has been raised", errFickle.Error()} {
		if !strings.Contains(timeline, want) {
			t.Errorf("the timeline lacks %q", want)
		}
	}
}

// The step that requires a stable leader must be the only fault, because a failed snapshot can rightly cost leadership.
func TestNoSnapshotFailsWhileLeadershipMustBeStable(t *testing.T) {
	p := planWith(plan.Overload)
	p.SnapshotBytes = 256
	p.Steps[0].Form, p.Steps[0].At = "disks in-calm", 3*time.Second
	before, rest, stalled := strings.Cut(mustPass(t, p), "disk stalled")
	during, _, ended := strings.Cut(rest, "overload (disks, in-calm) ends")
	if failure := errFickle.Error(); !stalled || !ended || !strings.Contains(before, failure) || strings.Contains(during, failure) {
		t.Errorf("snapshots must fail before the disks stall, and not while they do:\n%s\nThe disks stall.\n%s", before, rest)
	}
}

func TestWorkerMovesWithTheLeader(t *testing.T) {
	p := planWith(plan.Transfer, plan.Isolate)
	p.Duration = 10 * time.Second
	p.Pause = 500 * time.Millisecond
	p.Steps[0].At = 4 * time.Second
	p.Steps[1].At = 8 * time.Second

	var timeline bytes.Buffer
	r := serversim.Run(t, p, func(w *serversim.World) serversim.Workload {
		l := New(w).(*workload)
		l.hasWorker = true
		return l
	}, &timeline)
	if r.Property != "" || strings.Count(timeline.String(), "the worker starts") < 2 {
		t.Errorf("%+v\n%s", r, &timeline)
	}
}

func TestDifferentProgramsAskEachOther(t *testing.T) {
	var timeline bytes.Buffer
	r := serversim.Run(t, planWith(plan.Transfer, plan.Isolate), func(w *serversim.World) serversim.Workload {
		l := New(w).(*workload)
		l.twoPrograms = true
		return l
	}, &timeline)
	if r.Property != "" || r.Acknowledged < 10 {
		t.Errorf("%+v\n%s", r, &timeline)
	}
}
