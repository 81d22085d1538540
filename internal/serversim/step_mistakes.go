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
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/server"
)

// wipe restarts a member on an empty disk with its old flags. It must stop without doing harm, and is then replaced.
func (s *Step) wipe() {
	c, n := s.cluster, s.Node
	w := c.world
	defer w.DisturbAll()()
	c.growToThree()
	if len(n.founding) == 1 { // only reachable peers can keep a sole founder from founding again
		w.awaitLastFault()
	}
	if len(c.Members()) < 3 || !w.Await("convergence before a wipe", c.Converged) {
		return
	}
	known := n.isKnownToAFounder()
	n.wipe()
	w.forbidLeading(s.For, n)
	if known {
		w.Await(fmt.Sprint("the refusal of ", n, " to run on an empty disk"), func(context.Context) error { return n.hasRefused() })
	}
	c.replace(n)
}

// replace removes a member that cannot run, and adds a new one.
func (c *Cluster) replace(n *Node) {
	n.retire(Kill)
	c.expel(n)
	c.join(1, true)
}

// isKnownToAFounder reports whether the node's flags lead it to a member that has recorded the ID of its directory.
func (n *Node) isKnownToAFounder() bool {
	return slices.Contains(n.founding, n.member()) && slices.ContainsFunc(n.cluster.others(n), func(other *Node) bool {
		return other.hasRecorded(n) && slices.Contains(n.founding, other.member())
	})
}

// hasRecorded reports whether the node has recorded the ID of a peer's directory.
func (n *Node) hasRecorded(peer *Node) bool {
	var identity struct{ Met map[core.ReplicaID]string }
	err := json.Unmarshal(n.CurrentDisk().Files()[identityName], &identity)
	return err == nil && identity.Met[peer.id] != ""
}

func (n *Node) wipe() {
	w := n.cluster.world
	defer n.Down(Kill)()
	disk := w.newDisk()
	w.locked(func() { n.disk = disk })
	w.Logf("operator: the disk of %v is wiped", n)
}

// forbidLeading waits, and reports a violation if one of the nodes, which have started on empty disks, leads meanwhile.
func (w *World) forbidLeading(d time.Duration, nodes ...*Node) {
	for until := w.Now() + d; w.Now() < until && Sleep(w.Context(), 20*time.Millisecond); {
		for _, n := range nodes {
			st, err := n.status(w.Context())
			if err == nil && st.Role == core.RoleLeader {
				w.Fail(plan.Refusals, fmt.Sprintf("%v has started on an empty disk, and leads a second cluster", n))
			}
		}
	}
}

// startWithOldFlags starts the other members of a restored cluster's parent on empty disks, with the new cluster's ID
// but their old list of founders.
func (c *Cluster) startWithOldFlags(first *Node) {
	w := c.world
	w.awaitLastFault()
	if !w.Await("convergence before a wrong start", c.Converged) {
		return
	}
	var mistaken []*Node
	for _, old := range c.Parent.Members() {
		knows := slices.ContainsFunc(old.founding, func(m core.Member) bool { return m.Address == first.member().Address })
		if old.Slot != first.Slot && knows {
			n := &Node{cluster: c, id: old.id, Slot: old.Slot, disk: w.newDisk(), peerAddress: old.peerAddress,
				founding: old.founding}
			n.Supervise()
			mistaken = append(mistaken, n)
		}
	}
	w.forbidLeading(3*time.Second, mistaken...)
	for _, n := range mistaken {
		n.retire(Kill)
	}
}

// abandonedRemoval leaves an uncommitted removal in the log of an old leader. That replica returns when the quorum needs
// both it and the member that it believes removed.
func (s *Step) abandonedRemoval() {
	c := s.cluster
	w := c.world
	defer w.DisturbAll()()
	w.awaitLastFault()
	if len(c.Members()) < 3 || !w.Await("convergence before a removal", c.Converged) {
		return
	}
	leader := c.target(plan.Leader)
	others := c.others(leader)
	victim := AnyOf(w, others)
	heal := w.Isolate(leader)
	leader.attempt(func(r *Replica, ctx context.Context) error {
		return w.admin.Change(ctx, r.Process, core.Operation{Kind: confchange.Remove, ID: victim.id})
	})
	restart := leader.Down(PowerOff)
	w.Await("a request without the old leader", func(context.Context) error { return w.probe(victim) })
	heal()
	for _, n := range Without(others, victim)[:(len(c.Members())-1)/2] {
		defer n.Down(Kill)()
	}
	restart()
	w.Await("a request with the old leader", func(context.Context) error { return w.probe(victim) })
}

// wrongFlags starts a member once with flags that contradict its data directory.
func (s *Step) wrongFlags() {
	c, n := s.cluster, s.Node
	w := c.world
	defer w.disturb(n.Slot)()
	if !w.Await("convergence before a wrong start", c.Converged) {
		return
	}
	defer n.Down(ShutDown)()

	started, err := n.runOnce(func(config *server.Config) {
		config.Founding = nil
		switch {
		case s.Is("id"):
			config.ID += 100
		case s.Is("cluster"):
			config.Cluster += 100
		case s.Is("tick") && config.Sessions:
			config.Sessions = false
		case s.Is("tick"), config.SnapshotDir == "":
			config.Tick = time.Millisecond
		case s.Is("no-snapshot-dir"):
			config.SnapshotDir = ""
		case s.Is("other-snapshot-dir"):
			config.SnapshotDir += "-other"
		}
	})
	w.Logf("operator: a start with a wrong setting: %v", err)
	if started && !errors.Is(err, server.ErrDirectory) {
		w.Fail(plan.Refusals, fmt.Sprintf("%v has started on its data directory despite %s", n, plan.Name(s.Step)))
	}
}

// secondCluster stops a member, and runs a second cluster at its addresses for a while. That cluster has the same ID in
// one form, as it has if an operator reuses the name.
func (s *Step) secondCluster() {
	c, n := s.cluster, s.Node
	w := c.world
	defer w.disturb(n.Slot)()
	if len(c.Members()) < 2 || (w.Plan.Replicas < 2 && s.Is("same-id")) || !w.Await("convergence before a second cluster", c.Converged) {
		return
	}
	defer n.Down(Kill)()
	other := w.newCluster(Unrelated, nil, c.id+ByForm(s, map[string]core.ClusterID{"same-id": 0, "other-id": 1000}))
	second := &Node{cluster: other, id: n.id, Slot: n.Slot, disk: w.newDisk(), peerAddress: n.peerAddress}
	second.founding = []core.Member{second.member()}
	second.Supervise()
	Sleep(w.Context(), s.For+time.Second)
	second.retire(Kill)
}

// wrongMembers restarts a member with founders that contradict its data directory. It must refuse them, or say
// that it does not follow them, and must work again with the right ones.
func (s *Step) wrongMembers() {
	c, n := s.cluster, s.Node
	w := c.world
	defer w.disturb(n.Slot)()
	if !w.Await("convergence before a wrong start", c.Converged) || !w.Await("a durable membership", n.membershipIsDurable) {
		return
	}
	var flags []core.Member
	for _, m := range c.Members() {
		flags = append(flags, m.member())
	}
	wrong := w.NewPeerAddress()
	if at := slices.IndexFunc(flags, func(m core.Member) bool { return m.ID != n.id }); at >= 0 && s.Is("address") {
		flags[at].Address = wrong + " " + w.NewPeerAddress()
	} else {
		flags = append(flags, core.Member{ID: 100, Address: wrong})
		wrong = "100"
	}
	w.Logf("operator: %v gets the members %v", n, flags)
	said := &mentions{text: []byte(wrong)}
	start := n.Down(s.Ending())
	n.misconfigure(func(config *server.Config) {
		config.Founding = flags
		config.Logger = slog.New(slog.NewMultiHandler(config.Logger.Handler(), slog.NewTextHandler(said,
			&slog.HandlerOptions{ReplaceAttr: withoutTime})))
	})
	start()
	w.Await(fmt.Sprint("a refusal or a message about the members of ", n), func(ctx context.Context) error {
		if errors.Is(n.refusal(), server.ErrDirectory) {
			return nil
		}
		if err := n.isDurable(ctx); err != nil || said.seen.Load() {
			return err
		}
		return fmt.Errorf("it serves, and its log does not mention %s", wrong)
	})
	start = n.Down(Kill)
	n.reconfigure(nil)
	start()
	w.Await("convergence after a wrong start", c.Converged)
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
