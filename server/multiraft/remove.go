package multiraft

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
)

// Remove deletes a group and its data on all hosts, permanently. It returns once a majority of the voters' hosts have done
// so, after which the group commits nothing; the others follow when they hear of it. If that majority is dead, Remove
// deletes the replicas that it reaches, and waits until ctx is done. It returns [ErrNoReplica] if no host that it can reach
// knows the group.
func (h *Host) Remove(ctx context.Context, name string) error {
	if err := checkName(name); err != nil {
		return err
	}
	found := true
	err := h.retry(ctx, func(ctx context.Context) error {
		r := removal(name, h.survey(ctx, []string{name}, nil))
		if found = r.Cluster != 0; !found || ctx.Err() != nil {
			return ctx.Err()
		}
		// This host's record lets a later call find the members that remain.
		if err := h.remove(ctx, r); err != nil || len(r.Hosts) == 0 {
			return err
		}
		return checkRemoved(r, h.callAll(ctx, r.Hosts, func(int) *request { return r }))
	})
	if err == nil && !found {
		return fmt.Errorf("%w of group %q on any host that this one can reach", ErrNoReplica, name)
	}
	return err
}

// removal returns the request that removes a group, given a survey of its name. Its Hosts are those that it must be sent to.
func removal(name string, replies []reply) *request {
	r := &request{Kind: requestRemove, Group: name}
	if p := placements(replies)[name]; p != nil {
		r.Cluster, r.Hosts = p.cluster, p.hosts
	}
	// A removal that has begun hides its group from the placements. A restored group is later than a created one.
	for _, p := range replies {
		if i := slices.IndexFunc(p.Groups, func(d description) bool { return d.Adopted }); i >= 0 {
			r.Cluster = cmp.Or(r.Cluster, p.Groups[i].Cluster)
		}
	}
	var recorded []string
	for _, p := range replies {
		for _, d := range p.Groups {
			if r.Cluster = cmp.Or(r.Cluster, d.Cluster); d.Cluster != r.Cluster {
				continue
			}
			if r.Voters, recorded = r.Voters.merge(d.Voters), append(recorded, d.Hosts...); d.hasReplica() {
				r.Hosts = union(r.Hosts, []string{p.Address})
			}
		}
	}
	if len(r.Voters.Sets) > 0 {
		recorded = r.Voters.hosts()
	}
	r.Hosts = slices.CompactFunc(union(r.Hosts, recorded), func(a, b string) bool { return peerOf(a) == peerOf(b) })
	return r
}

// checkRemoved returns nil if the replies to a removal prove that the group has no quorum left. Each host answers with the
// voters that its replica knew at its end, so a majority of one configuration reveals any that has succeeded it.
func checkRemoved(r *request, replies []reply) error {
	known := r.Voters
	var done []string
	var errs []error
	for _, p := range replies {
		if codeOf(p.err) != "" {
			return p.err
		} else if errs = append(errs, p.err); p.err == nil {
			done = append(done, p.host)
		}
		for _, d := range p.Groups {
			if d.Cluster == r.Cluster {
				known = known.merge(d.Voters)
			} else if d.Adopted && d.hasReplica() { // the survey has missed it
				return fmt.Errorf("%s has a restored group %q", p.host, r.Group)
			}
		}
	}
	if len(known.Sets) == 0 {
		return checkMajority(replies)
	}
	for _, set := range known.Sets {
		left := slices.DeleteFunc(slices.Clone(set.Hosts), func(host string) bool { return hasHost(done, host) })
		if 2*len(left) >= len(set.Hosts) {
			return errors.Join(fmt.Errorf("group %q may still have a quorum on %q", r.Group, left), errors.Join(errs...))
		}
	}
	return nil
}

// remove deletes this host's replica of a removed group, and keeps it from being created late.
func (h *Host) remove(ctx context.Context, r *request) error {
	return h.exclusively(ctx, r.Group, func(g group) error {
		switch {
		case g.State == stateDamaged:
			return g.err
		case g.State == "" || g.Cluster == r.Cluster:
			g.Cluster, g.Voters = r.Cluster, g.Voters.merge(r.Voters)
			return h.erase(&g, stateRemoved, r.Hosts)
		case !slices.Contains(g.Removed, r.Cluster):
			if g.Removed = append(slices.Clone(g.Removed), r.Cluster); !h.save(&g) {
				return g.err
			}
		}
		return nil
	})
}

// voters is what is known of a group's voters: those of a committed configuration, and of any later ones. Its slices are
// never modified.
type voters struct {
	Committed core.Index `json:"committed"`
	Sets      []voterSet `json:"sets"`
}

// voterSet has a host for each voter of the configuration at Index. A joint configuration has two sets.
type voterSet struct {
	Index core.Index `json:"index"`
	Hosts []string   `json:"hosts"`
}

func votersOf(committed, latest *core.Configuration) voters {
	v := voters{Committed: committed.Index}
	for _, c := range []*core.Configuration{committed, latest} {
		for _, ids := range [][]core.ReplicaID{c.Voters, c.Outgoing} {
			members := slices.DeleteFunc(slices.Clone(c.Members), func(m core.Member) bool { return !slices.Contains(ids, m.ID) })
			if hosts := addresses(&core.Configuration{Members: members}); len(hosts) > 0 {
				v.Sets = append(v.Sets, voterSet{c.Index, hosts})
			}
		}
	}
	return voters{}.merge(v)
}

// voters returns what this host knows of a group's voters.
func (g *group) voters() voters {
	if g.run == nil {
		return g.Voters
	}
	v := g.run.seat.Replica.View()
	return g.Voters.merge(votersOf(v.Committed, v.Latest))
}

// merge combines two hosts' knowledge, and drops the sets that a committed configuration has succeeded.
func (v voters) merge(other voters) voters {
	all := voters{Committed: max(v.Committed, other.Committed)}
	for _, set := range slices.Concat(v.Sets, other.Sets) {
		same := func(s voterSet) bool { return s.Index == set.Index && slices.Equal(s.Hosts, set.Hosts) }
		if set.Index >= all.Committed && !slices.ContainsFunc(all.Sets, same) {
			all.Sets = append(all.Sets, set)
		}
	}
	return all
}

func (v voters) hosts() (all []string) {
	for _, set := range v.Sets {
		all = union(all, set.Hosts)
	}
	return all
}
