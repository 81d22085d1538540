package serversim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/server"
)

// OldVersion returns the highest cluster version that the build on the process's machine supports, or zero for the
// current build. A Workload with versions calls it in Launch.
func (p *Process) OldVersion() (version uint32) {
	w := p.world
	w.locked(func() {
		if !w.upgraded[p.Slot] {
			version = w.Plan.OldVersion
		}
	})
	return version
}

// Install restarts a node with the current build or the old one.
func (n *Node) Install(current bool, how Ending) {
	w := n.cluster.world
	defer w.disturb(n.Slot)()
	defer n.Down(how)()
	w.locked(func() { w.upgraded[n.Slot] = current })
	w.Logf("operator: %v gets the current build: %t", n, current)
}

// upgrade installs the current build on one member after the other. The cluster version must rise after the last one,
// and not before, unless a member defers it. From then on, the old build must be refused.
func (s *Step) upgrade() {
	c := s.cluster
	w, old := c.world, c.world.Plan.OldVersion
	if !w.Await("convergence before an upgrade", c.Converged) || c.version().Supported != old {
		return
	}
	members := c.Members()
	if first := AnyOf(w, members); len(members) > 1 && s.Is("after-trial") { // a trial, which is rolled back
		for _, current := range []bool{true, false} {
			first.Install(current, Ending(w.IntN(3)))
			w.Await("convergence during a trial of the current build", c.Converged)
		}
	}
	holder := AnyOf(w, members)
	if s.Is("deferred") {
		w.locked(func() { holder.versionMax = old })
	}
	for i, next := range w.NewRandom().Perm(len(members)) {
		if v := c.version(); v.Cluster > old {
			w.Fail(plan.Refusals, fmt.Sprintf("the cluster version has risen to %d, although only %d of %d members support it",
				v.Cluster, i, len(members)))
		}
		members[next].Install(true, Ending(w.IntN(3)))
		if !w.Await("convergence during an upgrade", c.Converged) {
			return
		}
		Sleep(w.Context(), min(s.For/8, 500*time.Millisecond))
	}
	if s.Is("deferred") {
		c.endDeferral(holder, members[w.IntN(len(members))])
	}
	if c.version().Cluster > old { // an idle learner prevents that
		if s.Is("old-member") {
			members[w.IntN(len(members))].startOldBuild()
		} else {
			c.joinWithOldBuild()
		}
	}
	w.locked(func() {
		for slot := range Slots {
			w.upgraded[slot] = true
		}
	})
}

// endDeferral checks that one member's ClusterVersionMax holds the version back although all have the current build, so
// that another can be rolled back, and that the version rises when a reload lifts the limit.
func (c *Cluster) endDeferral(holder, other *Node) {
	w, old := c.world, c.world.Plan.OldVersion
	Sleep(w.Context(), time.Second)
	if v := c.version(); v.Cluster > old {
		w.Fail(plan.Refusals, fmt.Sprintf("the cluster version has risen to %d, although %v allows only %d", v.Cluster, holder, old))
	}
	for _, current := range []bool{false, true} {
		other.Install(current, ShutDown)
		w.Await("convergence during a deferred upgrade", c.Converged)
	}
	w.locked(func() { holder.versionMax = 0 })
	w.Await("the end of a deferral", holder.whileServing(func(ctx context.Context, p *Process) error {
		t := p.Server.Tuning()
		t.ClusterVersionMax = 0
		return errors.Join(p.Server.Tune(t), c.Converged(ctx))
	}))
}

// allowedVersion returns the highest cluster version that all running members support and allow.
func (c *Cluster) allowedVersion() uint32 {
	version := c.version().Supported
	for _, n := range c.Members() {
		c.world.locked(func() { version = min(version, cmp.Or(n.versionMax, version)) })
	}
	return version
}

// version returns the highest cluster version and the lowest supported one among the members that are running.
func (c *Cluster) version() (all server.Version) {
	for i, p := range c.Processes() {
		v := p.Server.Version()
		all.Cluster = max(all.Cluster, v.Cluster)
		if i == 0 || v.Supported < all.Supported {
			all.Supported = v.Supported
		}
	}
	return all
}

// startOldBuild starts a member of an upgraded cluster once with the old build.
func (n *Node) startOldBuild() {
	w := n.cluster.world
	if !w.Await("a synced upgrade", n.upgradeIsDurable) {
		return
	}
	defer w.disturb(n.Slot)()
	defer n.Down(ShutDown)()
	w.locked(func() { w.upgraded[n.Slot] = false })
	defer w.locked(func() { w.upgraded[n.Slot] = true })
	started, err := n.runOnce(func(*server.Config) {})
	w.Logf("operator: a start with the old build: %v", err)
	if started && !errors.Is(err, server.ErrDirectory) {
		w.Fail(plan.Refusals, fmt.Sprintf("%v has started with a build that lacks its cluster's version", n))
	}
}

// upgradeIsDurable returns nil if the node has applied the upgrade, and synced it.
func (n *Node) upgradeIsDurable(ctx context.Context) error {
	p := n.serving()
	if p == nil {
		return fmt.Errorf("%v is down", n)
	}
	st, err := p.Server.Status(ctx)
	if err == nil && (st.Persisted < st.Commit || p.Server.Version().Cluster <= n.cluster.world.Plan.OldVersion) {
		err = fmt.Errorf("%v has synced %d of %d entries, and has the version %+v", n, st.Persisted, st.Commit, p.Server.Version())
	}
	return err
}

// joinWithOldBuild adds a replica with the old build to an upgraded cluster. It must not be given the upgrade, which the
// Workload checks, and must become a voter once it has the current build.
func (c *Cluster) joinWithOldBuild() {
	w, free := c.world, c.freeSlots()
	if len(free) == 0 {
		return
	}
	defer w.DisturbAll()()
	n := c.newNode(free[0])
	n.Supervise()
	if !c.change(confchange.AddVoter, n.member()) {
		return
	}
	Sleep(w.Context(), time.Second)
	n.Install(true, ShutDown)
	w.locked(func() { c.nodes = append(c.nodes, n) })
	w.Await("the promotion of an upgraded member", c.Converged)
}
