package multiraft

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/addrs"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/catalog"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/exchange"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/records"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/rules"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/tasks"
)

// Remove ends a group on all hosts. Each sets its replica aside for up to a day, and keeps the retained backups. Remove
// returns once a majority of the voters' hosts have done so, after which the group commits nothing; the others follow
// when they hear of it. An empty host at a voter's address counts as having lost that voter. If the majority is dead,
// Remove waits until ctx is done, and the group stays removed. It returns [ErrNoReplica], and changes nothing, if it
// reaches none of the group's hosts, unless [Host.Drain] was called for each of them.
//
// Remove affects only the group that had the name when it was called. If this host has not heard of a restore by then,
// or has only a fenced replica under the name, the error is [ErrExists], and nothing is removed. If [Status] reports
// the name as "contested", Remove ends the group that has a replica on this host, and returns ErrExists on a host that
// has none, or whose directory also runs as a copy. The group that remains can be removed only on a host that has a
// replica of it. A repeated call can still end a group that the first one did not know of, so check [Host.Placement]
// before you repeat it.
func (h *Host) Remove(ctx context.Context, name string) error {
	if err := checkName(name); err != nil {
		return err
	}
	before := h.catalog.Group(name)
	held := h.table.group(name).Cluster
	replies := h.peers.Survey(ctx, []string{name}, nil)
	if h.tasks.Context.Err() != nil {
		return server.ErrClosed
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	order, err := h.chooseRemoval(before, held, replies)
	if errors.Is(err, ErrNoReplica) && h.isUnusedAfterRestore(ctx, name) {
		return nil
	}
	if err != nil {
		return err
	}

	cluster := order.Cluster
	if len(order.Spared) > 0 {
		// This must be durable before the removal is, or a call that is repeated after a crash would name a rival.
		h.catalog.Note(name, catalog.Incarnation{Cluster: cluster, Spared: order.Spared})
		if err := h.tasks.Retry(ctx, func(context.Context) error { return h.catalog.Save() }); err != nil {
			return err
		}
	}

	return h.tasks.Retry(ctx, func(ctx context.Context) error {
		if replies == nil {
			replies = h.peers.Survey(ctx, []string{name}, nil)
		}
		survey := replies
		replies = nil
		ended, err := h.removeReplicas(ctx, name, cluster, survey)
		if err != nil {
			return err
		}

		// If a restore has come first, the old hosts may have acknowledged writes since, and must keep them.
		if ended != nil && !rules.IsSucceeded(h.catalog.Group(name), cluster) {
			h.catalog.Note(name, *ended)
		}
		tasks.Each(exchange.Answered(survey), exchange.SurveyMax, func(host string) {
			_, _ = h.peers.Ask(ctx, host, []string{name}) // or it hears of the end later
		})
		return nil
	})
}

// chooseRemoval returns the incarnation that a call of Remove names. before and held are what the host's catalog and its
// record said at the call, and replies is a survey since then.
func (h *Host) chooseRemoval(before catalog.Group, held core.ClusterID,
	replies []exchange.Reply) (none catalog.Incarnation, _ error) {
	name := before.Name
	all := h.catalog.Group(name)
	if len(all.Claimants()) == 0 {
		all = withReplicas(all, replies)
	}

	own := h.table.group(name)
	copied := h.copies.checkAlone()
	if copied != nil && own.HasReplica() {
		return none, fmt.Errorf("%w: Remove would end %q on both sides: %w", ErrExists, name, copied)
	}

	order, err := rules.Removal(all, h.callerOf(&own, all, replies))
	switch {
	case err != nil:
		return none, fmt.Errorf("%w: %q: %w", ErrExists, name, err)
	case order.Cluster == 0:
		return repeatedRemoval(all, replies)
	}

	current, _ := all.Find(order.Cluster)
	members := addrs.Of(&current.Committed)
	reached := exchange.AnyGroup(replies, func(d exchange.Description) bool { return d.Cluster == current.Cluster }) ||
		slices.ContainsFunc(exchange.Answered(replies), func(host string) bool { return addrs.Has(members, host) })
	mayReturn := len(members) == 0 || slices.ContainsFunc(members, func(a string) bool {
		return !h.catalog.Host(addrs.Peer(a)).Drained
	})
	if !reached && mayReturn {
		return none, errNotReached(name)
	}

	if own.Cluster != current.Cluster {
		for _, item := range h.eraser.alarms() {
			if item.Group == name {
				return none, fmt.Errorf("%w: this host's replica of %q is fenced. To discard it, delete %s; to remove "+
					"the group that has replaced it, call Remove on one of that group's hosts", ErrExists, name,
					h.eraser.trash.Path(item))
			}
		}
	}

	// A restore may even have given this host a replica during the survey.
	_, knew := before.Find(current.Cluster)
	if !knew && held != current.Cluster && len(before.Incarnations) > 0 {
		return none, fmt.Errorf("%w: %q has been restored, which this host did not know; call Remove again to "+
			"remove the restored group", ErrExists, name)
	}
	return order, nil
}

// callerOf returns what this host's record and a survey show of a name.
func (h *Host) callerOf(own *group, all catalog.Group, replies []exchange.Reply) rules.Caller {
	c := rules.Caller{
		Own:   own.Cluster,
		Holds: own.HasReplica() && own.Cluster != 0,
		Found: h.catalog.Sighted(all.Name),
	}
	for _, i := range withReplicas(catalog.Group{Name: all.Name}, replies).Incarnations {
		c.Found = append(c.Found, i.Cluster)
	}

	isSilent := func(member string) bool { return exchange.ReplyOf(replies, member).Err != nil }
	for _, i := range all.Claimants() {
		members := addrs.Of(&i.Committed)
		if len(members) == 0 || slices.ContainsFunc(members, isSilent) {
			c.Silent = append(c.Silent, i.Cluster)
		}
	}
	return c
}

// repeatedRemoval returns the incarnation that Remove names if no group claims the name: the call is repeated, or only
// former members answer.
func repeatedRemoval(g catalog.Group, replies []exchange.Reply) (catalog.Incarnation, error) {
	if len(g.Incarnations) > 0 {
		return catalog.Incarnation{Cluster: g.Incarnations[0].Cluster}, nil
	}
	for _, r := range replies {
		for _, d := range r.Groups {
			if d.ID != 0 {
				return catalog.Incarnation{Cluster: d.Cluster}, nil
			}
		}
	}
	return catalog.Incarnation{}, errNotReached(g.Name)
}

func errNotReached(name string) error {
	return fmt.Errorf("%w of group %q on any host that this one can reach", ErrNoReplica, name)
}

// removeReplicas sends the removal of an incarnation to its hosts, given a survey. It returns nil if the group has no
// quorum left at its members' addresses. ended is the fact for the catalog, if the hosts that have had its replicas
// prove it: an empty host may have lost a replica, but it may also have taken the address of a host that still serves.
func (h *Host) removeReplicas(ctx context.Context, name string, cluster core.ClusterID,
	survey []exchange.Reply) (ended *catalog.Incarnation, _ error) {
	before, _ := h.catalog.Group(name).Find(cluster)
	ended = &catalog.Incarnation{Cluster: cluster, Fate: catalog.Ended}
	if before.Fate != catalog.Ended { // otherwise the catalog has dropped the voters, and this call proves nothing new
		ended.EndedAfter = before.Rescued
	}

	// This host's record makes the removal durable, and lets a later call find the members that remain.
	r := h.removal(name, cluster, survey)
	if err := h.eraser.remove(ctx, r); err != nil {
		return nil, err
	}
	if len(r.Hosts) == 0 {
		return ended, nil
	}

	r.Facts = h.catalog.FactsOf(name)
	replies := h.peers.CallAll(ctx, r.Hosts, func(int) *exchange.Request { return r })
	if known, _ := h.catalog.Group(name).Find(cluster); known.HasEnded() {
		return &known, nil
	}
	if err := checkRemoved(r, replies); err != nil {
		return nil, err
	}

	member := func(d exchange.Description) bool { return d.Cluster == cluster && d.ID != 0 }
	for i, p := range replies {
		// A restore may have overwritten the host's record since the survey.
		if !exchange.AnyGroup([]exchange.Reply{p, exchange.ReplyOf(survey, p.Host)}, member) {
			replies[i].Err = ErrNoReplica
		}
	}
	if checkRemoved(r, replies) != nil {
		return nil, nil
	}
	return ended, nil
}

// removal returns the request that removes an incarnation, given a survey. Its Hosts are those that it must be sent to.
func (h *Host) removal(name string, cluster core.ClusterID, replies []exchange.Reply) *exchange.Request {
	known, _ := h.catalog.Group(name).Find(cluster)
	c := &known.Committed
	r := &exchange.Request{Kind: exchange.Remove, Group: name, Cluster: cluster, Hosts: addrs.Of(c),
		Voters: records.VotersOf(c, c)}

	var recorded []string
	for _, p := range replies {
		for _, d := range p.Groups {
			if d.Cluster != cluster {
				continue
			}
			r.Voters = r.Voters.Merge(d.Voters)
			recorded = append(recorded, d.Hosts...)
			if d.HasReplica() {
				r.Hosts = append(r.Hosts, p.Address)
			}
		}
	}
	if len(r.Voters.Sets) > 0 {
		recorded = r.Voters.Hosts()
	}
	r.Hosts = slices.CompactFunc(addrs.Union(r.Hosts, recorded), func(a, b string) bool {
		return addrs.Peer(a) == addrs.Peer(b)
	})
	return r
}

// checkRemoved returns nil if the replies to a removal prove that the group has no quorum left. Each host answers with
// the voters that its replica knew at its end, so a majority of one configuration reveals any that has succeeded it.
func checkRemoved(r *exchange.Request, replies []exchange.Reply) error {
	known := r.Voters
	var done []string
	var errs []error
	for _, p := range replies {
		if exchange.IsPermanent(p.Err) {
			return p.Err
		}
		errs = append(errs, p.Err)
		if p.Err == nil {
			done = append(done, p.Host)
		}
		for _, d := range p.Groups {
			if d.Cluster == r.Cluster {
				known = known.Merge(d.Voters)
			}
		}
	}
	if len(known.Sets) == 0 {
		return exchange.CheckMajority(replies)
	}
	done = addrs.Union(done, nil)
	for _, set := range known.Sets {
		left := slices.Clone(set.Hosts)
		for _, host := range done { // it has only one of the voters that share its address
			if at := slices.IndexFunc(left, func(voter string) bool { return addrs.Peer(voter) == host }); at >= 0 {
				left = slices.Delete(left, at, at+1)
			}
		}
		if 2*len(left) >= len(set.Hosts) {
			return errors.Join(fmt.Errorf("group %q may still have a quorum on %q", r.Group, left),
				errors.Join(errs...))
		}
	}
	return nil
}
