package serversim

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/hardware"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/server"
)

// identityName is the file that says which replica owns a data directory.
const identityName = "/replica.json"

// wrongDirectory starts a member with a part of its data directory missing or replaced.
func (s *Step) wrongDirectory() {
	c, n := s.cluster, s.Node
	w := c.world
	c.growToThree()
	if !w.Await("convergence before a file is replaced", c.Converged) {
		return
	}
	defer w.disturb(n.Slot)()
	other := c.others(n)[0]
	identityOf := func(owner *Node) func(*hardware.Disk) {
		return func(d *hardware.Disk) { setIdentity(d, owner.CurrentDisk().Files()[identityName]) }
	}
	switch {
	case s.Is("no-log"):
		n.mustRefuseDirectory("no log", func(d *hardware.Disk) { d.SetLogs(hardware.Logs{}) })
	case s.Is("peer-identity"):
		n.mustRefuseDirectory(fmt.Sprint("the identity of ", other), identityOf(other))
	case s.Is("foreign-identity"):
		for _, stranger := range c.hostUnrelated(c.id+2000, 1, true) {
			n.mustRefuseDirectory(fmt.Sprint("the identity of ", stranger), identityOf(stranger))
		}
	case s.Is("peer-log"):
		n.mustRefuseDirectory(fmt.Sprint("the log of ", other), func(d *hardware.Disk) { d.SetLogs(other.CurrentDisk().Logs()) })
	case s.Is("only-state"):
		n.savedState()
		if p := n.serving(); p != nil && p.resumed {
			n.mustRefuseDirectory("only its state", func(d *hardware.Disk) {
				d.SetLogs(hardware.Logs{})
				d.SetFiles(hardware.Files{})
			})
		}
	case s.Is("old-identity"): // nothing that changes in the identity file meanwhile is essential
		earlier := n.CurrentDisk().Files()[identityName]
		n.attempt((*Replica).TakeSnapshot)
		start := n.Down(Kill)
		setIdentity(n.CurrentDisk(), earlier)
		start()
		s.Then(plan.CommandAtStopped, n, 0)
	case s.Is("rollback"):
		c.rollBack(n)
	}
}

func setIdentity(d *hardware.Disk, identity []byte) {
	files := maps.Clone(d.Files())
	files[identityName] = identity
	d.SetFiles(files)
}

// copyDisk copies the disk of a node that is down. putBack may be called once, while the node is down.
func (n *Node) copyDisk() (putBack func()) {
	d := n.CurrentDisk()
	files, logs, state := d.Files(), d.Logs(), d.State()
	return func() {
		d.SetFiles(files)
		d.SetLogs(logs)
		d.SetState(state)
	}
}

// mustRefuseDirectory starts the node on a changed directory. It must refuse that before it is ready, and run again once
// its own files are back.
func (n *Node) mustRefuseDirectory(what string, change func(*hardware.Disk)) {
	w := n.cluster.world
	start, putBack := n.Down(Ending(w.IntN(3))), n.copyDisk()
	change(n.CurrentDisk())
	w.Logf("operator: %v gets %s", n, what)
	start()
	w.Await(fmt.Sprint("a refusal of ", what, " by ", n), func(ctx context.Context) error {
		if n.isDurable(ctx) == nil {
			w.Fail(plan.Refusals, fmt.Sprintf("%v is ready with %s", n, what))
		}
		return n.hasRefused()
	})
	start = n.Down(Kill)
	putBack()
	start()
	w.Await(fmt.Sprint("the return of ", n), n.isDurable)
}

// hasRefused returns nil if the node's latest process has refused its directory.
func (n *Node) hasRefused() error {
	err := n.refusal()
	if !errors.Is(err, server.ErrDirectory) {
		return fmt.Errorf("its refusal is %v", err)
	}
	return nil
}

// rollBack puts a follower's whole disk back to an earlier time, and then replaces the member. Only a leader to which it
// has acknowledged later entries can detect that, so no fault may interfere.
func (c *Cluster) rollBack(n *Node) {
	w := c.world
	defer w.DisturbAll()()
	w.awaitLastFault()
	if !w.Await("convergence before a rollback", c.Converged) {
		return
	}
	leader := c.target(plan.Leader)
	if n == leader {
		n = c.others(leader)[0]
	}
	// progress returns the leader's status after a write, and how much of its log it believes n to have.
	progress := func() (st server.Status, match core.Index) {
		w.Await(fmt.Sprint("a request at ", leader), leader.whileServing(func(ctx context.Context, p *Process) (err error) {
			if err = w.workload.Probe(ctx, p); err == nil && Sleep(ctx, RestartDelay) {
				st, err = p.Server.Status(ctx)
			}
			return err
		}))
		for _, f := range st.Followers {
			if f.Replica == n.id {
				match = f.Match
			}
		}
		return st, match
	}
	start, putBack := n.Down(Kill), n.copyDisk()
	copied, _ := progress()
	start()
	w.Await(fmt.Sprint("the return of ", n), n.isDurable)
	progress()
	start = n.Down(Kill)
	before, acknowledged := progress()
	if acknowledged <= copied.Last.Index { // the leader has changed
		start()
		return
	}
	putBack()
	w.Logf("operator: the disk of %v is rolled back", n)
	start()
	Sleep(w.Context(), time.Second)
	if after, match := progress(); after.Term == before.Term && match > acknowledged {
		w.Fail(plan.Refusals, fmt.Sprintf("%v has lost entries that it had acknowledged, but %v counts it again", n, leader))
	}
	c.replace(n)
}
