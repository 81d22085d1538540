package multiraft

import (
	"context"
	"errors"
	"fmt"

	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/exchange"
)

// Move moves a group's replica from one host to another, and returns when the old one has left the membership. It works
// on any host. The group keeps serving: a new replica, with a new ID, catches up and then replaces the old one. The
// group needs a quorum, but from may be dead; if it returns, it gives up its replica. Move finds the group as
// [Host.Placement] does.
//
// If from and to are the same, Move rebuilds a replica that has failed or whose data is lost or rolled back. It leaves
// any other alone, but waits until a running one has caught up, and cancels a rebuild that has become unnecessary.
// If to is a member and from is not, the move counts as complete.
//
// A move continues when its caller gives up. Repeat the call to wait for it, give another target to redirect it, or
// swap from and to to cancel it. Another move of the group cancels it if its target has been down for ten seconds. A
// new replica that fails is replaced after a pause that doubles up to 30 s, and the error names its failure.
func (h *Host) Move(ctx context.Context, name, from, to string) error {
	if err := errors.Join(checkName(name), h.checkAddresses(from, to)); err != nil {
		return err
	}
	var p *placement
	return h.tasks.Retry(ctx, func(ctx context.Context) error {
		if p == nil || len(p.runners) == 0 {
			replies := h.peers.Survey(ctx, []string{name}, []string{from, to})
			if p = h.placements(replies)[name]; p == nil {
				return h.whyNotFound(name, replies)
			}
		}
		return h.askToMove(ctx, name, p, from, to)
	})
}

func (h *Host) whyNotFound(name string, replies []exchange.Reply) (err error) {
	known := h.catalog.Group(name)
	if known.IsRemoved() {
		return fmt.Errorf("%w: %q", ErrRemoved, name)
	}
	for _, r := range replies {
		err = errors.Join(err, r.Err)
	}
	if err == nil && len(replies) > 0 && len(known.Incarnations) == 0 {
		return fmt.Errorf("%w: no host has a group %q", ErrInvalid, name)
	}
	return errors.Join(fmt.Errorf("no host that answers has a group %q", name), err)
}

// askToMove has the first of p.runners advance a move, and drops it from them.
func (h *Host) askToMove(ctx context.Context, name string, p *placement, from, to string) error {
	if len(p.runners) == 0 {
		return fmt.Errorf("group %q has no leader", name)
	}
	runner := p.runners[0]
	p.runners = p.runners[1:]
	_, err := h.peers.Call(ctx, runner, &exchange.Request{Kind: exchange.Move, Group: name, Cluster: p.cluster,
		From: from, To: to})
	return err
}
