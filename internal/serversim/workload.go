package serversim

import (
	"context"
	"io"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// Workload is a service with its clients and their checks. It serves one run, and reports violations with
// [World.Fail]. Its methods are called concurrently.
type Workload interface {
	// Launch returns the state machine for a starting process. serve is called once p.Server runs, and starts the
	// service's own listeners. stop must close them; it may drain requests until ctx is done.
	Launch(p *Process) (m replica.StateMachine, serve func() (stop func(ctx context.Context)))
	// Clients starts the clients of a cluster, with [World.Go], until ctx is done. When it returns, they must have
	// identified their cluster: a second one may appear at its addresses afterwards. In a short plan, clients should send
	// requests only in [World.Volleys]. A plan with plan.WipeFounder has no clients, but only probes.
	Clients(ctx context.Context, c *Cluster)
	// Probe returns nil once it has written and read through a process.
	Probe(ctx context.Context, p *Process) error
	// Settled returns nil once the recovered cluster has done all that its clients can expect, such as notifying them.
	Settled(c *Cluster) error
	// Check checks the history after all clients have stopped.
	Check() plan.Requests
}

// Administrator is implemented by a Workload whose service has its own administrative API. Otherwise the operator calls
// the server's methods.
type Administrator interface {
	// Change makes a membership change through a process. Repeating a change must succeed. The error matches
	// server.ErrUnknown unless the change has had no effect.
	Change(ctx context.Context, p *Process, op core.Operation) error
	Transfer(ctx context.Context, p *Process, to core.ReplicaID) error
	Backup(ctx context.Context, p *Process, w io.Writer) error
}

// Store is implemented by a Workload that helps the operator to check backups.
type Store interface {
	// Fill appends an entry of at least that many bytes through a process. The entry must not change the state.
	Fill(ctx context.Context, p *Process, bytes int) error
	// CheckSnapshot returns an error unless a state machine's snapshot holds the cluster's state at an index.
	CheckSnapshot(c *Cluster, index core.Index, snapshot io.Reader) error
}

// Limited is implemented by a Workload whose service observes Plan.QuotaBytes.
type Limited interface {
	// Grow adds about that many bytes to the state, and reports whether the quota has allowed it.
	Grow(ctx context.Context, p *Process, bytes int) (fits bool, err error)
	// Shrink removes what Grow has added.
	Shrink(ctx context.Context, p *Process) error
}

// LogReader is implemented by a Workload that needs the committed entries.
type LogReader interface {
	// Applying passes entries just before a replica of c applies them. It must not modify or keep them.
	Applying(c *Cluster, entries []core.Entry)
}

// direct is the Administrator that calls the server.
type direct struct{}

func (direct) Change(ctx context.Context, p *Process, op core.Operation) error {
	committed, err := p.Server.SubmitChange(ctx, core.Change{Operations: []core.Operation{op}})
	p.Require(err != nil || op.Kind == confchange.Remove || committed.Has(op.ID),
		"SubmitChange returns the configuration %+v for %+v", committed, op)
	if len(committed.Voters) > 0 && reflects(&committed, op) {
		return nil
	}
	return err
}

func (direct) Transfer(ctx context.Context, p *Process, to core.ReplicaID) error {
	return p.submitTransfer(ctx, to)
}

func (direct) Backup(ctx context.Context, p *Process, w io.Writer) error {
	_, err := p.Server.Backup(ctx, w)
	return err
}
