package serversim

import (
	"context"

	"github.com/seaworthy-raft/seaworthy/internal/verify/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/server"
)

// A deployment is what the machines of a run host: one replica each, or a multiraft.Host each.
type deployment interface {
	// found starts the machines, and reports whether all replicas serve.
	found() bool
	// runProcess runs a process to its end. It returns the error with which that refused to start or halted, or nil.
	runProcess(*Process) error
	// sets returns the current cluster, or the groups that exist.
	sets() []replicaSet
	startClients(context.Context)
	// perform carries out the procedures, each no earlier than its time from now, and returns when all have ended.
	perform([]plan.Step)
	// awaitRecovery checks the end state of a run.
	awaitRecovery()
	// check checks the history after all clients have stopped.
	check() plan.Requests
}

// standalone is the deployment in which each process is one replica of the Workload's service.
type standalone struct{ *World }

func (standalone) runProcess(p *Process) error { return p.run(func(*server.Config) {}) }

func (w standalone) sets() []replicaSet {
	if c := w.current(); c != nil {
		return []replicaSet{c}
	}
	return nil
}

func (w standalone) startClients(ctx context.Context) { w.workload.Clients(ctx, w.current()) }

func (w standalone) perform(procedures []plan.Step) {
	began := w.Now()
	for _, s := range procedures {
		if Sleep(w.Context(), began+s.At-w.Now()) {
			w.rushClients()
			w.newStep(s).run()
		}
	}
}

func (w standalone) check() plan.Requests { return w.workload.Check() }
