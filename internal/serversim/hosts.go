package serversim

import (
	"context"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/host/system"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/damage"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/hardware"
	"github.com/seaworthy-raft/seaworthy/server"
)

// The functions in this file serve a Deployment in which each process is a host of many replicas.

// NewHosts returns the machines of the run. The caller starts them.
func (w *World) NewHosts(count int) []*Node {
	c := w.newCluster(Founded, nil, 1)
	for slot := range count {
		c.nodes = append(c.nodes, c.newNode(slot))
	}
	w.locked(func() { w.cluster = c })
	return c.nodes
}

// Address returns the node's current addresses, as in server.Config.Address.
func (n *Node) Address() string { return n.member().Address }

// Readdress gives a node that is down a new peer address, and returns the old one.
func (n *Node) Readdress() (old string) { return n.MoveTo(n.cluster.world.NewPeerAddress()) }

// MoveTo is like Readdress, with a peer address that no other node has now.
func (n *Node) MoveTo(address string) (old string) {
	w := n.cluster.world
	w.locked(func() {
		old = n.peerAddress
		n.peerAddress = address
	})
	w.Network.Abandon(old)
	w.Logf("%v moves from %s to %s", n, old, address)
	return old
}

// RunTwin runs a second process on the node's machine for a while, at another peer address and on a disk that fill
// prepares. It returns the error with which that process has refused to start, or nil.
func (n *Node) RunTwin(address string, d time.Duration, fill func(*hardware.Disk)) error {
	w := n.cluster.world
	twin := &Node{cluster: n.cluster, id: n.id + 100, Slot: n.Slot, disk: w.newSpareDisk(), peerAddress: address}
	fill(twin.disk)
	defer w.Network.Abandon(address)

	var p *Process
	w.locked(func() { p = twin.boot() })
	defer time.AfterFunc(d, func() { p.Kill(false) }).Stop()
	err := w.deployment.RunProcess(p)
	w.Logf("operator: %v, on a copy of %v at %s, returns %v", twin, n, address, err)
	return err
}

// BeginHost makes the calling goroutine the main one of the process, and mounts its disk. end kills the process.
func (p *Process) BeginHost() (end func()) {
	leave := p.Enter()
	unmount := system.Mount(p.Dir(), p.System)
	p.announceLogEvents()
	p.openSecrets()
	p.world.Logf("%v starts", p)

	return func() {
		p.Kill(false)
		p.terminate()
		unmount()
		leave()
	}
}

// HostStarted announces that the process can shut down gracefully from now on.
func (p *Process) HostStarted() {
	p.Damage.End(damage.Replaced)
	p.hosting.Store(true)
}

// Upgraded reports whether the process's machine has the current build.
func (p *Process) Upgraded() (upgraded bool) {
	p.world.locked(func() { upgraded = p.world.upgraded[p.Slot] })
	return upgraded
}

// NewReplica has a replica audited that the process is about to start with c. history names its Raft cluster. disregard
// ends the checks of the replica, and closed must be called once it is closed.
func (p *Process) NewReplica(set ReplicaSet, history string, c *server.Config) (r *Replica, disregard, closed func()) {
	r = &Replica{world: p.world, Process: p, Set: set, name: history + " at " + p.String(), history: history, Config: *c}
	r.open, disregard = context.WithCancel(p.Dead)
	return r, disregard, r.audit(c)
}
