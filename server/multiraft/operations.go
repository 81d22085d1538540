package multiraft

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/digest"
	"github.com/seaworthy-raft/seaworthy/server"
)

const retryInterval = 100 * time.Millisecond

// retry repeats attempt until it succeeds or fails permanently, ctx is done, or the host is closed.
func (h *Host) retry(ctx context.Context, attempt func(context.Context) error) error {
	active, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(h.context, cancel)()
	var last error
	for ctx.Err() == nil && h.context.Err() == nil {
		err := attempt(active)
		if err == nil || codeOf(err) != "" {
			return err
		} else if active.Err() == nil { // otherwise the error says only that
			last = err
		}
		sleep(active, retryInterval)
	}
	return errors.Join(cmp.Or(ctx.Err(), server.ErrClosed), last)
}

// Create creates a group with a voter on each of the given hosts, which need not include this one. Give each host as in its
// Config.Address. Create returns once a majority of them have their replicas, without waiting for an election. The others
// get theirs from the leader.
//
// Create succeeds if the group was founded on the same hosts before, wherever its replicas are now, so every process can call
// it at every start. After [ErrFull] or [ErrInvalid] the group may exist on some hosts: repeat the call, or remove the group.
func (h *Host) Create(ctx context.Context, name string, hosts ...string) error {
	hosts = slices.Sorted(slices.Values(hosts))
	// Groups of one name with other founders must never mix.
	cluster := digest.Bytes(uint64(h.config.Cluster), []byte(name))
	var founding []core.Member
	for i, host := range hosts {
		founding = append(founding, core.Member{ID: core.ReplicaID(i + 1), Address: host})
		cluster = digest.Bytes(cluster, []byte(" "+peerOf(host)))
	}
	if err := errors.Join(checkName(name), h.checkFounders(founding)); err != nil {
		return err
	}
	r := request{Group: name, Cluster: core.ClusterID(digest.Finish(cluster) | 1), Founding: founding, Hosts: hosts}
	return h.retry(ctx, func(ctx context.Context) error { return h.found(ctx, r) })
}

func (h *Host) found(ctx context.Context, r request) error {
	// Once a group has held an election, a founder without a replica may have lost it. Only the leader can tell; see invite.
	established := func(d description) bool {
		return d.Cluster == r.Cluster && d.State != stateRemoved && (d.Term > 0 || d.ID > core.ReplicaID(len(r.Hosts)) ||
			d.State == stateLeft || d.State == stateStopped || d.State == stateRunning && d.Failed)
	}
	starting := func(d description) bool { return d.State == stateRunning && !d.Runs }
	if g := h.group(r.Group); established(g.describe()) {
		return nil
	} else if err := h.mayCreate(&g, r.Cluster, 0, true); err != nil {
		return err
	}
	for _, r.Kind = range []requestKind{requestCheck, requestCreate} {
		limit := requestTimeout
		if r.Kind == requestCheck {
			limit = surveyTimeout
		}
		round, cancel := context.WithTimeout(ctx, limit)
		replies := h.callAll(round, r.Hosts, func(i int) *request {
			own := r
			own.ID = r.Founding[i].ID
			return &own
		})
		cancel()
		removed := slices.ContainsFunc(replies, func(p reply) bool { return errors.Is(p.err, ErrRemoved) })
		if !removed && slices.ContainsFunc(replies, func(p reply) bool { return slices.ContainsFunc(p.Groups, established) }) {
			return nil
		}
		if err := checkMajority(replies); err != nil {
			return err
		} else if slices.ContainsFunc(replies, func(p reply) bool { return slices.ContainsFunc(p.Groups, starting) }) {
			return fmt.Errorf("a replica of group %q is still starting", r.Group)
		}
	}
	return nil
}

// checkMajority returns the first permanent error of the replies, or all errors if they are not a minority.
func checkMajority(replies []reply) error {
	var errs []error
	for _, r := range replies {
		if codeOf(r.err) != "" {
			return r.err
		} else if r.err != nil {
			errs = append(errs, r.err)
		}
	}
	if 2*len(errs) >= len(replies) {
		return errors.Join(errs...)
	}
	return nil
}

// invite creates the replica of the latest member at a host, unless that member has run before. An empty replica must never
// take the ID of one that has voted.
func (h *Host) invite(ctx context.Context, r *run, host string) error {
	var id core.ReplicaID
	for _, confirmed := range []bool{false, true} {
		// A replica that was cut off may not know whom the others have met.
		if confirmed {
			if err := r.Barrier(ctx); err != nil {
				return err
			}
		}
		at := membersAt(r.seat.Replica.View().Latest, host)
		if len(at) == 0 {
			return fmt.Errorf("%s is not a member", host)
		}
		if id = at[len(at)-1]; r.seat.Replica.HasMet(id) {
			return fmt.Errorf("replica %d has failed or is lost; call Resume at its host, or rebuild it with Move", id)
		}
	}
	v := r.seat.Replica.View()
	create := request{Kind: requestCreate, Group: r.name, Cluster: r.Cluster(), ID: id, Hosts: addresses(v.Latest)}
	if v.Committed.Index == 0 && v.Committed.Votes(id) { // the log does not tell a late founder who the members are
		create.Founding = v.Committed.Members
	}
	_, err := h.call(ctx, host, &create)
	return err
}

// membersAt returns the members at a host, in ascending order. There are two while a replica is rebuilt.
func membersAt(c *core.Configuration, host string) (ids []core.ReplicaID) {
	for _, m := range c.Members {
		if peerOf(m.Address) == peerOf(host) {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

// Remove deletes a group and its data on all hosts, permanently. It returns once a majority of the members' hosts have done so;
// the others follow when they hear of it. Remove returns [ErrNoReplica] if no host that it can reach knows the group.
func (h *Host) Remove(ctx context.Context, name string) error {
	if err := checkName(name); err != nil {
		return err
	}
	found := true
	err := h.retry(ctx, func(ctx context.Context) error {
		g, replies := h.group(name), h.survey(ctx, []string{name}, nil)
		cluster := g.Cluster
		if p, ok := placements(replies)[name]; ok && !g.hasReplica() {
			cluster = p.cluster
		}
		cluster, hosts := concerned(replies, cluster)
		if found = cluster != 0; !found || ctx.Err() != nil {
			return ctx.Err()
		}
		// This host's record lets a later call find the members that remain.
		if err := h.remove(ctx, name, cluster, hosts); err != nil || len(hosts) == 0 {
			return err
		}
		return checkMajority(h.callAll(ctx, hosts, func(int) *request {
			return &request{Kind: requestRemove, Group: name, Cluster: cluster, Hosts: hosts}
		}))
	})
	if err == nil && !found {
		return fmt.Errorf("%w of group %q on any host that this one can reach", ErrNoReplica, name)
	}
	return err
}

// concerned returns the hosts that the removal of a group must reach, given a survey of its name. If cluster is zero, it
// takes the first one that it finds.
func concerned(replies []reply, cluster core.ClusterID) (_ core.ClusterID, hosts []string) {
	var latest core.Configuration
	var removing, recorded []string
	for _, r := range replies {
		for _, d := range r.Groups {
			if cluster = cmp.Or(cluster, d.Cluster); d.Cluster != cluster {
				continue
			}
			if recorded = append(recorded, d.Hosts...); d.hasReplica() {
				hosts = append(hosts, r.Address)
			} else if d.State == stateRemoved {
				removing = append(removing, d.Hosts...)
			}
			if len(latest.Members) == 0 || d.Committed.Index > latest.Index {
				latest = d.Committed
			}
		}
	}
	members := union(addresses(&latest), removing)
	if len(members) == 0 { // no replica that answers runs, and the others may
		members = recorded
	}
	return cluster, slices.CompactFunc(union(hosts, members), func(a, b string) bool { return peerOf(a) == peerOf(b) })
}

// remove deletes this host's replica of a removed group, and keeps it from being created late.
func (h *Host) remove(ctx context.Context, name string, cluster core.ClusterID, hosts []string) error {
	return h.exclusively(ctx, name, func(g group) error {
		if g.State == "" {
			g.Cluster = cluster
		} else if g.Cluster != cluster {
			return nil
		}
		return h.erase(&g, stateRemoved, hosts)
	})
}

// retire deletes this host's replica if a committed configuration has removed it. The group then no longer needs its votes.
func (h *Host) retire(ctx context.Context, name string, cluster core.ClusterID, committed *core.Configuration) error {
	return h.exclusively(ctx, name, func(g group) error {
		if !g.hasReplica() || g.Cluster != cluster || committed.Check() != nil || !committed.Retired(g.ID) {
			return nil
		}
		return h.erase(&g, stateLeft, addresses(committed))
	})
}

// placement is where a survey has found one group.
type placement struct {
	cluster   core.ClusterID
	committed core.Configuration // the latest
	hosts     []string           // the addresses of its members
	holders   []string           // the hosts that have a replica
	runners   []string           // those whose replicas run and know a leader, the leader's first
}

// placements merges the replies to a survey. It leaves out the groups that were removed.
func placements(replies []reply) map[string]*placement {
	all, removed := map[string]*placement{}, map[core.ClusterID]bool{}
	for _, r := range replies {
		for _, d := range r.Groups {
			removed[d.Cluster] = removed[d.Cluster] || d.State == stateRemoved
		}
	}
	for _, r := range replies {
		for _, d := range r.Groups {
			if !d.hasReplica() || removed[d.Cluster] || checkName(d.Name) != nil || d.Cluster == 0 {
				continue
			}
			p := cmp.Or(all[d.Name], &placement{cluster: d.Cluster})
			if all[d.Name] = p; p.cluster != d.Cluster {
				continue
			}
			if p.holders = append(p.holders, r.Address); d.Leader == d.ID {
				p.runners = slices.Insert(p.runners, 0, r.host)
			} else if d.Leader != 0 {
				p.runners = append(p.runners, r.host)
			}
			if len(p.committed.Members) == 0 || d.Committed.Index > p.committed.Index {
				p.committed = d.Committed
			}
			if p.hosts = addresses(&p.committed); len(p.hosts) == 0 { // no replica runs
				p.hosts = p.holders
			}
		}
	}
	return all
}

// Placement returns the addresses of the members of every group, as in their hosts' Config.Address. It asks this host, the
// given ones, and all that share a group with a host that it has asked. It skips hosts that do not answer within three
// seconds, and so misses a group of which it reaches no replica. Placement is for routing: cache its result.
func (h *Host) Placement(ctx context.Context, hosts ...string) (map[string][]string, error) {
	if err := h.checkAddresses(hosts...); err != nil {
		return nil, err
	}
	found := placements(h.survey(ctx, nil, hosts))
	if h.context.Err() != nil {
		return nil, server.ErrClosed
	} else if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	all := map[string][]string{}
	for name, p := range found {
		all[name] = union(p.hosts, nil)
	}
	return all, nil
}

func (h *Host) checkAddresses(hosts ...string) (err error) {
	for _, host := range hosts {
		err = errors.Join(err, checkAddress(host, h.dialsTCP))
	}
	return err
}
