package serversim

import (
	"bytes"
	"context"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/server"
)

// restore takes a backup, destroys the cluster some time later, and founds a new one from the backup.
func (c *Cluster) restore(serving context.Context, n *node, s plan.Step) {
	w := c.world
	var backup bytes.Buffer
	var began time.Duration
	if !c.atAnyMember("a backup", func(ctx context.Context, p *Process) error {
		backup.Reset()
		began = w.Now()
		return w.admin.Backup(ctx, p, &backup)
	}) {
		return
	}
	Sleep(w.context, s.For/2)
	defer w.disturb(allSlots...)()
	c.end()
	next := w.newCluster(Restored, c, c.id+1)
	next.BackupBegan = began
	first := next.newNode(n.slot)
	first.id, first.peerAddress, next.highest = n.id, n.peerAddress, n.id
	if w.await("the restore", func(context.Context) error {
		return first.offline(func(dir string) error {
			_, err := server.Restore(dir, next.id, first.member(), bytes.NewReader(backup.Bytes()))
			return err
		})
	}) {
		next.begin(serving, first, s.Variant%3 != 0)
	}
}

// recover loses all members but one, and makes that one a cluster again. In some variants the others first return with
// empty disks and their old flags, and must not found the cluster again.
func (c *Cluster) recover(serving context.Context, n *node, s plan.Step) {
	w := c.world
	defer w.disturb(allSlots...)()
	wipe := s.Variant%2 == 0 && len(c.members()) > 1
	if wipe { // only a reachable survivor can prevent that
		w.awaitLastFault()
	}
	if !w.await("convergence before a disaster", c.converged) {
		return
	}
	if wipe {
		var start undo
		others := slices.DeleteFunc(c.members(), func(m *node) bool { return m == n })
		for _, m := range others {
			start.add(m.down(kill))
			m.wipe()
		}
		start.run()
		w.forbidLeading(3*time.Second, others...)
	}
	c.end()
	next := w.newCluster(Recovered, c, c.id)
	next.highest = c.highest
	survivor := &node{cluster: next, id: n.id, slot: n.slot, disk: n.disk, peerAddress: n.peerAddress, founding: n.founding}
	if w.await("the recovery", func(context.Context) error {
		return survivor.offline(func(dir string) error {
			_, err := server.Rescue(dir, []core.ReplicaID{n.id})
			return err
		})
	}) {
		next.begin(serving, survivor, false)
	}
}

// end stops all members permanently.
func (c *Cluster) end() {
	for _, n := range c.members() {
		n.retire(kill)
	}
	c.world.locked(func() { c.ended = true })
	c.world.Logf("operator: cluster %s is lost", c.Name)
}

// begin makes c the current cluster, and grows it from its first member.
func (c *Cluster) begin(serving context.Context, first *node, withMistake bool) {
	w := c.world
	w.locked(func() { c.nodes, w.cluster = []*node{first}, c })
	first.supervise()
	if w.await("the first start of cluster "+c.Name, c.converged) {
		w.workload.Clients(serving, c)
		if withMistake {
			c.startWithOldFlags(first)
			w.locked(func() { c.highest = max(c.highest, c.Parent.highest) })
		}
		c.join(2, true)
		Sleep(w.context, time.Second)
	}
}
