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
	"github.com/seaworthy-raft/seaworthy/internal/hosting"
	"github.com/seaworthy-raft/seaworthy/server/internal/catalog"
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
	founding := numbered(hosts)
	if err := errors.Join(checkName(name), h.checkFounders(founding)); err != nil {
		return err
	}

	// Groups of one name with other founders must never mix.
	cluster := digest.Bytes(uint64(h.config.Cluster), []byte(name))
	for _, host := range hosts {
		cluster = digest.Bytes(cluster, []byte(" "+peerOf(host)))
	}
	r := request{Group: name, Cluster: core.ClusterID(digest.Finish(cluster) | 1), Founding: founding, Hosts: hosts,
		Voters: voters{Sets: []voterSet{{Hosts: hosts}}}}

	return h.retry(ctx, func(ctx context.Context) error {
		if g := h.group(name); r.establishes(g.describe()) && h.verdict(&g) == catalog.Serve {
			return nil
		}
		select {
		case h.founding <- struct{}{}:
			defer hosting.Lease(h.founding, surveyTimeout)()
			return h.found(ctx, r)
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

// founderBit returns a founder's bit in catalog.Incarnation.Started.
func founderBit(id core.ReplicaID) uint64 { return 1 << (id - 1) }

// establishes reports whether d shows that the group of this request must not be founded. Once a group has held an election,
// a founder without a replica may have lost it.
func (r *request) establishes(d description) bool {
	if d.Adopted && d.hasReplica() {
		return true
	}
	if d.Cluster != r.Cluster || d.State == stateRemoved {
		return false
	}
	return d.Term > 0 || d.ID > core.ReplicaID(len(r.Hosts)) || d.State == stateRunning && d.Failed ||
		d.State == stateLeft || d.State == stateStopped || d.State == stateDamaged
}

// found makes one attempt at Create. docs/design.md explains its conditions.
func (h *Host) found(ctx context.Context, r request) error {
	replies := h.survey(ctx, []string{r.Group}, r.Hosts)
	if used, err := h.continueFounding(ctx, r, replies); used {
		return err
	}

	r.Kind = requestCheck
	checks := h.callFounders(ctx, r, replies)
	if err := checkMajority(checks); err != nil {
		return err
	}
	directories, err := vouchedDirectories(r.Group, checks)
	if err != nil {
		return err
	}
	if err := checkAnswered(union(h.catalog.Holders(), hostsOf(checks)), replies); err != nil {
		return fmt.Errorf("cannot tell whether group %q exists: %w", r.Group, err)
	}
	if err := checkSettled(r.Hosts, replies); err != nil {
		return err
	}

	replies, release, err := h.hold(ctx, reservation{Group: r.Group, Cluster: r.Cluster}, answered(replies))
	defer release()
	if err != nil {
		return err
	}
	if used, err := h.continueFounding(ctx, r, replies); used {
		return err
	}

	r.Kind = requestCreate
	r.Origin = catalog.Origin{Began: time.Now().UnixMicro(), Founders: directories}
	return checkMajority(h.callFounders(ctx, r, replies))
}

// continueFounding reports whether a survey shows that the name is used. If so, it returns the result of Create, after it
// has completed a founding that is still in progress.
func (h *Host) continueFounding(ctx context.Context, r request, replies []reply) (used bool, _ error) {
	current, exists := h.current(r.Group, replies)
	for _, i := range h.catalog.Group(r.Group).Claimants() {
		if i.Cluster == r.Cluster {
			current = i
		}
	}
	established := anyGroup(replies, func(d description) bool { return d.Cluster == r.Cluster && r.establishes(d) })
	switch {
	case !exists && h.catalog.Group(r.Group).IsRemoved():
		return true, fmt.Errorf("%w: %q; choose another name, or restore a backup", ErrRemoved, r.Group)
	case !exists:
		return established, nil
	case current.Adopted:
		return true, nil
	case current.Cluster != r.Cluster:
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

// checkFirstLife refuses to create a founder's replica on a host that may have had it before.
func (h *Host) checkFirstLife(r *request) error {
	known, _ := h.catalog.Group(r.Group).Find(r.Cluster)
	var directory uint64
	if r.ID <= core.ReplicaID(len(r.Founders)) {
		directory = r.Founders[r.ID-1]
	}
	if known.Started&founderBit(r.ID) != 0 || directory != 0 && directory != h.identity.ID {
		return fmt.Errorf("%s may have lost replica %d of group %q; rebuild it with Move", h.address, r.ID, r.Group)
	}
	return nil
}

// lateFounder returns the request that creates this host's replica, if it has missed the founding of a group, or nil.
func (h *Host) lateFounder(name string) *request {
	claimants := h.catalog.Group(name).Claimants()
	if len(claimants) != 1 {
		return nil
	}
	current := claimants[0]
	id := core.ReplicaID(slices.Index(current.Founders, h.identity.ID) + 1)
	c := &current.Committed
	if h.group(name).State != "" || !c.Has(id) || current.Started&founderBit(id) != 0 {
		return nil
	}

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
