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
	"github.com/seaworthy-raft/seaworthy/server/internal/catalog"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/rules"
)

// This file decides whether a host takes a new replica.

// check executes requestCheck.
func (h *Host) check(ctx context.Context, r *request) error {
	g := h.group(r.Group)
	if r.Probe && g.runs() && g.Cluster == r.Cluster {
		if err := g.run.probe(ctx); err != nil {
			return fmt.Errorf("the replica of group %q at %s has not failed, but %w", g.name, h.address, err)
		}
	}
	if err := h.mayCreate(&g, r.Cluster, 0, len(r.Founding) > 0); err != nil {
		return err
	}
	if g.hasReplica() {
		return h.checkBackoff(&g)
	}

	if err := h.reserve(); err != nil {
		return err
	}
	h.unreserve()
	return h.expect(g.name)
}

// expect returns nil if this host is not being drained. A drain that begins later waits for the replica.
func (h *Host) expect(name string) error {
	if !h.reservations.expect(name) {
		return fmt.Errorf("%w: %s: %w", ErrInvalid, h.address, errDraining)
	}
	return nil
}

// mayCreate returns an error if a new replica must not take the place of g. id is zero if it has not been chosen yet.
func (h *Host) mayCreate(g *group, cluster core.ClusterID, id core.ReplicaID, founder bool) error {
	known, _ := h.catalog.Group(g.name).Find(cluster)
	switch at := h.address; {
	case founder && h.runningCopy() != "": // both would create the replica of their directory
		return fmt.Errorf("the directories of %s and %s are copies of each other; stop one of them", at, h.runningCopy())
	case g.isUnreadable():
		return g.err
	case g.State == stateDamaged && g.Cluster == 0:
		return fmt.Errorf("%w: %s: %w", ErrInvalid, at, g.err)
	case g.State == stateRemoved && founder || slices.Contains(g.removedClusters(), cluster) || known.Fate != catalog.Live:
		return fmt.Errorf("%w: %s remembers a group %q; choose another name, or restore a backup", ErrRemoved, at, g.name)
	case g.Cluster != cluster && h.isObsolete(g):
		return fmt.Errorf("%s is still setting an earlier group %q aside", at, g.name)
	case g.ID != 0 && g.Cluster != cluster && (founder || g.hasReplica()):
		return fmt.Errorf("%w: %q at %s", ErrExists, g.name, at)
	case id == 0:
	case g.Cluster == cluster && (id < g.ID || id == g.ID && g.isTombstone()):
		return fmt.Errorf("%w: replica %d of group %q has left %s, and never returns", ErrInvalid, id, g.name, at)
	case known.Committed.Retired(id):
		return fmt.Errorf("replica %d is no longer a member of group %q", id, g.name)
	case id > g.ID && g.hasReplica() && (g.failure() == nil || known.Refounded):
		return fmt.Errorf("%s still has replica %d of group %q", at, g.ID, g.name)
	}
	return nil
}

// checkBackoff returns the failure of a replica that was created too recently for another attempt.
func (h *Host) checkBackoff(g *group) error {
	if err := g.failure(); err != nil && time.Since(g.createdAt) < g.backoff {
		return fmt.Errorf("the new replica of group %q at %s has failed, and is tried again later: %v", g.name, h.address, err)
	}
	return nil
}

// noteAttempt doubles the backoff, unless the previous replica was created long ago.
func (g *group) noteAttempt() {
	if time.Since(g.createdAt) > 4*backoffMax {
		g.backoff = 0
	}
	g.createdAt = time.Now()
	g.backoff = min(max(2*g.backoff, time.Second/2), backoffMax)
}

// refresh brings g up to date before a new replica may take its place.
func (h *Host) refresh(g *group) error {
	if err := h.eraseIfObsolete(g); err != nil || g.hasReplica() {
		return err
	}

	// The operator may have put a data directory there.
	err := h.adopt(g)
	switch {
	case errors.Is(err, errPutBack): // see vacate
		return nil
	case errors.Is(err, server.ErrDirectory):
		return fmt.Errorf("%w: %s: %w", ErrInvalid, h.address, err)
	case err == nil && g.hasReplica():
		return h.start(g)
	}
	return err
}

// create starts a new replica, unless it exists. It takes the place of an earlier replica that has failed.
func (h *Host) create(g group, r *request) error {
	defer h.reservations.arrived(g.name)
	if err := h.refresh(&g); err != nil {
		return err
	}
	founds := len(r.Founding) > 0 && !r.Invited
	if err := h.mayCreate(&g, r.Cluster, r.ID, founds); err != nil {
		return err
	}
	if g.hasReplica() && g.ID == r.ID {
		return h.retryFirstStart(&g)
	}

	known := h.catalog.Group(g.name).With(r.Cluster, r.Origin)
	if founds && !rules.IsFirstLife(known, r.ID, h.identity.ID) {
		return fmt.Errorf("%s may have lost replica %d of group %q; rebuild it with Move", h.address, r.ID, g.name)
	}
	// A group may need the vote of a late founder even to move it away.
	draining := h.expect(g.name)
	if draining != nil && !known.Committed.Votes(r.ID) {
		return draining
	}

	if g.hasReplica() { // the group has committed a member that replaces it
		if err := h.erase(&g, stateLeft, rules.Expires, nil); err != nil {
			return err
		}
	}
	if err := h.vacate(&g); err != nil {
		return err
	}

	g.noteAttempt()
	g = group{name: g.name, createdAt: g.createdAt, backoff: g.backoff, record: record{State: stateNew, Cluster: r.Cluster,
		ID: r.ID, Founding: r.Founding, Hosts: r.Hosts, Voters: r.Voters, Origin: r.Origin, Removed: g.removedClusters()}}
	founds = founds && !known.Elected
	if founds {
		g.Origin = rules.Born(g.Origin, g.ID, rand.Uint32()|1)
	}
	c, err := h.register(&g, founds)
	if err != nil {
		return err
	}
	if draining == nil && h.catalog.Host(h.address).Drained {
		h.updateHost(h.address, func(host *catalog.Host) { host.Drained = false })
	}
	return h.launch(&g, c, g.running())
}

// register saves the record of a new replica, if the host has room and the application accepts it.
func (h *Host) register(g *group, founds bool) (*server.Config, error) {
	if err := h.reserve(); err != nil {
		return nil, err
	}
	defer h.unreserve()

	c, err := h.configure(g, founds)
	if err != nil {
		return nil, err
	}
	if !h.save(g) {
		return nil, errors.Join(g.err, closeMachine(c))
	}
	return c, nil
}

// retryFirstStart starts a replica that has a record, and has never run.
func (h *Host) retryFirstStart(g *group) error {
	if g.run != nil || g.State != stateNew {
		return nil
	}
	if err := h.checkBackoff(g); err != nil {
		return err
	}
	g.noteAttempt()
	return h.start(g)
}
