package serversim

import (
	"context"

	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/server"
)

// A Deployment is what the machines of a run host: one replica each, or a multiraft.Host each.
type Deployment interface {
	// Found starts the machines, and reports whether all replicas serve.
	Found() bool
	// RunProcess runs a process to its end. It returns the error with which that refused to start or halted, or nil.
	RunProcess(*Process) error
	// Sets returns the current cluster, or the groups that exist.
	Sets() []ReplicaSet
	// StartClients starts clients that run until the context is done.
	StartClients(context.Context)
	// Action returns the function of a kind of step that the deployment carries out in its own way, or nil.
	Action(plan.Kind) func(*Step)
	// Perform carries out the procedures, each no earlier than its time from now, and returns when all have ended.
	Perform([]plan.Step)
	// AwaitRecovery checks the end state of a run.
	AwaitRecovery()
	// Conclude carries out one more procedure once all is calm. It must succeed.
	Conclude()
	// Check checks the history after all clients have stopped.
	Check() plan.Requests
}

// standalone is the deployment in which each process is one replica of the Workload's service.
type standalone struct{ *World }

func (standalone) RunProcess(p *Process) error { return p.run(func(*server.Config) {}) }

func (w standalone) Sets() []ReplicaSet {
	if c := w.current(); c != nil {
		return []ReplicaSet{c}
	}
	return nil
}

func (w standalone) StartClients(ctx context.Context) {
	if w.Plan.Has(plan.WipeFounder) {
		w.current().probeInVolleys(ctx)
		return
	}
	w.workload.Clients(ctx, w.current())
}

func (standalone) Action(plan.Kind) func(*Step) { return nil }

func (w standalone) Perform(procedures []plan.Step) {
	began := w.Now()
	for _, s := range procedures {
		if Sleep(w.Context(), began+s.At-w.Now()) {
			w.rushClients()
			w.NewStep(s).Run()
		}
	}
}

func (w standalone) Check() plan.Requests { return w.workload.Check() }
