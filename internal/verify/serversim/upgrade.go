package serversim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/internal/verify/serversim/plan"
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

// install restarts a node with the current build or the old one.
func (n *node) install(current bool, how ending) {
	w := n.cluster.world
	defer w.disturb(n.slot)()
	defer n.down(how)()
	w.locked(func() { w.upgraded[n.slot] = current })
	w.Logf("operator: %v gets the current build: %t", n, current)
}

// upgrade installs the current build on one member after the other. The cluster version must rise after the last one,
// and not before, unless a member defers it. From then on, the old build must be refused.
func (s *step) upgrade() {
	c := s.cluster
	w, old := c.world, c.world.Plan.OldVersion
	if !w.await("convergence before an upgrade", c.converged) || c.version().Supported != old {
		return
	}
	members := c.members()
	if first := anyOf(w, members); len(members) > 1 && s.is("after-trial") { // a trial, which is rolled back
		for _, current := range []bool{true, false} {
			first.install(current, ending(w.IntN(3)))
			w.await("convergence during a trial of the current build", c.converged)
		}
	}
	holder := anyOf(w, members)
	if s.is("deferred") {
		w.locked(func() { holder.versionMax = old })
	}
	for i, next := range w.NewRandom().Perm(len(members)) {
		if v := c.version(); v.Cluster > old {
			w.Fail(plan.Refusals, fmt.Sprintf("the cluster version has risen to %d, although only %d of %d members support it",
				v.Cluster, i, len(members)))
		}
		members[next].install(true, ending(w.IntN(3)))
		if !w.await("convergence during an upgrade", c.converged) {
			return
		}
		Sleep(w.Context(), min(s.For/8, 500*time.Millisecond))
	}
	if s.is("deferred") {
		c.endDeferral(holder, members[w.IntN(len(members))])
	}
	if c.version().Cluster > old { // an idle learner prevents that
		if s.is("old-member") {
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
func (c *Cluster) endDeferral(holder, other *node) {
	w, old := c.world, c.world.Plan.OldVersion
	Sleep(w.Context(), time.Second)
	if v := c.version(); v.Cluster > old {
		w.Fail(plan.Refusals, fmt.Sprintf("the cluster version has risen to %d, although %v allows only %d", v.Cluster, holder, old))
	}
	for _, current := range []bool{false, true} {
		other.install(current, shutDown)
		w.await("convergence during a deferred upgrade", c.converged)
	}
	w.locked(func() { holder.versionMax = 0 })
	w.await("the end of a deferral", holder.whileServing(func(ctx context.Context, p *Process) error {
		t := p.Server.Tuning()
		t.ClusterVersionMax = 0
		return errors.Join(p.Server.Tune(t), c.converged(ctx))
	}))
}

// allowedVersion returns the highest cluster version that all running members support and allow.
func (c *Cluster) allowedVersion() uint32 {
	version := c.version().Supported
	for _, n := range c.members() {
		c.world.locked(func() { version = min(version, cmp.Or(n.versionMax, version)) })
	}
	return version
}

// version returns the highest cluster version and the lowest supported one among the members that are running.
func (c *Cluster) version() (all server.Version) {
	for i, p := range c.Processes() {
		v := p.Server.Version()
		if all.Cluster = max(all.Cluster, v.Cluster); i == 0 || v.Supported < all.Supported {
			all.Supported = v.Supported
		}
	}
	return all
}

// startOldBuild starts a member of an upgraded cluster once with the old build.
func (n *node) startOldBuild() {
	w := n.cluster.world
	if !w.await("a synced upgrade", n.upgradeIsDurable) {
		return
	}
	defer w.disturb(n.slot)()
	defer n.down(shutDown)()
	var p *Process
	w.locked(func() {
		p, w.upgraded[n.slot] = n.boot(), false
		n.process = p
	})
	defer w.locked(func() { w.upgraded[n.slot] = true })
	defer time.AfterFunc(time.Second, func() { p.kill(false) }).Stop()
	err := p.run(func(*server.Config) {})
	if w.Logf("operator: a start with the old build: %v", err); p.Server != nil && !errors.Is(err, server.ErrDirectory) {
		w.Fail(plan.Refusals, fmt.Sprintf("%v has started with a build that lacks its cluster's version", n))
	}
}

// upgradeIsDurable returns nil if the node has applied the upgrade, and synced it.
func (n *node) upgradeIsDurable(ctx context.Context) error {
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
	defer w.disturb(allSlots...)()
	n := c.newNode(free[0])
	n.supervise()
	if !c.change(confchange.AddVoter, n.member()) {
		return
	}
	Sleep(w.Context(), time.Second)
	n.install(true, shutDown)
	w.locked(func() { c.nodes = append(c.nodes, n) })
	w.await("the promotion of an upgraded member", c.converged)
}
