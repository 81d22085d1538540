package groups

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/engine"
	"github.com/seaworthy-raft/seaworthy/internal/host/cause"
	"github.com/seaworthy-raft/seaworthy/internal/host/serverenv"
	"github.com/seaworthy-raft/seaworthy/internal/serversim"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/damage"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/server/multiraft"
)

// repair must make all names healthy, whatever the operations have left behind.
func (f *fleet) repair() {
	o := &operation{fleet: f}
	if f.contended() {
		o.introduce()
	}
	o.repair()

	var undisturb engine.Undo
	f.locked(func() {
		undisturb = f.unrepaired
		f.unrepaired = nil
	})
	undisturb.Run()
}

// rebuildBackoff is the longest pause before a host replaces a new replica that has failed.
const rebuildBackoff = 30 * time.Second

// repair applies the manual's remedies until all names are healthy.
func (o *operation) repair() {
	var names sync.WaitGroup
	for _, name := range o.allNames() {
		names.Go(func() {
			since := o.Now()
			o.await(fmt.Sprint("the repair of ", name), func(ctx context.Context) error {
				err := o.nameConverged(ctx, name)
				if err == nil {
					return o.resolveContest(ctx, name)
				}

				if o.needsBackup(name, o.Now()-since) {
					hosts := o.pickSome(o.nodes, o.Plan.Replicas)
					_ = o.restoreAt(o.pick(hosts), restoration{name, o.latestBackup(name), hosts, true}, restoreTimeout)
					since = o.Now()
				} else {
					o.remedy(name)
				}
				if o.contended() {
					return serversim.Delayed(err, rebuildBackoff)
				}
				return err
			})
		})
	}
	names.Wait()
}

// resolveContest returns nil if no host reports a healthy name as contested. Otherwise it removes the incarnations that do not
// run, as the manual says. A contest with one that has ended has no cause, and therefore stays.
func (o *operation) resolveContest(ctx context.Context, name *groupName) error {
	if o.reported(ctx, name.text, o.nodes, "contested") != nil {
		return nil
	}

	kept := o.read(o.holder(name)).cluster
	var rivals []*group
	o.locked(func() {
		rivals = slices.DeleteFunc(name.candidates(), func(g *group) bool { return g.cluster == 0 || g.cluster == kept })
	})
	for _, g := range rivals {
		// The call is unconfirmed if the group's hosts were wiped.
		_ = o.callAt(o.pick(o.nodes), fmt.Sprintf("RemoveGroup(%v)", g), patience, func(ctx context.Context, h *host) error {
			return o.removeGroup(ctx, h, g)
		})
	}
	return fmt.Errorf("%v is contested", name)
}

// needsBackup reports whether the operator gives up a name that has been unhealthy for some time. That loses writes, so it
// needs a cause: the product must repair every other group.
func (f *fleet) needsBackup(name *groupName, unhealthy time.Duration) (needed bool) {
	f.locked(func() {
		all := name.candidates()
		// A restore whose replica has never started has changed nothing.
		all = slices.DeleteFunc(all, func(g *group) bool { return g.bornAt != nil && !g.started && len(all) > 1 })
		excused := len(all) > 1 || slices.ContainsFunc(all, func(g *group) bool {
			return g.excused || !g.confirmed || (g.challenged && g.removing)
		})
		void := len(all) == 1 && all[0].void
		needed = excused && (void || unhealthy > patience)
	})
	return needed
}

// remedy takes one step to repair a name that some host reports. Each remedy needs a cause that a step has injected.
func (o *operation) remedy(name *groupName) {
	ctx, cancel := context.WithTimeout(o.Context(), serversim.AttemptTimeout)
	defer cancel()

	for _, n := range o.nodes {
		if o.readName(name).everPaused && o.reported(ctx, name.text, []*node{n}, "stopped") == nil {
			_ = o.callAt(n, fmt.Sprintf("Resume(%v)", name), serversim.AttemptTimeout, func(ctx context.Context, h *host) error {
				return o.resume(ctx, h, name)
			})
		}
		if m := o.running(o.host(n), name); m != nil && m.r.Wrong.Load() {
			o.repairState(m.r)
		}
	}

	holders := o.holders(name)
	if len(holders) != 1 {
		return
	}
	g := holders[0]
	for _, member := range o.membership(g).Members {
		if o.mayNeedRebuild(g, member) && len(o.problems(o.Context(), name.text, o.nodes)) > 0 {
			n := o.rebuildTarget(g, member)
			what := fmt.Sprintf("rebuilding replica %d of %v at %v", member.ID, g, n)
			_ = o.callAt(o.pick(o.read(g).hosts), what, patience, func(ctx context.Context, h *host) error {
				return o.rebuildMember(ctx, h, g, member, n)
			})
		}
	}
}

// rebuildMember replaces a lost member. Its address in the membership stands for whichever host has that now, so a wiped
// host that has left the address is drained by its ID, as the manual says. A rebuild in place uses the host's present
// address if another host has taken its former one.
func (f *fleet) rebuildMember(ctx context.Context, h *host, g *group, member core.Member, target *node) error {
	hosts := f.listedHosts(ctx, h, g)
	isThere := func(at multiraft.HostInfo) bool { return samePeer(at.Address, member.Address) }
	reused := f.isReused(g, member)
	if reused || !slices.ContainsFunc(hosts, isThere) {
		wiped, err := f.wipedHosts(ctx, hosts)
		if err != nil {
			return err
		}
		if len(wiped) > 0 {
			h.p.Damage.Note(damage.Drained)
			return h.DrainHost(ctx, wiped[0].ID, target.Address())
		}
	}
	if reused && target == f.nodeAt(member.Address) {
		// A test of package worker looks for this line.
		f.Logf("operator: the address of replica %d of %v is reused, so its host is named by the present one", member.ID, g)
		return f.move(ctx, h, g.name, target.Address(), target.Address())
	}
	return f.move(ctx, h, g.name, member.Address, target.Address())
}

// isReused reports whether another node, or a member on one, has taken a member's peer address.
func (f *fleet) isReused(g *group, member core.Member) bool {
	taken := addresses(f.nodes)
	for _, m := range f.membership(g).Members {
		taken = append(taken, m.Address)
	}
	return slices.ContainsFunc(taken, func(address string) bool {
		return samePeer(address, member.Address) && address != member.Address
	})
}

// listedHosts returns the hosts of a group, as the status of h shows them.
func (f *fleet) listedHosts(ctx context.Context, h *host, g *group) []multiraft.HostInfo {
	for _, info := range h.Status(ctx).Catalog {
		if info.ID == f.read(g).cluster {
			return info.Hosts
		}
	}
	return nil
}

// wipedHosts returns those of the hosts whose IDs no node has any more. It fails if a node is down.
func (f *fleet) wipedHosts(ctx context.Context, hosts []multiraft.HostInfo) ([]multiraft.HostInfo, error) {
	var present []multiraft.HostID
	for _, n := range f.nodes {
		h := f.host(n)
		if h == nil {
			return nil, fmt.Errorf("%v is down", n)
		}
		present = append(present, h.Status(ctx).ID)
	}

	mayExist := func(at multiraft.HostInfo) bool { return at.ID == 0 || slices.Contains(present, at.ID) }
	return slices.DeleteFunc(slices.Clone(hosts), mayExist), nil
}

// mayNeedRebuild reports whether a member's host has lost data, has moved without that member's replica, or has a second member
// from a rebuild that was given up.
func (f *fleet) mayNeedRebuild(g *group, member core.Member) bool {
	n := f.nodeAt(member.Address)
	if member.Address == n.Address() {
		state := f.read(g)
		isTwin := func(m core.Member) bool { return m.Address == member.Address && m.ID != member.ID }
		return slices.Contains(state.damaged, n) || slices.ContainsFunc(state.committed.Members, isTwin)
	}

	h := f.host(n)
	m := f.running(h, g.name)
	return h != nil && (m == nil || m.r.Config.ID != member.ID)
}

// rebuildTarget returns a member's own node, if possible. A node that was wiped and has changed its address is a new host, and
// may have been given another member.
func (f *fleet) rebuildTarget(g *group, member core.Member) *node {
	n, members := f.nodeAt(member.Address), f.membership(g).Members
	taken := slices.ContainsFunc(members, func(m core.Member) bool { return m.Address == n.Address() })
	if free := without(f.nodes, f.read(g).hosts...); taken && member.Address != n.Address() && len(free) > 0 {
		return f.pick(free)
	}
	return n
}

// holders returns the incarnations of a name that run on some host.
func (f *fleet) holders(name *groupName) (all []*group) {
	for _, n := range f.nodes {
		if m := f.running(f.host(n), name); m != nil && !slices.Contains(all, m.g) {
			all = append(all, m.g)
		}
	}
	return all
}

// converged returns nil if all names are healthy.
func (f *fleet) converged(ctx context.Context) error {
	for _, name := range f.allNames() {
		if err := f.nameConverged(ctx, name); err != nil {
			return err
		}
	}
	return nil
}

// nameConverged returns nil if one incarnation has a name and is healthy, or none, and the calls so far allow that.
func (f *fleet) nameConverged(ctx context.Context, name *groupName) error {
	holders := f.holders(name)
	switch {
	case len(holders) == 0:
		return f.vacated(ctx, name)
	case len(holders) > 1:
		return fmt.Errorf("%v run at once", holders)
	}

	g := holders[0]
	if f.read(g).ended {
		return fmt.Errorf("%v runs, although it was removed or replaced", g)
	}
	if err := f.groupConverged(ctx, g); err != nil {
		return err
	}
	f.locked(func() {
		name.holder = g
		name.vacant = false
	})
	return nil
}

// errNameReturned means that a Remove has given a name back to an earlier group whose disks were wiped. That happens if the
// host of a Replace had not heard of that group.
var errNameReturned = errors.New("an earlier group has the name again")

// vacated returns nil if a name may have no group, and every host has left it.
func (f *fleet) vacated(ctx context.Context, name *groupName) error {
	var lost, rivals bool
	f.locked(func() {
		all := name.candidates()
		rivals = len(all) > 1
		lost = slices.ContainsFunc(all, func(g *group) bool { return g.confirmed }) &&
			!slices.ContainsFunc(all, func(g *group) bool { return g.removing })
	})
	if lost || !f.mayRemove(name) {
		return fmt.Errorf("no host runs %v, which nobody has removed", name)
	}

	for _, n := range f.nodes {
		if err := f.hasLeft(n, name); err != nil {
			return err
		}
	}
	for _, p := range f.problems(ctx, name.text, f.nodes) {
		if p.Kind == "lost" && rivals {
			return fmt.Errorf("%w: %+v", errNameReturned, p)
		}
		if p.Kind != "fenced" {
			return fmt.Errorf("no host runs %v, and one reports %+v", name, p)
		}
	}
	f.locked(func() { name.vacant = true })
	return nil
}

// hasLeft returns nil if a host has no replica under a name, and has kept the files of those that it had.
func (f *fleet) hasLeft(n *node, name *groupName) error {
	h := f.host(n)
	if h == nil {
		return fmt.Errorf("%v is down", n)
	}

	home := "/groups/" + name.text + "/"
	isData := func(path string) bool {
		return strings.HasPrefix(path, home) && !strings.HasPrefix(path, home+"backups/")
	}
	if slices.Contains(h.Groups(), name.text) || slices.ContainsFunc(paths(n), isData) {
		return fmt.Errorf("%v still has a replica of %v", n, name)
	}

	for _, g := range f.allGroups() {
		state := f.read(g)
		placed := state.replicas[n.Slot]
		if g.name != name || placed.ran == 0 || placed.lost {
			continue
		}
		if !f.isSetAside(n, g) {
			return fmt.Errorf("%v has not set its replica of %v aside", n, g)
		}
	}
	return nil
}

// isSetAside reports whether a node keeps the files of a removed replica of g.
func (f *fleet) isSetAside(n *node, g *group) bool {
	cluster := fmt.Sprintf(".%016x", uint64(f.read(g).cluster))
	return slices.ContainsFunc(setAside(n), func(item string) bool { return strings.Contains(item, cluster) })
}

// groupConverged returns nil if a group serves on all hosts of its voters, and has left all others.
func (f *fleet) groupConverged(ctx context.Context, g *group) error {
	c := f.membership(g)
	state := f.read(g)
	switch {
	case state.void:
		return fmt.Errorf("%v must be restored", g)
	case len(c.Voters) == 0 || len(c.Learners)+len(c.Outgoing) > 0:
		return fmt.Errorf("the membership of %v is still changing: %+v", g, *c)
	case len(state.hosts) != len(c.Voters) || (state.size != 0 && state.size != len(c.Voters)):
		return fmt.Errorf("%v has begun with %d voters, and has %+v", g, state.size, c.Members)
	case g.bornAt != nil && c.HighestID() == 1 && f.reported(ctx, g.name.text, state.hosts, "degraded") == nil:
		return fmt.Errorf("the restore of %v has yet to add its voters", g)
	}

	for _, n := range without(f.nodes, state.hosts...) {
		if err := f.hasLeft(n, g.name); err != nil {
			return err
		}
	}
	for _, member := range c.Members {
		if err := f.memberConverged(ctx, g, c, member); err != nil {
			return fmt.Errorf("replica %d of %v at %v: %w", member.ID, g, f.nodeAt(member.Address), err)
		}
	}
	return nil
}

func (f *fleet) memberConverged(ctx context.Context, g *group, c *core.Configuration, member core.Member) error {
	n := f.nodeAt(member.Address)
	h := f.host(n)
	switch {
	case h == nil:
		return errors.New("its host is down")
	case member.Address != n.Address():
		return fmt.Errorf("it has the address %q instead of %q", member.Address, n.Address())
	}

	if err := f.query(ctx, h, g, server.Linearizable); err != nil {
		return err
	}
	m := f.running(h, g.name)
	if m == nil || m.r.Wrong.Load() {
		return errors.New("it has stopped, or its state is corrupted")
	}

	st, err := m.r.Server.Status(ctx)
	switch {
	case err != nil:
		return err
	case st.ID != member.ID || st.Configuration.Index != c.Index:
		return fmt.Errorf("it has the ID %d, and the membership %+v", st.ID, st.Configuration)
	case st.Lost || st.Missing != core.EntryID{}:
		return errors.New("it has lost entries")
	case m.env.Seat.Outdated.Load(): // its host is about to fail it
		return errors.New("a peer refuses it as rolled back")
	}
	return nil
}

// settled returns nil if all groups accept writes, their leaders are spread, and the hosts report exactly that.
func (f *fleet) settled(ctx context.Context) error {
	sleep(ctx, 300*time.Millisecond) // spreading takes seconds

	// The work of a call that was given up may have continued.
	if f.contended() || f.hasAbandonedFounding() {
		if err := f.converged(ctx); err != nil {
			return err
		}
	}

	var leading [serversim.Slots]int
	for _, n := range f.nodes {
		h := f.host(n)
		if h == nil {
			return fmt.Errorf("%v is down", n)
		}
		st := h.Status(ctx)
		st.Attention = slices.DeleteFunc(st.Attention, f.isExpectedAlarm)
		leading[n.Slot] = st.Leading
		if len(st.Attention) > 0 || st.Groups != len(h.Groups()) || st.Running != st.Groups ||
			(st.JournalBypassed && !h.p.Permits(cause.JournalBypassed)) || st.WriteMetrics(io.Discard) != nil {
			return fmt.Errorf("%v reports %+v", n, st)
		}
	}

	for _, g := range f.live() {
		if err := f.groupSettled(ctx, g, leading); err != nil {
			return err
		}
	}

	want := map[string][]string{}
	for _, g := range f.live() {
		if err := f.groupServes(g); err != nil {
			return err
		}
		want[g.name.text] = slices.Sorted(slices.Values(addresses(f.read(g).hosts)))
	}
	return f.callAt(f.pick(f.nodes), "Placement", serversim.AttemptTimeout+patience, func(ctx context.Context, h *host) error {
		got, err := h.Placement(ctx, addresses(f.nodes)...)
		if err != nil || !maps.EqualFunc(got, want, slices.Equal) {
			return fmt.Errorf("the placement is %v (%v), want %v", got, err, want)
		}
		return nil
	})
}

// groupServes returns nil if a group answers its calls within one attempt. Each group has its own, because the calls to many
// distant groups add up to more.
func (f *fleet) groupServes(g *group) error {
	ctx, cancel := context.WithTimeout(f.Context(), serversim.AttemptTimeout)
	defer cancel()

	if err := f.probe(ctx, g); err != nil {
		return err
	}
	return f.refusesFounding(ctx, g)
}

// hasAbandonedFounding reports whether a name is vacant because its Create was given up. Any host that starts later founds
// that group; see createAgain.
func (f *fleet) hasAbandonedFounding() (found bool) {
	f.locked(func() {
		found = slices.ContainsFunc(f.names, func(name *groupName) bool { return name.vacant && !name.holder.confirmed })
	})
	return found
}

// isExpectedAlarm reports whether a problem is the fenced replica of a name that a restore or a rescue has taken, or whose
// removal is not confirmed. After overlapping calls, a replica may also have reached a host that was drained.
func (f *fleet) isExpectedAlarm(p multiraft.Problem) bool {
	if p.Kind == "drained" {
		return slices.ContainsFunc(f.nodes, func(n *node) bool { return f.machine(n).drained })
	}

	name := f.named(p.Group)
	return p.Kind == "fenced" && name != nil && slices.ContainsFunc(f.allGroups(), func(g *group) bool {
		state := f.read(g)
		return g.name == name && (state.challenged || (state.removing && !state.removed))
	})
}

// checkLateWrites reports a violation if an incarnation has ended with writes that no call has given up, and its files are
// going to expire. They stay only as long as their host raises an alarm.
func (f *fleet) checkLateWrites() {
	for _, g := range f.allGroups() {
		state := f.read(g)
		if !state.late || state.void || len(state.damaged) > 0 || slices.Contains(f.holders(g.name), g) {
			continue
		}
		f.Await(fmt.Sprint("an alarm about the last writes of ", g), func(ctx context.Context) error {
			return f.reported(ctx, g.name.text, f.nodes, "fenced")
		})
	}
}

// groupSettled returns nil if a group's replicas hold no memory, and its leader is not on a host with far more than another.
func (f *fleet) groupSettled(ctx context.Context, g *group, leading [serversim.Slots]int) error {
	hosts := f.read(g).hosts
	for _, n := range hosts {
		r := groupSet{f, g}.ReplicaAt(n)
		if r == nil {
			return fmt.Errorf("%v does not run at %v", g, n)
		}
		if held := serverenv.EnvOf(r.Server).Audit.Held(); len(held) > 0 {
			return fmt.Errorf("%v still holds memory for %v", r, held)
		}

		st, _ := r.Server.Status(ctx)
		if st.Leader == st.ID && slices.ContainsFunc(hosts, func(m *node) bool { return leading[m.Slot]+2 <= leading[n.Slot] }) {
			err := fmt.Errorf("the hosts lead %v groups, and %v keeps %v, which is on %v", leading[:len(f.nodes)], n, g, hosts)
			return serversim.Delayed(err, serversim.UnfitDelay(ctx, r.Server))
		}
	}
	return nil
}

// refusesFounding returns nil if Create succeeds for a restored group, and refuses other founders for a founded one.
func (f *fleet) refusesFounding(ctx context.Context, g *group) error {
	name, n := g.name, f.pick(f.read(g).hosts)
	h := f.host(n)
	if h == nil {
		return fmt.Errorf("%v is down", n)
	}

	for g.parent != nil {
		g = g.parent
	}
	if g.number > 0 {
		return h.Create(ctx, name.text, name.founding...)
	}

	err := h.Create(ctx, name.text, addresses(f.nodes)...)
	switch {
	case errors.Is(err, multiraft.ErrExists):
		return nil
	case ctx.Err() == nil:
		f.Fail(plan.Refusals, fmt.Sprintf("%v answers the creation of %v with other founders with %v", n, name, err))
	}
	return err
}
