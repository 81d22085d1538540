package multiraft

import (
	"context"
	"errors"
	"fmt"

	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/addrs"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/catalog"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/exchange"
)

// Move moves a group's replica from one host to another, and returns when the old one has left the membership. It works
// on any host. The group keeps serving: a new replica, with a new ID, catches up and then replaces the old one. The
// group needs a quorum, but from may be dead; if it returns, it gives up its replica. Move finds the group as
// [Host.Placement] does. Each address stands for the host that has it when the call begins.
//
// If from and to are the same, Move rebuilds a replica that has failed or whose data is lost or rolled back. It leaves
// any other alone, but waits until a running one has caught up, and cancels a rebuild that has become unnecessary.
// If to is a member and from is not, the move counts as complete, for a voter once that runs.
//
// A move continues when its caller gives up. Repeat the call to wait for it, give another target to redirect it, or
// swap from and to to cancel it. Another move of the group cancels it if its target has been down for ten seconds, or
// if its new replica cannot run at an address of that other move. A new replica that fails is replaced after a pause that
// doubles up to 30 s, and the error names its failure.
func (h *Host) Move(ctx context.Context, name, from, to string) error {
	if err := errors.Join(checkName(name), h.checkAddresses(from, to)); err != nil {
		return err
	}
	names := []string{name}
	var source, target catalog.Place
	var p *placement
	return h.tasks.Retry(ctx, func(ctx context.Context) error {
		if p == nil || len(p.runners) == 0 {
			place, replies := h.resolve(ctx, from, names, []string{to})
			found := h.placements(replies)[name]
			if found == nil {
				return h.whyNotFound(name, replies)
			}
			if p == nil { // a host that has not found the group may not know who has had the addresses either
				source = place
				target = placeOf(exchange.ReplyOf(replies, to))
			}
			p = found
		}

		rebuilds := addrs.Peer(from) == addrs.Peer(to)
		return h.askToMove(ctx, name, p, h.catalog.Follow(source), h.catalog.Follow(target).Address, rebuilds)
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
func (h *Host) askToMove(ctx context.Context, name string, p *placement, source catalog.Place, to string,
	rebuilds bool) error {
	if len(p.runners) == 0 {
		return fmt.Errorf("group %q has no leader", name)
	}
	runner := p.runners[0]
	p.runners = p.runners[1:]

	if rebuilds {
		to = source.Address
	}
	_, err := h.peers.Call(ctx, runner, &exchange.Request{Kind: exchange.Move, Group: name, Cluster: p.Cluster,
		To: to, Source: source, Rebuild: rebuilds, Facts: h.catalog.FactsOf(name)})
	return err
}
