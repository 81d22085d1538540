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
// Create succeeds if the group was founded on the same hosts before, or was restored, wherever its replicas are now. So every
// process can call it at every start, but must expect [ErrRemoved] from a removal until this host can find the restored group,
// as [Host.Placement] does. After [ErrFull] or [ErrInvalid] the group may exist on some hosts: repeat the call, or
// remove the group.
func (h *Host) Create(ctx context.Context, name string, hosts ...string) error {
	hosts = slices.Sorted(slices.Values(hosts))
	// Groups of one name with other founders must never mix.
	cluster := digest.Bytes(uint64(h.config.Cluster), []byte(name))
	founding := numbered(hosts)
	for _, host := range hosts {
		cluster = digest.Bytes(cluster, []byte(" "+peerOf(host)))
	}
	if err := errors.Join(checkName(name), h.checkFounders(founding)); err != nil {
		return err
	}
	r := request{Group: name, Cluster: core.ClusterID(digest.Finish(cluster) | 1), Founding: founding, Hosts: hosts,
		Voters: voters{Sets: []voterSet{{Hosts: hosts}}}}
	return h.retry(ctx, func(ctx context.Context) error {
		err := h.found(ctx, r)
		// The founders may all have been replaced, or may remember only the group that a restored one has succeeded.
		silent := err != nil && codeOf(err) == "" && !hasHost(hosts, h.config.Address)
		if (silent || errors.Is(err, ErrRemoved) || errors.Is(err, ErrExists)) && h.livesElsewhere(ctx, &r) {
			return nil
		}
		return err
	})
}

// numbered returns a member for each host, with IDs from 1.
func numbered(hosts []string) (members []core.Member) {
	for i, host := range hosts {
		members = append(members, core.Member{ID: core.ReplicaID(i + 1), Address: host})
	}
	return members
}

// establishes reports whether d shows that the group of this request must not be founded. Once a group has held an election,
// a founder without a replica may have lost it. Only the leader can tell; see invite.
func (r *request) establishes(d description) bool {
	return d.State != stateRemoved && (d.Adopted || d.Cluster == r.Cluster && (d.Term > 0 || d.ID > core.ReplicaID(len(r.Hosts)) ||
		d.State == stateLeft || d.State == stateStopped || d.State == stateRunning && d.Failed))
}

// livesElsewhere reports whether the group of a request is established on any host, founder or not.
func (h *Host) livesElsewhere(ctx context.Context, r *request) bool {
	replies := h.survey(ctx, []string{r.Group}, r.Hosts)
	p := placements(replies)[r.Group]
	return p != nil && anyGroup(replies, func(d description) bool { return d.Cluster == p.cluster && r.establishes(d) })
}

func (h *Host) found(ctx context.Context, r request) error {
	starting := func(d description) bool { return d.State == stateRunning && !d.Runs }
	if g := h.group(r.Group); r.establishes(g.describe()) {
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
		if !removed && anyGroup(replies, r.establishes) {
			return nil
		}
		if err := checkMajority(replies); err != nil {
			return err
		} else if anyGroup(replies, starting) {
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
	create := request{Kind: requestCreate, Group: r.name, Cluster: r.Cluster(), ID: id, Hosts: addresses(v.Latest),
		Voters: votersOf(v.Committed, v.Latest), Adopted: h.group(r.name).Adopted}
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

// isRetiredBy reports whether a committed configuration has removed the replica. The group then no longer needs its votes.
func (g *group) isRetiredBy(cluster core.ClusterID, committed *core.Configuration) bool {
	return g.hasReplica() && g.Cluster == cluster && committed.Check() == nil && committed.Retired(g.ID)
}

// retire deletes a replica if a committed configuration has removed it.
func (h *Host) retire(g group, cluster core.ClusterID, committed *core.Configuration) error {
	if !g.isRetiredBy(cluster, committed) {
		return nil
	}
	g.Voters = g.Voters.merge(votersOf(committed, committed))
	return h.erase(&g, stateLeft, addresses(committed))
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
	all, removed := map[string]*placement{}, map[string][]core.ClusterID{}
	for _, r := range replies {
		for _, d := range r.Groups {
			removed[d.Name] = append(removed[d.Name], d.Removed...)
		}
	}
	for _, r := range replies {
		for _, d := range r.Groups {
			if !d.hasReplica() || slices.Contains(removed[d.Name], d.Cluster) || checkName(d.Name) != nil || d.Cluster == 0 {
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
//
// A host without replicas also asks those that have answered any of its calls since it started, such as [Host.Create].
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
