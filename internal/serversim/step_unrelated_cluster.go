package serversim

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/hardware"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/server"
)

// hostUnrelated prepares up to count founders of another cluster on free machines, and does not start them. If restored
// is set, a backup of c is restored on each. The caller retires them.
func (c *Cluster) hostUnrelated(id core.ClusterID, count int, restored bool) (nodes []*Node) {
	w, free := c.world, c.freeSlots()
	var backup []byte
	if restored {
		if backup, _ = c.takeBackup(); backup == nil {
			return nil
		}
	}
	other := w.newCluster(Unrelated, nil, id)
	var founders []core.Member
	for _, slot := range free[:min(count, len(free))] {
		n := other.newNode(slot)
		nodes, founders = append(nodes, n), append(founders, n.member())
	}
	w.locked(func() { other.nodes = nodes })
	for _, n := range nodes {
		n.founding = founders
		if restored && !n.restoreFrom(backup) {
			return nil
		}
	}
	return nodes
}

// takeBackup returns a backup from any member, and when it was requested. It returns nil after a violation.
func (c *Cluster) takeBackup() (backup []byte, began time.Duration) {
	var b bytes.Buffer
	if !c.atAnyMember("a backup", func(ctx context.Context, p *Process) error {
		b.Reset()
		began = c.world.Now()
		return c.world.admin.Backup(ctx, p, &b)
	}) {
		return nil, 0
	}
	return b.Bytes(), began
}

// restoreFrom creates the node's data directory from a backup.
func (n *Node) restoreFrom(backup []byte) bool {
	w, disk := n.cluster.world, n.CurrentDisk()
	if !n.Command("a restore", func(p *Process) error {
		_, err := server.Restore(p.Dir(), n.cluster.id, n.member(), bytes.NewReader(backup))
		if err != nil && disk.Files()[identityName] != nil { // it was interrupted too late to be repeated
			p.Kill(false)
			disk.SetFiles(hardware.Files{})
			disk.SetLogs(hardware.Logs{})
		}
		return err
	}) {
		w.Fail(plan.Recovery, fmt.Sprintf("%v has refused an intact backup", n))
	}
	return w.Context().Err() == nil
}

// restoreEach restores a backup on several machines, and starts them with all of them as founders, as etcd is restored.
// That must give one cluster, or be refused.
func (s *Step) restoreEach() {
	c := s.cluster
	w := c.world
	nodes := c.hostUnrelated(c.id+2000, 3, true)
	for _, n := range nodes {
		defer n.retire(Kill)
		n.misconfigure(func(c *server.Config) { c.Founding = n.founding }) // a restored replica has founded its cluster alone
		n.Supervise()
	}
	w.Await("the start of restored replicas", func(ctx context.Context) error {
		var ready []*Node
		for _, n := range nodes {
			if errors.Is(n.refusal(), server.ErrDirectory) {
				n.retire(Kill)
				continue
			}
			if err := n.whileServing(func(ctx context.Context, p *Process) error {
				err := p.Server.Barrier(ctx)
				st, failed := p.Server.Status(ctx)
				if err = errors.Join(err, failed); err == nil && len(ready) > 0 && !st.Configuration.Has(ready[0].id) {
					w.Fail(plan.Refusals, fmt.Sprintf("%v and %v were restored from one backup under one name, and serve "+
						"as separate clusters", ready[0], n))
				}
				return err
			})(ctx); err != nil {
				return err
			}
			ready = append(ready, n)
		}
		return nil
	})
}
