package multiraft

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/hosting"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/rules"
)

// foundingMax is the number of groups that one host founds at once.
const foundingMax = 32

// Create creates a group with a voter on each of the given hosts, its founders, which need not include this one. Give each
// host as in its Config.Address. Create returns once a majority of them have their replicas, without waiting for an election.
// The others get theirs when they return.
//
// A name is founded once. Create succeeds without effect if the group was founded on the same hosts before, or was restored,
// wherever its replicas are now. So every process can call it at every start, but must expect [ErrRemoved] between a removal
// and a restore. With other founders the error is [ErrExists].
//
// To found a group, Create waits for a majority of all hosts, and for each founder that the other founders have not heard
// from since they started: that one might have the group. If Config.Configure sets ForbidFounding, it returns [ErrInvalid]
// instead of founding. After [ErrFull] or [ErrInvalid] the group may exist on some hosts: repeat the call, or remove the group.
func (h *Host) Create(ctx context.Context, name string, hosts ...string) error {
	hosts = slices.Sorted(slices.Values(hosts))
	founders := numbered(hosts)
	if err := errors.Join(checkName(name), h.checkFounders(founders)); err != nil {
		return err
	}

	var peers []string
	for _, host := range hosts {
		peers = append(peers, peerOf(host))
	}
	f := founding{host: h, charter: rules.NewCharter(h.config.Cluster, name, peers)}
	f.request = request{Group: name, Cluster: core.ClusterID(f.charter), Founding: founders, Hosts: hosts,
		Voters: voters{Sets: []voterSet{{Hosts: hosts}}}}

	return h.retry(ctx, func(ctx context.Context) error {
		if g := h.group(name); f.establishes(g.describe()) && h.judge(&g).Order != rules.Removed {
			return nil
		}
		select {
		case h.founding <- struct{}{}:
			defer hosting.Lease(h.founding, surveyTimeout)()
			return f.attempt(ctx)
		case <-ctx.Done():
			return ctx.Err()
		}
	})
}

// numbered returns a member for each host, with IDs from 1.
func numbered(hosts []string) (members []core.Member) {
	for i, host := range hosts {
		members = append(members, core.Member{ID: core.ReplicaID(i + 1), Address: host})
	}
	return members
}

// founding is a call of Create.
type founding struct {
	host    *Host
	charter rules.Charter
	request request // without a Kind, and with the charter as its Cluster
}

// establishes reports whether d shows that the group must not be founded. Once a group has held an election,
// a founder without a replica may have lost it.
func (f *founding) establishes(d description) bool {
	i := f.host.catalog.Group(d.Name).With(d.Cluster, d.Origin)
	if i.IsImported() {
		return d.hasReplica()
	}
	if !f.charter.HasFounded(i) || d.State == stateRemoved {
		return false
	}
	return d.Term > 0 || d.ID > core.ReplicaID(len(f.request.Hosts)) || d.State == stateRunning && d.Failed ||
		d.State == stateLeft || d.State == stateStopped || d.State == stateDamaged
}

// attempt makes one attempt at Create. docs/design.md explains its conditions.
func (f *founding) attempt(ctx context.Context) error {
	h, r := f.host, f.request
	replies := h.survey(ctx, []string{r.Group}, r.Hosts)
	if used, err := f.resume(ctx, replies); used {
		return err
	}

	r.Kind = requestCheck
	checks := h.callFounders(ctx, r, replies)
	refusal := checkMajority(checks)
	if errors.Is(refusal, ErrExists) { // a concurrent call may just have founded the group
		if used, err := f.resume(ctx, h.survey(ctx, []string{r.Group}, r.Hosts)); used {
			return err
		}
	}
	if refusal != nil {
		return refusal
	}
	directories, err := vouchedDirectories(r.Group, checks)
	if err != nil {
		return err
	}
	if err := checkAnswered(union(h.holders(), hostsOf(checks)), replies); err != nil {
		return fmt.Errorf("cannot tell whether group %q exists: %w", r.Group, err)
	}
	if err := checkSettled(r.Hosts, replies); err != nil {
		return err
	}

	founded := f.charter.Found(directories)
	replies, release, err := h.hold(ctx, reservation{Group: r.Group, Cluster: founded.Cluster}, answered(replies))
	defer release()
	if err != nil {
		return err
	}
	if used, err := f.resume(ctx, replies); used {
		return err
	}

	r.Kind = requestCreate
	r.Cluster = founded.Cluster
	r.Origin = founded.Origin
	r.Began = time.Now().UnixMicro()
	return checkMajority(h.callFounders(ctx, r, replies))
}

// resume reports whether a survey shows that the name is used. If so, it returns the result of Create, after it has
// completed a founding that is still in progress.
func (f *founding) resume(ctx context.Context, replies []reply) (used bool, _ error) {
	h, r := f.host, f.request
	known := h.catalog.Group(r.Group)
	if len(known.Claimants()) == 0 {
		known = withReplicas(known, replies)
	}
	use, current := f.charter.Lookup(known, h.contests.found(r.Group))
	established := anyGroup(replies, func(d description) bool {
		return (use == rules.Unused || d.Cluster == current.Cluster) && f.establishes(d)
	})

	switch {
	case use == rules.Unused:
		return established, nil
	case use == rules.Ended:
		return true, fmt.Errorf("%w: %q; choose another name, or restore a backup", ErrRemoved, r.Group)
	case use == rules.Imported:
		return true, nil
	case use == rules.Taken:
		return true, fmt.Errorf("%w: %q was founded on other hosts", ErrExists, r.Group)
	case current.Elected || established:
		if h.lateFounder(r.Group) != nil {
			_ = h.exclusively(ctx, r.Group, h.joinAsFounder) // the group exists anyway, and Status reports a failure
		}
		return true, nil
	case anyGroup(replies, func(d description) bool { return d.State == stateRunning && !d.Runs }):
		return true, fmt.Errorf("a replica of group %q is still starting", r.Group)
	}

	r.Kind = requestCreate
	r.Cluster = current.Cluster
	r.Origin = current.Origin
	r.Facts = h.factsOf(r.Group)
	return true, checkMajority(h.callFounders(ctx, r, replies))
}

// callFounders executes a request at each founder that has answered a survey, and returns a reply for every founder.
func (h *Host) callFounders(ctx context.Context, r request, survey []reply) []reply {
	replies := make([]reply, len(r.Founding))
	each(r.Founding, len(r.Founding), func(m core.Member) {
		p := replyOf(survey, m.Address)
		if p.err == nil {
			own := r
			own.ID = m.ID
			p.answer, p.err = h.call(ctx, m.Address, &own)
		}
		replies[m.ID-1] = p
	})
	return replies
}

// vouchedDirectories returns the ID of each founder's directory. It fails unless a majority of the founders have
// received the catalog of each silent one.
func vouchedDirectories(name string, checks []reply) (directories []uint64, _ error) {
	for _, founder := range checks {
		directory := founder.Directory
		vouching := 0
		for _, other := range checks {
			if heard := other.Heard[founder.host]; other.err == nil && heard != 0 {
				directory = cmp.Or(directory, heard)
				vouching++
			}
		}
		if founder.err != nil && 2*vouching <= len(checks) {
			return nil, fmt.Errorf("cannot tell whether group %q exists, because the other founders have not heard from %s "+
				"since they started. Start that host, or call Placement with one that has the group; for a new group, you "+
				"may also choose other founders: %w", name, founder.host, founder.err)
		}
		directories = append(directories, directory)
	}
	return directories, nil
}

// lateFounder returns the request that creates this host's replica, if it has missed the founding of a group, or nil.
func (h *Host) lateFounder(name string) *request {
	current, id := rules.LateFounder(h.catalog.Group(name), h.identity.ID)
	if id == 0 || h.group(name).State != "" {
		return nil
	}

	c := &current.Committed
	r := &request{Group: name, Cluster: current.Cluster, ID: id, Origin: current.Origin, Hosts: addresses(c),
		Voters: votersOf(c, c)}
	if c.Index == 0 {
		r.Founding = c.Members
	}
	return r
}

// joinAsFounder creates the replica of a late founder. The group may need its vote to elect a leader.
func (h *Host) joinAsFounder(g group) error {
	if r := h.lateFounder(g.name); r != nil {
		return h.create(g, r)
	}
	return nil
}
