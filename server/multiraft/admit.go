package multiraft

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/addrs"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/catalog"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/exchange"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/records"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/rules"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/tasks"
)

// intake decides whether the host takes a replica that it does not have: a new one, or one whose directory has
// appeared.
type intake struct {
	*environment
	table        *table
	eraser       *eraser
	launcher     *launcher
	copies       *copyGuard
	reservations exchange.Reservations
}

// check executes exchange.Check.
func (in *intake) check(ctx context.Context, r *exchange.Request) error {
	g := in.table.group(r.Group)
	if r.Probe && g.runs() && g.Cluster == r.Cluster {
		if err := g.run.probe(ctx); err != nil {
			return fmt.Errorf("the replica of group %q at %s has not failed, but %w", g.name, in.address, err)
		}
	}
	if err := in.mayCreate(&g, r.Cluster, 0, len(r.Founding) > 0); err != nil {
		return err
	}
	if g.HasReplica() {
		return in.checkBackoff(&g)
	}

	if err := in.table.reserve(); err != nil {
		return err
	}
	in.table.unreserve()
	return in.expect(g.name)
}

// expect returns nil if this host is not being drained. A drain that begins later waits for the replica.
func (in *intake) expect(name string) error {
	if !in.reservations.Expect(name) {
		return fmt.Errorf("%w: %s: %w", ErrInvalid, in.address, exchange.ErrDraining)
	}
	return nil
}

// mayCreate returns an error if a new replica must not take the place of g. id is zero if it has not been chosen yet.
func (in *intake) mayCreate(g *group, cluster core.ClusterID, id core.ReplicaID, founder bool) error {
	if founder { // a host and its copy would both create the replica of their directory
		err := in.copies.checkAlone()
		if err != nil {
			return err
		}
	}

	known, _ := in.catalog.Group(g.name).Find(cluster)
	stays := known.Committed.Has(g.ID) && !isPlanned(&known.Committed, g.ID) // the new replica replaces another member
	switch at := in.address; {
	case g.isUnreadable():
		return g.err
	case g.State == records.Damaged && g.Cluster == 0:
		return fmt.Errorf("%w: %s: %w", ErrInvalid, at, g.err)
	case (g.State == records.Removed && founder) || slices.Contains(g.RemovedClusters(), cluster) ||
		known.Fate != catalog.Live:
		return fmt.Errorf("%w: %s remembers a group %q; choose another name, or restore a backup",
			ErrRemoved, at, g.name)
	case g.Cluster != cluster && in.eraser.isObsolete(g):
		return fmt.Errorf("%s is still setting an earlier group %q aside", at, g.name)
	case g.ID != 0 && g.Cluster != cluster && (founder || g.HasReplica()):
		return fmt.Errorf("%w: %q at %s", ErrExists, g.name, at)
	case id == 0:
	case g.Cluster == cluster && (id < g.ID || (id == g.ID && g.IsTombstone())):
		return fmt.Errorf("%w: replica %d of group %q has left %s, and never returns", ErrInvalid, id, g.name, at)
	case known.Committed.Retired(id):
		return fmt.Errorf("replica %d is no longer a member of group %q", id, g.name)
	case id > g.ID && g.HasReplica() && (g.failure() == nil || known.Refounded || stays):
		return fmt.Errorf("%s still has replica %d of group %q", at, g.ID, g.name)
	}
	return nil
}

// checkBackoff returns the failure of a replica that was created too recently for another attempt.
func (in *intake) checkBackoff(g *group) error {
	if err := g.failure(); err != nil && time.Since(g.createdAt) < g.backoff {
		return fmt.Errorf("the new replica of group %q at %s has failed, and is tried again later: %v",
			g.name, in.address, err)
	}
	return nil
}

// noteAttempt doubles the backoff, unless the previous replica was created long ago.
func (g *group) noteAttempt() {
	if time.Since(g.createdAt) > 4*tasks.BackoffMax {
		g.backoff = 0
	}
	g.createdAt = time.Now()
	g.backoff = min(max(2*g.backoff, time.Second/2), tasks.BackoffMax)
}

// refresh brings g up to date before a new replica may take its place.
func (in *intake) refresh(g *group) error {
	if g.Displaced != nil {
		return fmt.Errorf("%s is still undoing a restore of group %q: %v", in.address, g.name, g.err)
	}
	if err := in.eraser.eraseIfObsolete(g); err != nil || g.HasReplica() {
		return err
	}

	// The operator may have put a data directory there.
	err := in.adopt(g)
	switch {
	case errors.Is(err, errPutBack): // see vacate
		return nil
	case errors.Is(err, server.ErrDirectory):
		return fmt.Errorf("%w: %s: %w", ErrInvalid, in.address, err)
	case err == nil && g.HasReplica():
		return in.launcher.start(g)
	}
	return err
}

// create starts a new replica, unless it exists. It takes the place of an earlier replica that has failed.
func (in *intake) create(g group, r *exchange.Request) error {
	defer in.reservations.Arrived(g.name)
	if err := in.refresh(&g); err != nil {
		return err
	}
	founds := len(r.Founding) > 0 && !r.Invited
	if err := in.mayCreate(&g, r.Cluster, r.ID, founds); err != nil {
		return err
	}
	if g.HasReplica() && g.ID == r.ID {
		return in.retryFirstStart(&g)
	}

	known := in.catalog.Group(g.name).With(r.Cluster, r.Origin)
	if founds && !rules.IsFirstLife(known, r.ID, in.identity.ID) {
		return fmt.Errorf("%s may have lost replica %d of group %q; rebuild it with Move", in.address, r.ID, g.name)
	}
	// A group may need the vote of a late founder even to move it away.
	draining := in.expect(g.name)
	if draining != nil && !known.Committed.Votes(r.ID) {
		return draining
	}

	if g.HasReplica() { // the group has committed a member that replaces it
		if err := in.eraser.erase(&g, records.Left, rules.Expires, nil); err != nil {
			return err
		}
	}
	if err := in.eraser.vacate(&g); err != nil {
		return err
	}

	if draining == nil {
		if err := in.endDrain(); err != nil {
			return err
		}
	}

	g.noteAttempt()
	fresh := records.Record{State: records.New, Cluster: r.Cluster, ID: r.ID, Founding: r.Founding, Hosts: r.Hosts,
		Voters: r.Voters, Origin: r.Origin, Removed: g.RemovedClusters(), Home: in.identity.ID,
		Predecessor: g.PredecessorOf(r.Cluster)}
	g = group{name: g.name, Record: fresh, createdAt: g.createdAt, backoff: g.backoff}
	founds = founds && !known.Elected
	if founds {
		g.Origin = rules.Born(g.Origin, g.ID, rand.Uint32()|1)
	}
	c, err := in.register(&g, founds)
	if err != nil {
		return err
	}
	return in.launcher.launch(&g, c, g.Started())
}

// endDrain records that a call gives this host a replica, so that it no longer counts as drained. That must be durable
// before the replica's record is, or after a crash the host would report a replica that its drain has missed.
func (in *intake) endDrain() error {
	in.catalog.UpdateDirectory(in.identity.ID, func(d *catalog.Directory) { d.Drain = catalog.Serving })
	if in.catalog.Host(in.address).Drained {
		in.catalog.UpdateHost(in.address, func(host *catalog.Host) { host.Drained = false })
	}

	if in.catalog.Directory(in.identity.ID).DrainVersion <= neverDrained {
		return nil
	}
	return in.catalog.Save()
}

// register saves the record of a new replica, if the host has room and the application accepts it.
func (in *intake) register(g *group, founds bool) (*server.Config, error) {
	if err := in.table.reserve(); err != nil {
		return nil, err
	}
	defer in.table.unreserve()

	c, err := in.launcher.configure(g, founds)
	if err != nil {
		return nil, err
	}
	if !in.table.save(g) {
		return nil, errors.Join(g.err, closeMachine(c))
	}
	return c, nil
}

// retryFirstStart starts a replica that has a record, and has never run.
func (in *intake) retryFirstStart(g *group) error {
	if g.run != nil || g.State != records.New {
		return nil
	}
	if err := in.checkBackoff(g); err != nil {
		return err
	}
	g.noteAttempt()
	return in.launcher.start(g)
}

// lateFounder returns the request that creates this host's replica, if it has missed the founding of a group, or nil.
func (in *intake) lateFounder(name string) *exchange.Request {
	current, id := rules.LateFounder(in.catalog.Group(name), in.identity.ID)
	if id == 0 || in.table.group(name).State != "" {
		return nil
	}

	c := &current.Committed
	r := &exchange.Request{Group: name, Cluster: current.Cluster, ID: id, Origin: current.Origin, Hosts: addrs.Of(c),
		Voters: records.VotersOf(c, c)}
	if c.Index == 0 {
		r.Founding = c.Members
	}
	return r
}

// joinAsFounder creates the replica of a late founder. The group may need its vote to elect a leader.
func (in *intake) joinAsFounder(g group) error {
	if r := in.lateFounder(g.name); r != nil {
		return in.create(g, r)
	}
	return nil
}
