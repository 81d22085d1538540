package serversim

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/verify/serversim/hardware"
	"github.com/seaworthy-raft/seaworthy/internal/verify/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/server"
)

// identityName is the file that says which replica owns a data directory.
const identityName = "/replica.json"

// wrongDirectory starts a member with a part of its data directory missing or replaced.
func (s *step) wrongDirectory() {
	c, n := s.cluster, s.node
	w := c.world
	if len(c.members()) < 3 {
		c.join(2, true)
	}
	if !w.await("convergence before a file is replaced", c.converged) {
		return
	}
	defer w.disturb(n.slot)()
	other := c.others(n)[0]
	identityOf := func(owner *node) func(*hardware.Disk) {
		return func(d *hardware.Disk) { setIdentity(d, owner.currentDisk().Files()[identityName]) }
	}
	switch {
	case s.is("no-log"):
		n.mustRefuseDirectory("no log", func(d *hardware.Disk) { d.SetLogs(hardware.Logs{}) })
	case s.is("peer-identity"):
		n.mustRefuseDirectory(fmt.Sprint("the identity of ", other), identityOf(other))
	case s.is("foreign-identity"):
		for _, stranger := range c.hostUnrelated(c.id+2000, 1, true) {
			n.mustRefuseDirectory(fmt.Sprint("the identity of ", stranger), identityOf(stranger))
		}
	case s.is("peer-log"):
		n.mustRefuseDirectory(fmt.Sprint("the log of ", other), func(d *hardware.Disk) { d.SetLogs(other.currentDisk().Logs()) })
	case s.is("only-state"):
		n.savedState()
		if p := n.serving(); p != nil && p.resumed {
			n.mustRefuseDirectory("only its state", func(d *hardware.Disk) {
				d.SetLogs(hardware.Logs{})
				d.SetFiles(hardware.Files{})
			})
		}
	case s.is("old-identity"): // nothing that changes in the identity file meanwhile is essential
		earlier := n.currentDisk().Files()[identityName]
		w.attempt(n, takeSnapshot)
		start := n.down(kill)
		setIdentity(n.currentDisk(), earlier)
		start()
		s.then(plan.CommandAtStopped, n, 0)
	case s.is("rollback"):
		c.rollBack(n)
	}
}

func setIdentity(d *hardware.Disk, identity []byte) {
	files := maps.Clone(d.Files())
	files[identityName] = identity
	d.SetFiles(files)
}

// copyDisk copies the disk of a node that is down. putBack may be called once, while the node is down.
func (n *node) copyDisk() (putBack func()) {
	d := n.currentDisk()
	files, logs, state := d.Files(), d.Logs(), d.State()
	return func() {
		d.SetFiles(files)
		d.SetLogs(logs)
		d.SetState(state)
	}
}

// mustRefuseDirectory starts the node on a changed directory. It must refuse that before it is ready, and run again once
// its own files are back.
func (n *node) mustRefuseDirectory(what string, change func(*hardware.Disk)) {
	w := n.cluster.world
	start, putBack := n.down(ending(w.IntN(3))), n.copyDisk()
	change(n.currentDisk())
	w.Logf("operator: %v gets %s", n, what)
	n.setTampered(true)
	start()
	w.await(fmt.Sprint("a refusal of ", what, " by ", n), func(ctx context.Context) error {
		if n.isDurable(ctx) == nil {
			w.Fail(plan.Refusals, fmt.Sprintf("%v is ready with %s", n, what))
		}
		if err := n.refusal(); !errors.Is(err, server.ErrDirectory) {
			return fmt.Errorf("its refusal is %v", err)
		}
		return nil
	})
	start = n.down(kill)
	putBack()
	n.setTampered(false)
	start()
	w.await(fmt.Sprint("the return of ", n), n.isDurable)
}

// rollBack puts a follower's whole disk back to an earlier time, and then replaces the member. Only a leader to which it
// has acknowledged later entries can detect that, so no fault may interfere.
func (c *Cluster) rollBack(n *node) {
	w := c.world
	defer w.disturb(allSlots...)()
	if w.awaitLastFault(); !w.await("convergence before a rollback", c.converged) {
		return
	}
	leader := c.target(plan.Leader)
	if n == leader {
		n = c.others(leader)[0]
	}
	// progress returns the leader's status after a write, and how much of its log it believes n to have.
	progress := func() (st server.Status, match core.Index) {
		w.await(fmt.Sprint("a request at ", leader), leader.whileServing(func(ctx context.Context, p *Process) (err error) {
			if err = w.workload.Probe(ctx, p); err == nil && Sleep(ctx, restartDelay) {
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
	start, putBack := n.down(kill), n.copyDisk()
	copied, _ := progress()
	start()
	w.await(fmt.Sprint("the return of ", n), n.isDurable)
	progress()
	start = n.down(kill)
	before, acknowledged := progress()
	if acknowledged <= copied.Last.Index { // the leader has changed
		start()
		return
	}
	putBack()
	w.Logf("operator: the disk of %v is rolled back", n)
	w.locked(func() { n.doomed = true })
	start()
	Sleep(w.Context(), time.Second)
	if after, match := progress(); after.Term == before.Term && match > acknowledged {
		w.Fail(plan.Refusals, fmt.Sprintf("%v has lost entries that it had acknowledged, but %v counts it again", n, leader))
	}
	n.retire(kill)
	c.expel(n)
	c.join(1, true)
}
