package sim

import (
	"fmt"
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/hosttest"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// checkedHost tells package hosttest what a simulated host does. As a replica.Recorder, it also gets the core's inputs.
type checkedHost struct {
	hostMonitor
	*hosttest.Process
	h       *host
	checker *hosttest.Cluster
}

func (c *checkedHost) Start(config *core.Config, state *core.State) {
	if c.h.lost {
		// The simulator has wiped or rolled back this disk, which no host may do. Later promises rest on that.
		c.checker.Without("Boot Increases", "Restart Keeps Promises", "True Messages", "Durable Before Sent")
	}
	c.Process = c.checker.Process()
	c.Process.Start(config, state)
}

func (c *checkedHost) Send(m *core.Message) {
	c.Sent(m)
	c.hostMonitor.Send(m)
}

func (c *checkedHost) Answer(a *replica.Answer) {
	c.Replied(a)
	c.hostMonitor.Answer(a)
}

func (c *checkedHost) passCompleted(previous uint64) {
	c.Synced(func() (core.State, error) {
		disk := c.h.disk.memory.Clone()
		disk.PowerLoss(0, 0)
		opened, err := disk.Open()
		return opened.State, err
	})
	c.hostMonitor.passCompleted(previous)
}

// A nearly full disk rejects a snapshot on purpose. The simulator itself fails a run that has no such reason.
func (c *checkedHost) snapshotRejected(s *core.Snapshot) {
	c.checker.Without("Whole Snapshot")
	c.hostMonitor.snapshotRejected(s)
}

func (c *checkedHost) ranTask(t *replica.Task) {
	c.Ran(t, c.h.machine.machine)
	c.hostMonitor.ranTask(t)
}

// runChecked is Run with every host under the checker.
func runChecked(o *Options, checker *hosttest.Cluster) *Result {
	w := &world{options: o, result: &Result{Seed: o.Seed}}
	w.guard(func() {
		w.build()
		for i := range w.hosts {
			h := &w.hosts[i]
			h.monitor = &checkedHost{hostMonitor: h.monitor, h: h, checker: checker}
		}
		w.run()
	})
	return w.conclude()
}

// A seed is the simulator's random scenario for that seed, with at most three seconds of faults, and the recovery.
// With -short, which suits the race detector, it ends after 500 steps.
func TestSimulatorKeepsTheHostContract(t *testing.T) {
	const faultNanos = 3e9
	seeds := testsize.Scale[uint64](4, 20, 1000)
	var until uint64
	if testing.Short() {
		until = 500
	}
	unseen := map[string]uint64{}
	for seed := uint64(1); seed <= seeds; seed++ {
		checker := hosttest.New(func(rule, format string, args ...any) {
			t.Errorf("seed %d: %s: %s", seed, rule, fmt.Sprintf(format, args...))
		})
		checked := runChecked(&Options{Seed: seed, MaxNanos: faultNanos, Until: until}, checker)
		if checked.Failure != nil {
			t.Errorf("seed %d: %+v", seed, checked.Failure)
		}
		if seed <= 3 && checked.TraceHash != Run(&Options{Seed: seed, MaxNanos: faultNanos, Until: until}).TraceHash {
			t.Errorf("seed %d: the checker has changed the run", seed)
		}
		for _, line := range checker.Unseen() {
			unseen[line]++
		}
	}

	for line, n := range unseen {
		t.Logf("in %d of %d seeds, %s", n, seeds, line)
	}
	for _, line := range []string{"Stored As Written: Synced was never called", "Same State: no digests were compared"} {
		if unseen[line] == seeds {
			t.Errorf("in all seeds, %s", line)
		}
	}
}
