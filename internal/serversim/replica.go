package serversim

import (
	"cmp"
	"context"
	"io"
	"sync/atomic"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/host/audit"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/server"
)

// Replica is one start of a server.Server, alone in its process or as one group's member in a host. Monitors and
// procedures that take a Replica work on both.
type Replica struct {
	// Server is set before the Workload's serve function is called.
	Server *server.Server

	world   *World
	Process *Process
	Set     ReplicaSet
	name    string
	history string // is shared by the replicas of one Raft cluster
	Config  server.Config
	trail   *audit.Trail
	// open is done once the process is dead, or its host has closed the replica.
	open     context.Context
	Wrong    atomic.Bool // see NoteState
	status   statusMonitor
	phases   chan struct{} // see enterPhase
	loosened atomic.Bool   // a reload has raised its limits

	backups atomic.Int32 // calls of Backup in progress, each of which may hold a snapshot open until its writer returns

	reconfigured atomic.Int64 // the world's time of its latest membership change, or zero

	changed atomic.Uint64 // the index of the last entry that it has applied, other than a no-op

	met []core.ReplicaID // see Node.hasMet; the world's lock guards it
}

func (r *Replica) String() string { return r.name }

// Alive reports whether the replica has neither exited nor been killed. Whatever it does afterwards does not count.
func (r *Replica) Alive() bool { return r.open.Err() == nil }

// hosted reports whether a multiraft.Host runs the replica.
func (r *Replica) hosted() bool { return r != &r.Process.Replica }

// Monitor starts the checks that follow a replica from its start.
func (r *Replica) Monitor() {
	alarms := r.Server.Events(r.open)
	r.goInProcess(func() { r.watchAlarms(alarms) })

	r.status.subscribe(r.Server.Events(r.open))

	reported := r.Server.Events(r.open)
	r.goInProcess(func() { r.checkReports(reported) })

	r.goInProcess(r.callInEachPhase)
}

// goInProcess starts a goroutine that is frozen with the replica, and not with the caller, which may be another host.
func (r *Replica) goInProcess(f func()) {
	r.world.Go(func() {
		defer r.Process.Enter()()
		f()
	})
}

// Attempt tries a request once, and records its outcome. It does nothing if r is nil.
func (r *Replica) Attempt(request func(*Replica, context.Context) error) {
	if r == nil {
		return
	}
	r.Bounded("an operator's request", AttemptTimeout, func(ctx context.Context) {
		r.world.Logf("operator: %v answers %v", r, request(r, ctx))
	})
}

// DefaultTick is that of a server.Config without one.
const DefaultTick = 10 * time.Millisecond

// electionTimeout returns the least election timeout that the replica was started with.
func (r *Replica) electionTimeout() time.Duration {
	return cmp.Or(r.Config.Tick, DefaultTick) * time.Duration(cmp.Or(r.Config.ElectionTicks, 30))
}

// A ReplicaSet is one Raft cluster with its workload: a Cluster, or one group.
type ReplicaSet interface {
	// Members returns the machines that should run a replica.
	Members() []*Node
	// ReplicaAt returns a machine's replica if it has started, is alive and is not frozen, or nil.
	ReplicaAt(*Node) *Replica
	// Converged returns nil if every member serves, and has the membership that the operator expects.
	Converged(context.Context) error
	// Probe returns nil once it has written and read through a replica.
	Probe(context.Context, *Replica) error
	// Fill and checkSnapshot are as in Store. fill returns errors.ErrUnsupported if the workload is none.
	Fill(ctx context.Context, r *Replica, bytes int) error
	CheckSnapshot(index core.Index, snapshot io.Reader) error
	// ReportsProblem reports whether an operator who reads the status of a replica, or of its host, sees a problem.
	ReportsProblem(context.Context, *Replica) bool
	// CallWrongly makes the invalid calls that only this kind of set has. Each must be refused.
	CallWrongly(*Replica)
	// ExpectsAlarm reports whether a replica's alarm concerns a state that has been corrupted.
	ExpectsAlarm(*Replica, *server.Event) bool
}

// replicasOf returns the replicas that serve.
func replicasOf(sets ...ReplicaSet) (all []*Replica) {
	for _, set := range sets {
		for _, n := range set.Members() {
			if r := set.ReplicaAt(n); r != nil {
				all = append(all, r)
			}
		}
	}
	return all
}

func (w *World) Replicas() []*Replica { return replicasOf(w.deployment.Sets()...) }

// target returns the member that a Step.Target selects.
func (w *World) target(set ReplicaSet, selector int) *Node {
	members := set.Members()
	if selector != plan.Leader {
		return members[selector%len(members)]
	}

	leader := members[0]
	var term core.Term
	for _, r := range replicasOf(set) {
		st, err := r.Server.Status(w.Context())
		if err == nil && st.Role == core.RoleLeader && st.Term > term {
			leader = r.Process.Node
			term = st.Term
		}
	}
	return leader
}
