package hosttest_test

import (
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/hosttest"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// taskHost is a host of package replica for a sole voter. It runs and reports tasks only on request.
type taskHost struct {
	t       *testing.T
	cluster *hosttest.Cluster
	check   *hosttest.Process
	replica *replica.Replica
	storage *replica.Memory
	machine replica.StateMachine

	submitted, synced uint64
	queued, ran       []*replica.Task
}

func (h *taskHost) Apply(t *replica.Task)     { h.queued = append(h.queued, t) }
func (h *taskHost) Answer(a *replica.Answer)  { h.check.Replied(a) }
func (*taskHost) Send(*core.Message)          {}
func (*taskHost) Members(*core.Configuration) {}
func (*taskHost) Event(core.Event)            {}
func (*taskHost) SaveFailed(error, uint64)    {}

func (h *taskHost) Submit(w *replica.Write) {
	h.submitted = w.Seq
	if err := h.storage.Append(w); err != nil {
		h.t.Fatal(err)
	}
}

// newTaskHost returns the host of a leader, which has been given its first task.
func newTaskHost(t *testing.T) *taskHost {
	h := &taskHost{t: t, machine: kv.New(kv.DefaultLimits())}
	h.storage = replica.NewMemory(core.Configuration{Voters: []core.ReplicaID{1}})
	h.cluster = hosttest.New(func(rule, format string, args ...any) { t.Errorf(rule+": "+format, args...) })
	h.check = h.cluster.Process()

	config := core.Config{ID: 1, Cluster: 1, ElectionTicks: 10, HeartbeatTicks: 2, Limits: core.DefaultLimits()}
	var err error
	h.replica, err = replica.New(config, replica.Options{Recorder: h.check}, h.storage, h)
	if err != nil {
		t.Fatal(err)
	}
	h.wait()
	if len(h.queued) == 0 {
		t.Fatal("the host has no task")
	}
	return h
}

func (h *taskHost) tick(n uint32) {
	h.replica.Tick(n, uint32(h.submitted)+1, h.replica.WantJitter())
	for h.synced < h.submitted {
		h.synced = h.submitted
		h.replica.Completed(h.synced, h.storage.Sync(h.synced))
	}
}

func (h *taskHost) wait() {
	for range 30 {
		h.tick(1)
	}
}

func (h *taskHost) run() {
	for _, task := range h.queued {
		task.Run(h.machine)
		h.check.Ran(task, h.machine)
	}
	h.ran = append(h.ran, h.queued...)
	h.queued = nil
}

func (h *taskHost) report() {
	for _, task := range h.ran {
		h.replica.Applied(task)
	}
	h.ran = nil
}

func TestHostOfReplicaThatReportsNoTask(t *testing.T) {
	type acts = []func(*taskHost)
	run := (*taskHost).run
	report := (*taskHost).report
	wait := (*taskHost).wait
	pause := func(h *taskHost) { h.tick(1000) }
	propose := func(h *taskHost) { h.replica.Propose(1, []byte("a")) }
	turnOff := func(h *taskHost) { h.cluster.Without("Applied In Order") }

	for name, c := range map[string]struct {
		acts  acts
		fails bool
	}{
		"no report follows":                  {acts{run, propose, wait, run}, true},
		"the report is late":                 {acts{run, wait, report}, false},
		"only the last report is missing":    {acts{run, report, propose, wait, run, wait}, false},
		"the test ends first":                {acts{wait, run}, false},
		"the process was paused":             {acts{run, pause}, false},
		"the state machine is still at work": {acts{wait}, false},
		"the rule is off":                    {acts{turnOff, run, wait}, false},
	} {
		t.Run(name, func(t *testing.T) {
			h := newTaskHost(t)
			for _, act := range c.acts {
				act(h)
			}
			_, err := h.cluster.Checked()
			if (err != nil) != c.fails || (c.fails && !strings.Contains(err.Error(), "Replica.Applied")) {
				t.Errorf("Checked returns %v", err)
			}
		})
	}
}
