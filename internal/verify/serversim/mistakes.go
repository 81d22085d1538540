package serversim

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/internal/verify/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/server"
)

// wipe restarts a member on an empty disk with its old flags. It must stop without doing harm, and is then replaced.
func (s *step) wipe() {
	c, n := s.cluster, s.node
	w := c.world
	defer w.disturb(allSlots...)()
	if len(c.members()) < 3 {
		c.join(2, true)
	}
	if len(n.founding) == 1 { // only reachable peers can keep a sole founder from founding again
		w.awaitLastFault()
	}
	if len(c.members()) < 3 || !w.await("convergence before a wipe", c.converged) {
		return
	}
	known := n.isKnownToAFounder()
	n.setTampered(true)
	n.wipe()
	w.forbidLeading(s.For, n)
	if known {
		w.await(fmt.Sprint("the refusal of ", n, " to run on an empty disk"), func(context.Context) error {
			if err := n.refusal(); !errors.Is(err, server.ErrDirectory) {
				return fmt.Errorf("its refusal is %v", err)
			}
			return nil
		})
	}
	n.retire(kill)
	c.expel(n)
	c.join(1, true)
}

// isKnownToAFounder reports whether the node's flags lead it to a member that has recorded the ID of its directory.
func (n *node) isKnownToAFounder() bool {
	return slices.Contains(n.founding, n.member()) && slices.ContainsFunc(n.cluster.others(n), func(other *node) bool {
		var identity struct{ Met map[core.ReplicaID]string }
		err := json.Unmarshal(other.currentDisk().Files()[identityName], &identity)
		return err == nil && identity.Met[n.id] != "" && slices.Contains(n.founding, other.member())
	})
}

func (n *node) wipe() {
	w := n.cluster.world
	defer n.down(kill)()
	disk := w.newDisk()
	w.locked(func() { n.disk, n.doomed = disk, true })
	w.Logf("operator: the disk of %v is wiped", n)
}

// forbidLeading waits, and reports a violation if one of the nodes, which have started on empty disks, leads meanwhile.
func (w *World) forbidLeading(d time.Duration, nodes ...*node) {
	for until := w.Now() + d; w.Now() < until && Sleep(w.Context(), 20*time.Millisecond); {
		for _, n := range nodes {
			if p := n.serving(); p != nil {
				if st, err := p.Server.Status(w.Context()); err == nil && st.Role == core.RoleLeader {
					w.Fail(plan.Refusals, fmt.Sprintf("%v has started on an empty disk, and leads a second cluster", n))
				}
			}
		}
	}
}

// startWithOldFlags starts the other members of a restored cluster's parent on empty disks, with the new cluster's ID
// but their old list of founders.
func (c *Cluster) startWithOldFlags(first *node) {
	w := c.world
	w.awaitLastFault()
	if !w.await("convergence before a wrong start", c.converged) {
		return
	}
	var mistaken []*node
	for _, old := range c.Parent.members() {
		knows := slices.ContainsFunc(old.founding, func(m core.Member) bool { return m.Address == first.member().Address })
		if old.slot != first.slot && knows {
			n := &node{cluster: c, id: old.id, slot: old.slot, disk: w.newDisk(), peerAddress: old.peerAddress,
				founding: old.founding, doomed: true}
			n.supervise()
			mistaken = append(mistaken, n)
		}
	}
	w.forbidLeading(3*time.Second, mistaken...)
	for _, n := range mistaken {
		n.retire(kill)
	}
}

// abandonedRemoval leaves an uncommitted removal in the log of an old leader. That replica returns when the quorum needs
// both it and the member that it believes removed.
func (s *step) abandonedRemoval() {
	c := s.cluster
	w := c.world
	defer w.disturb(allSlots...)()
	if w.awaitLastFault(); len(c.members()) < 3 || !w.await("convergence before a removal", c.converged) {
		return
	}
	leader := c.target(plan.Leader)
	others := slices.DeleteFunc(c.members(), func(n *node) bool { return n == leader })
	victim := anyOf(w, others)
	heal := w.isolate(leader)
	w.attempt(leader, func(ctx context.Context, p *Process) error {
		return w.admin.Change(ctx, p, core.Operation{Kind: confchange.Remove, ID: victim.id})
	})
	restart := leader.down(powerOff)
	w.await("a request without the old leader", func(context.Context) error { return w.probe(victim) })
	heal()
	for _, n := range slices.DeleteFunc(others, func(n *node) bool { return n == victim })[:(len(c.members())-1)/2] {
		defer n.down(kill)()
	}
	restart()
	w.await("a request with the old leader", func(context.Context) error { return w.probe(victim) })
}

// wrongFlags starts a member once with flags that contradict its data directory.
func (s *step) wrongFlags() {
	c, n := s.cluster, s.node
	w := c.world
	defer w.disturb(n.slot)()
	if !w.await("convergence before a wrong start", c.converged) {
		return
	}
	defer n.down(shutDown)()
	var p *Process
	w.locked(func() {
		p = n.boot()
		n.process = p
	})
	defer time.AfterFunc(time.Second, func() { p.kill(false) }).Stop()

	err := p.run(func(config *server.Config) {
		config.Founding = nil
		switch {
		case s.is("id"):
			config.ID += 100
		case s.is("cluster"):
			config.Cluster += 100
		case s.is("tick"), config.SnapshotDir == "":
			config.Tick = time.Millisecond
		case s.is("no-snapshot-dir"):
			config.SnapshotDir = ""
		case s.is("other-snapshot-dir"):
			config.SnapshotDir += "-other"
		}
	})
	w.Logf("operator: a start with a wrong setting: %v", err)
	if p.Server != nil && !errors.Is(err, server.ErrDirectory) {
		w.Fail(plan.Refusals, fmt.Sprintf("%v has started on its data directory despite %s", n, plan.Name(s.Step)))
	}
}

// secondCluster stops a member, and runs a second cluster at its addresses for a while. That cluster has the same ID in
// one form, as it has if an operator reuses the name.
func (s *step) secondCluster() {
	c, n := s.cluster, s.node
	w := c.world
	defer w.disturb(n.slot)()
	if len(c.members()) < 2 || w.Plan.Replicas < 2 && s.is("same-id") || !w.await("convergence before a second cluster", c.converged) {
		return
	}
	defer n.down(kill)()
	other := w.newCluster(Unrelated, nil, c.id+byForm(s, map[string]core.ClusterID{"same-id": 0, "other-id": 1000}))
	second := &node{cluster: other, id: n.id, slot: n.slot, disk: w.newDisk(), peerAddress: n.peerAddress, doomed: true}
	second.founding = []core.Member{second.member()}
	second.supervise()
	Sleep(w.Context(), s.For+time.Second)
	second.retire(kill)
}

// wrongMembers restarts a member with founders that contradict its data directory. It must refuse them, or say
// that it does not follow them, and must work again with the right ones.
func (s *step) wrongMembers() {
	c, n := s.cluster, s.node
	w := c.world
	defer w.disturb(n.slot)()
	if !w.await("convergence before a wrong start", c.converged) || !w.await("a durable membership", n.membershipIsDurable) {
		return
	}
	var flags []core.Member
	for _, m := range c.members() {
		flags = append(flags, m.member())
	}
	wrong := w.newPeerAddress()
	if at := slices.IndexFunc(flags, func(m core.Member) bool { return m.ID != n.id }); at >= 0 && s.is("address") {
		flags[at].Address = wrong + " " + w.newPeerAddress()
	} else {
		flags = append(flags, core.Member{ID: 100, Address: wrong})
		wrong = "100"
	}
	w.Logf("operator: %v gets the members %v", n, flags)
	said := &mentions{text: []byte(wrong)}
	start := n.down(s.ending())
	n.reconfigure(func(config *server.Config) {
		config.Founding = flags
		config.Logger = slog.New(slog.NewMultiHandler(config.Logger.Handler(), slog.NewTextHandler(said,
			&slog.HandlerOptions{ReplaceAttr: withoutTime})))
	})
	n.setTampered(true)
	start()
	w.await(fmt.Sprint("a refusal or a message about the members of ", n), func(ctx context.Context) error {
		if errors.Is(n.refusal(), server.ErrDirectory) {
			return nil
		}
		if err := n.isDurable(ctx); err != nil || said.seen.Load() {
			return err
		}
		return fmt.Errorf("it serves, and its log does not mention %s", wrong)
	})
	start = n.down(kill)
	n.reconfigure(nil)
	n.setTampered(false)
	start()
	w.await("convergence after a wrong start", c.converged)
}

// mentions is a log that only records whether it has contained a text.
type mentions struct {
	text []byte
	seen atomic.Bool
}

func (m *mentions) Write(line []byte) (int, error) {
	if bytes.Contains(line, m.text) {
		m.seen.Store(true)
	}
	return len(line), nil
}
