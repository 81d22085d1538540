package multiraft

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/server"
)

// Restore creates a group from a backup that server.Server.Backup has written, with a voter on each of the given hosts,
// which must include this one. It waits for all of them to be up, and returns when all vote. The group serves as soon as
// this host has its replica.
//
// The name may be new, or that of a group that was removed; otherwise the error is [ErrExists]. Call Restore on one host
// only. After an error, call [Host.Remove] before you try again. If ctx is done first, backup may still be read.
func (h *Host) Restore(ctx context.Context, name string, backup io.Reader, hosts ...string) error {
	if err := errors.Join(checkName(name), h.checkFounders(numbered(hosts))); err != nil {
		return err
	} else if !hasHost(hosts, h.config.Address) {
		return fmt.Errorf("%w: call Restore on one of the group's hosts, and not on %s", ErrInvalid, peerOf(h.config.Address))
	}
	// The group must not mix with the one that made the backup, nor with another restore of it.
	cluster := core.ClusterID(rand.Uint64() | 1)
	var others []string
	if err := h.retry(ctx, func(ctx context.Context) (err error) {
		others, err = h.prepareRestore(ctx, name, cluster, hosts)
		return err
	}); err != nil {
		return err
	}
	if err := h.exclusively(ctx, name, func(g group) error { return h.restore(g, cluster, backup) }); err != nil {
		return err
	}
	return h.retry(ctx, func(ctx context.Context) error { return h.grow(ctx, name, cluster, others) })
}

// prepareRestore checks that each host can take a replica, and returns the others' addresses as in their Config.Address.
func (h *Host) prepareRestore(ctx context.Context, name string, cluster core.ClusterID, hosts []string) (others []string, _ error) {
	if p := placements(h.survey(ctx, []string{name}, hosts))[name]; p != nil {
		return nil, fmt.Errorf("%w: %q is on %q; remove it first, or choose another name", ErrExists, name, p.holders)
	}
	for _, r := range h.callAll(ctx, hosts, func(int) *request { return &request{Kind: requestCheck, Group: name, Cluster: cluster} }) {
		switch {
		case errors.Is(r.err, ErrExists): // its next review deletes it
			return nil, fmt.Errorf("%s still has a replica of the removed group %q", r.host, name)
		case r.err != nil:
			return nil, r.err
		case peerOf(r.Address) != r.host:
			return nil, errAlias(r.host, r.Address)
		case r.Address != h.config.Address:
			others = append(others, r.Address)
		}
	}
	return others, nil
}

// restore starts the first replica of a restored group.
func (h *Host) restore(g group, cluster core.ClusterID, backup io.Reader) error {
	if err := h.vacate(&g, cluster); err != nil {
		return err
	} else if err := h.reserve(); err != nil {
		return err
	}
	// Until the data is complete, the record is a tombstone, so that the next start deletes what a crash has left.
	g.record, g.err = record{State: stateLeft, Cluster: cluster, Removed: g.removedClusters()}, nil
	if h.save(&g) {
		if _, err := server.Restore(h.dataDir(g.name), cluster, core.Member{ID: 1, Address: h.config.Address}, backup); err != nil {
			g.err = fmt.Errorf("multiraft: restore group %q: %w", g.name, err)
		} else {
			g.State, g.ID, g.Adopted = stateRunning, 1, true
			h.save(&g)
		}
	}
	if h.unreserve(); g.err != nil {
		return g.err
	}
	return h.start(&g)
}

// vacate returns nil if the host has no replica under a group's name, and no files of one.
func (h *Host) vacate(g *group, cluster core.ClusterID) error {
	if !g.hasReplica() { // the operator may have put a data directory there
		if err := h.reload(g); err != nil {
			return err
		}
	}
	if err := h.mayCreate(g, cluster, 0, false); err != nil || g.State == "" {
		return err
	}
	return h.deleteData(g)
}

// grow adds voters at the other hosts of a restored group, and returns nil once they vote.
func (h *Host) grow(ctx context.Context, name string, cluster core.ClusterID, others []string) error {
	g := h.group(name)
	if g.Cluster != cluster || g.State == stateRemoved {
		return fmt.Errorf("%w: %q, during its restore", ErrRemoved, name)
	} else if !g.runs() {
		return fmt.Errorf("group %q: %w", name, g.whyNotRunning())
	} else if err := g.run.Barrier(ctx); err != nil {
		return fmt.Errorf("group %q: %w", name, err)
	}
	v := g.run.seat.Replica.View()
	c := v.Latest
	if len(c.Members) == 1 && len(others) > 0 {
		var operations []core.Operation
		for _, m := range numbered(others) {
			operations = append(operations, core.Operation{Kind: confchange.AddVoter, ID: c.HighestID() + m.ID, Address: m.Address})
		}
		return g.run.change(ctx, c, operations...)
	}
	for _, id := range c.Learners {
		if !g.run.seat.Replica.HasMet(id) { // the leader would do this too, but cannot report a refusal
			if err := h.invite(ctx, g.run, c.Member(id).Address); err != nil {
				return err
			}
		}
	}
	if c.EntryID != v.Committed.EntryID || c.IsJoint() || len(c.Planned) > 0 {
		return errMoving
	}
	return nil
}
