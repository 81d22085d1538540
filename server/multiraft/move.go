package multiraft

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/server"
)

// Move moves a group's replica from one host to another, and returns when the old one has left the membership. It works on
// any host. The group keeps serving: a new replica, with a new ID, catches up and then replaces the old one. The group needs a
// quorum, but from may be dead; if it returns, it gives up its replica. Move finds the group as [Host.Placement] does.
//
// If from and to are the same, Move rebuilds a replica that has failed or whose data is lost or rolled back. It leaves
// any other alone, but waits until a running one has caught up, and cancels a rebuild that has become unnecessary.
// If to is a member and from is not, the move counts as complete.
//
// A move continues when its caller gives up. Repeat the call to wait for it, give another target to redirect it, or swap from
// and to to cancel it. Another move of the group cancels it if its target has been down for ten seconds. A new replica that
// fails is replaced after a pause that doubles up to 30 s, and the error names its failure.
func (h *Host) Move(ctx context.Context, name, from, to string) error {
	if err := errors.Join(checkName(name), h.checkAddresses(from, to)); err != nil {
		return err
	}
	var p *placement
	return h.retry(ctx, func(ctx context.Context) error {
		if p == nil || len(p.runners) == 0 {
			replies := h.survey(ctx, []string{name}, []string{from, to})
			if p = h.placements(replies)[name]; p == nil {
				return h.whyNotFound(name, replies)
			}
		}
		return h.requestMove(ctx, name, p, from, to)
	})
}

func (h *Host) whyNotFound(name string, replies []reply) (err error) {
	known := h.catalog.Group(name)
	if known.IsRemoved() {
		return fmt.Errorf("%w: %q", ErrRemoved, name)
	}
	for _, r := range replies {
		err = errors.Join(err, r.err)
	}
	if err == nil && len(replies) > 0 && len(known.Incarnations) == 0 {
		return fmt.Errorf("%w: no host has a group %q", ErrInvalid, name)
	}
	return errors.Join(fmt.Errorf("no host that answers has a group %q", name), err)
}

// requestMove has the first of p.runners advance a move, and drops it from them.
func (h *Host) requestMove(ctx context.Context, name string, p *placement, from, to string) error {
	if len(p.runners) == 0 {
		return fmt.Errorf("group %q has no leader", name)
	}
	runner := p.runners[0]
	p.runners = p.runners[1:]
	_, err := h.call(ctx, runner, &request{Kind: requestMove, Group: name, Cluster: p.cluster, From: from, To: to})
	return err
}

// errMoving means that a move is in progress.
var errMoving = errors.New("the new replica is still catching up")

// advanceMove takes the steps of a move for a few seconds, and returns nil if it is complete.
func (h *Host) advanceMove(ctx context.Context, r *request) error {
	if err := h.checkAddresses(r.From, r.To); err != nil {
		return err
	}
	for end, first := time.Now().Add(requestTimeout/2), true; ; first = false {
		g := h.group(r.Group)
		if !g.runs() || g.Cluster != r.Cluster {
			return fmt.Errorf("%s no longer runs group %q", h.address, r.Group)
		}
		if len(g.pendingVoters(g.run.seat.Replica.View().Latest)) > 0 { // they would be forgotten with this replica
			return fmt.Errorf("the restore of group %q has yet to add its voters: %v", r.Group, h.grow(ctx, r.Group, r.Cluster))
		}

		err := h.stepMove(ctx, g.run, r.From, r.To, first)
		if err != errMoving || time.Now().After(end) || !sleep(ctx, retryInterval) {
			return err
		}
	}
}

// stepMove derives the next step of a move from the membership alone, which is why any replica can continue it. Only the
// first step of a request changes the membership: by a later one, the caller may have given up and canceled the move.
func (h *Host) stepMove(ctx context.Context, r *run, from, to string, first bool) error {
	if err := r.Barrier(ctx); err != nil {
		return fmt.Errorf("group %q: %w", r.name, err)
	}
	v := r.seat.Replica.View()
	c := v.Latest
	if c.EntryID != v.Committed.EntryID || c.IsJoint() {
		return errMoving
	}
	sources, targets, rebuilds := membersAt(c, from), membersAt(c, to), peerOf(from) == peerOf(to)
	var failure error // of the replica at to
	change := func(operations ...core.Operation) error {
		if !first {
			return cmp.Or(failure, fmt.Errorf("the membership of group %q has changed meanwhile", r.name))
		}
		return r.change(ctx, c, operations...)
	}
	switch {
	case len(sources) == 0 && len(targets) == 0:
		return fmt.Errorf("%w: group %q has no replica on %s", ErrInvalid, r.name, from)
	case len(slices.DeleteFunc(slices.Clone(sources), c.Promotes)) > 1: // one new replica would replace them all
		return fmt.Errorf("replicas %v of group %q all have the address %s, because a host has taken that of another. Give "+
			"either host a new address, or replace the dead replica with SubmitChange", sources, r.name, peerOf(from))
	case len(sources) == 0 && !c.Promotes(targets[len(targets)-1]):
		// It would also find out by itself, but later.
		tell, cancel := context.WithTimeout(ctx, surveyTimeout)
		defer cancel()
		a, _ := h.call(tell, from, &request{Kind: requestRetire, Group: r.name, Cluster: r.Cluster(), Committed: *c,
			Facts: h.factsOf(r.name)})
		for _, d := range a.Groups {
			if d.hasReplica() && d.Cluster == r.Cluster() && c.Has(d.ID) {
				return fmt.Errorf("group %q lists the replica at %s under the address %q; give that", r.name, peerOf(from),
					c.Member(d.ID).Address)
			}
		}
		return nil
	case !rebuilds && len(targets) > 0 && len(sources) == 1 && c.Promotes(sources[0]) && isPlanned(c, targets[0]):
		return change(core.Operation{Kind: confchange.Remove, ID: sources[0]}) // it undoes a move
	}

	if len(c.Planned) > 0 && !isPlanned(c, slices.Concat(sources, targets)...) {
		if id := h.abandonedTarget(c); id != 0 {
			return change(core.Operation{Kind: confchange.Remove, ID: id})
		}
	}

	a, err := h.call(ctx, to, &request{Kind: requestCheck, Group: r.name, Cluster: r.Cluster(), Facts: h.factsOf(r.name),
		Probe: rebuilds && len(targets) == 1})
	if err != nil {
		return err
	} else if peerOf(a.Address) != peerOf(to) {
		return errAlias(to, a.Address)
	}
	for _, d := range a.Groups {
		if d.Failed && d.hasReplica() {
			failure = fmt.Errorf("the replica of group %q at %s has failed: %s", r.name, to, cmp.Or(d.Cause, "see its Status"))
		}
	}

	if len(targets) > 0 {
		target := targets[len(targets)-1]
		isSound := func(id core.ReplicaID) bool {
			return slices.ContainsFunc(a.Groups, func(d description) bool { return d.ID == id && d.hasReplica() && !d.Failed })
		}
		present := isSound(target)
		switch {
		case !rebuilds && !c.Promotes(target):
			return fmt.Errorf("%w: %s already has a replica of group %q", ErrInvalid, to, r.name)
		case target != targets[0] && c.Promotes(target) && isSound(targets[0]):
			// The replica that was to be rebuilt has recovered, and its host keeps it.
			return change(core.Operation{Kind: confchange.Remove, ID: target})
		case present && c.Promotes(target):
			return errMoving
		case present:
			return nil
		case !r.seat.Replica.HasMet(target):
			return cmp.Or(h.invite(ctx, r, to), errMoving)
		}
		// The replica there is lost, possibly in the middle of this move.
		sources = slices.Compact(slices.Sorted(slices.Values(slices.Concat(sources, targets))))
	}
	if len(c.Planned) > 0 && !isPlanned(c, sources...) {
		return errOtherMove(r.name, c)
	}

	added := core.Operation{Kind: confchange.AddLearner, ID: c.HighestID() + 1, Address: a.Address, Priority: c.Member(sources[0]).Priority}
	var operations []core.Operation
	c.Each(func(id core.ReplicaID) {
		if slices.Contains(sources, id) || c.Promotes(id) && slices.ContainsFunc(sources, func(s core.ReplicaID) bool { return c.Votes(s) }) {
			operations = append(operations, core.Operation{Kind: confchange.Remove, ID: id})
			if c.Votes(id) || c.Promotes(id) {
				added.Kind = confchange.AddVoter
			}
		}
	})
	return change(append(operations, added)...)
}

// isPlanned reports whether a change that is in progress concerns one of the members.
func isPlanned(c *core.Configuration, ids ...core.ReplicaID) bool {
	return slices.ContainsFunc(c.Planned, func(p confchange.Planned) bool { return slices.Contains(ids, p.ID) })
}

// abandonedTarget returns the new member of a move whose host is down, or zero. Removing it cancels the move. A promotion
// that replaces no voter is left alone, because canceling it would leave the group too small.
func (h *Host) abandonedTarget(c *core.Configuration) core.ReplicaID {
	contacts := h.contacts()
	for _, id := range c.Learners {
		if len(c.Planned) == 2 && isPlanned(c, c.Voters...) && c.Promotes(id) && contacts[peerOf(c.Member(id).Address)].isDown() {
			return id
		}
	}
	return 0
}

func errOtherMove(name string, c *core.Configuration) error {
	var from, to []string
	for _, p := range c.Planned {
		if host := peerOf(c.Member(p.ID).Address); p.Kind == confchange.Promote {
			to = append(to, host)
		} else {
			from = append(from, host)
		}
	}
	if len(from) == 0 {
		return fmt.Errorf("group %q waits for its new voters on %q; start those hosts, or Move their replicas", name, to)
	}
	return fmt.Errorf("group %q waits for a move from %q to %q; to cancel that, Move it back", name, from, to)
}

func errAlias(given, actual string) error {
	return fmt.Errorf("%w: the host at %s has the address %q; give that", ErrInvalid, given, actual)
}

// change changes the membership, provided that it is still c. It returns errMoving after a success.
func (r *run) change(ctx context.Context, c *core.Configuration, operations ...core.Operation) error {
	switch _, err := r.SubmitChange(ctx, core.Change{Operations: operations, If: c.EntryID, IfSet: true}); {
	case errors.Is(err, server.ErrAddress):
		return fmt.Errorf("%w: group %q: %w", ErrInvalid, r.name, err)
	case err != nil:
		return fmt.Errorf("group %q: %w", r.name, err)
	}
	return errMoving
}
