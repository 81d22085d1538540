package multiraft

import (
	"context"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/addrs"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/catalog"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/exchange"
)

// placement is where a survey has found one group.
type placement struct {
	catalog.Incarnation
	hosts        []string // the addresses of its members, as far as they are known
	holders      []string // the hosts that have a replica
	runners      []string // those whose replicas run and know a leader, the leader's first
	awaited      []string // the hosts of a restore whose voters the membership does not plan yet
	membersKnown bool
	joined       []core.ReplicaID // the replicas that run, and are no longer joining
	joining      []core.ReplicaID // those that run, and still are
}

// placements merges the replies to a survey. It leaves out the incarnations that were removed. Of several that claim a
// name, it prefers one with a leader, then that of this host's replica, and then the earliest.
func (h *Host) placements(replies []exchange.Reply) map[string]*placement {
	type key struct {
		name    string
		cluster core.ClusterID
	}
	found := map[key]*placement{}
	var order []key
	for _, r := range replies {
		for _, d := range r.Groups {
			known := h.catalog.Group(d.Name)
			i, ok := known.Find(d.Cluster)
			if !d.HasReplica() || checkName(d.Name) != nil || d.Cluster == 0 || i.Fate != catalog.Live {
				continue
			}
			k := key{d.Name, d.Cluster}
			if found[k] == nil {
				// The catalog lacks a group none of whose replicas has run since v0.3.0, or at all.
				if !ok && len(known.Claimants()) > 0 {
					continue
				}
				if !ok {
					i.Origin = d.Origin
				}
				found[k] = newPlacement(&i)
				order = append(order, k)
			}
			found[k].add(&r, &d)
		}
	}

	all := map[string]*placement{}
	for _, k := range order {
		p, rival := found[k], all[k.name]
		if rival == nil || p.isPreferredTo(rival, h.table.group(k.name).Cluster) {
			all[k.name] = p
		}
	}
	return all
}

func newPlacement(i *catalog.Incarnation) *placement {
	hosts := addrs.Of(&i.Committed)
	return &placement{Incarnation: *i, hosts: hosts, membersKnown: len(hosts) > 0}
}

func (p *placement) add(r *exchange.Reply, d *exchange.Description) {
	p.holders = append(p.holders, r.Address)
	if p.Committed.HighestID() <= 1 {
		p.awaited = addrs.Union(p.awaited, d.Grow)
	}
	if d.Runs && d.Joining {
		p.joining = append(p.joining, d.ID)
	} else if d.Runs {
		p.joined = append(p.joined, d.ID)
	}
	if d.Leader == d.ID {
		p.runners = slices.Insert(p.runners, 0, r.Host)
	} else if d.Leader != 0 {
		p.runners = append(p.runners, r.Host)
	}

	if len(p.Committed.Members) == 0 { // the records have to stand in
		p.hosts = addrs.Union(p.hosts, append(slices.Clone(d.Hosts), r.Address))
		p.membersKnown = p.membersKnown || len(d.Hosts) > 0
	}
}

func (p *placement) isLed() bool { return len(p.runners) > 0 }

func (p *placement) isPreferredTo(rival *placement, own core.ClusterID) bool {
	switch {
	case p.isLed() != rival.isLed():
		return p.isLed()
	case p.Cluster == own || rival.Cluster == own:
		return p.Cluster == own
	}
	return p.Began < rival.Began
}

// withReplicas adds to g the incarnations of which a survey of its name has found replicas. The catalog lacks those
// none of whose replicas has run since v0.3.0, or at all.
func withReplicas(g catalog.Group, replies []exchange.Reply) catalog.Group {
	found := catalog.Group{Name: g.Name}
	for _, r := range replies {
		for _, d := range r.Groups {
			if d.HasReplica() && d.Name == g.Name && d.Cluster != 0 {
				found.Incarnations = append(found.Incarnations,
					catalog.Incarnation{Cluster: d.Cluster, Origin: d.Origin})
			}
		}
	}
	return g.Merge(found)
}

// Placement returns the addresses of the members of every group, as in their hosts' Config.Address. It asks the given
// hosts, and all that this one has ever heard of. It skips hosts that do not answer within three seconds, and leaves
// out a group of which it reaches no replica. Placement is for routing: cache its result. It therefore lists the host
// of a new voter only once [Host.Group] succeeds there, or if that host is silent and the voter has been promoted.
//
// A new host joins the cluster with its first call that names another host, such as this one or [Host.Create].
func (h *Host) Placement(ctx context.Context, hosts ...string) (map[string][]string, error) {
	if err := h.checkAddresses(hosts...); err != nil {
		return nil, err
	}
	replies, err := h.survey(ctx, nil, hosts)
	if err != nil {
		return nil, err
	}
	all := map[string][]string{}
	for name, p := range h.placements(replies) {
		all[name] = p.serving()
	}
	return all, nil
}

// serving returns the sorted addresses of the members, without those of new replicas that cannot answer yet. A promotion
// may precede that, and the catalog may not know of one that is complete, so the replica's own host decides.
func (p *placement) serving() []string {
	c := p.Committed
	if len(c.Members) == 0 {
		return addrs.Union(p.hosts, nil)
	}
	c.Members = slices.DeleteFunc(slices.Clone(c.Members), func(m core.Member) bool {
		return slices.Contains(p.joining, m.ID) || (c.Promotes(m.ID) && !slices.Contains(p.joined, m.ID))
	})
	return addrs.Union(addrs.Of(&c), nil)
}

// survey is exchange.Peers.Survey, with an error if it was interrupted.
func (h *Host) survey(ctx context.Context, names, hosts []string) ([]exchange.Reply, error) {
	replies := h.peers.Survey(ctx, names, hosts)
	if h.tasks.Context.Err() != nil {
		return nil, server.ErrClosed
	}
	return replies, ctx.Err()
}
