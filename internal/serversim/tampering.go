package serversim

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/machine"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/server"
)

// setTampered says whether the node's files have been changed behind its back. It may then refuse to start, or halt.
func (n *node) setTampered(tampered bool) {
	n.cluster.world.locked(func() {
		n.tampered = tampered
		if p := n.process; p != nil && p.Alive() {
			p.tampered = tampered
		}
	})
}

// refusal returns the error with which the node's latest process has rejected files that were tampered with, or nil.
func (n *node) refusal() (err error) {
	n.cluster.world.locked(func() {
		if n.process != nil {
			err = n.process.refusal
		}
	})
	return err
}

// reconfigure changes the configuration of the node's later starts, and reports whether it had been changed before.
func (n *node) reconfigure(change func(*server.Config)) (was bool) {
	n.cluster.world.locked(func() { was, n.configure = n.configure != nil, change })
	return was
}

// comparing reports whether the node's latest process takes part in the comparison of states.
func (n *node) comparing() bool {
	p := n.serving()
	return p == nil || p.config.CompareInterval > 0
}

// checkedBarrier is Server.Barrier, which decides whether a replica is ready. It reports a violation if a ready replica's
// state has applied entries that its cluster has not committed.
func (p *Process) checkedBarrier(ctx context.Context) error {
	index := make(chan core.Index, 1)
	if err := p.Server.Barrier(ctx); err != nil {
		return err
	}
	if err := p.Server.State(ctx, func(m replica.StateMachine) { index <- core.Index(stateIndex(m)) }); err != nil {
		return err
	}
	st, err := p.Server.Status(ctx)
	if applied := <-index; err == nil && applied > st.Commit {
		p.world.Fail(plan.Forks, fmt.Sprintf("%v is ready, but holds another cluster's state: that has applied entry %d, "+
			"and this cluster has committed %d entries", p, applied, st.Commit))
	}
	return err
}

// replaceState starts a member with other files of its state machine. It must refuse them or serve the right state, and
// the operator then follows the manual.
func (c *Cluster) replaceState(n *node, s plan.Step) {
	w := c.world
	if !w.Plan.Durable {
		return
	}
	if len(c.members()) < 3 { // a refetch needs a leader
		c.join(2, true)
	}
	if !w.await("convergence before a state is replaced", c.converged) {
		return
	}
	defer w.disturb(n.slot)()
	wrong, what := c.otherState(n, s)
	if w.intN(3) != 0 {
		w.attempt(n, takeSnapshot)
	}
	start, disk := n.down(ending(w.intN(3))), n.currentDisk()
	own := disk.State()
	corrupter, _ := w.workload.(Corrupter)
	if s.Kind == plan.DamagedState && corrupter != nil {
		wrong, what = corrupter.DamageFiles(own, w.NewRandom())
	}
	if len(own) == 0 || what == "" {
		start()
		return
	}
	w.Logf("operator: %v gets %s", n, what)
	disk.SetState(wrong)
	started := n.runTampered(start, min(s.For, time.Second)+time.Second/2)
	start = n.down(kill)
	if disk.SetState(own); w.intN(2) == 0 && !started {
		n.refetch()
	}
	// A refused start has changed nothing. A replica that has run may have moved beyond its own files.
	n.setTampered(started)
	start()
	w.await(fmt.Sprint("the return of ", n), func(ctx context.Context) error {
		if n.refusal() != nil {
			n.refetch()
		}
		return n.isDurable(ctx)
	})
	n.setTampered(false)
}

// runTampered lets the node start, and watches it for a while. It reports whether any start has succeeded.
func (n *node) runTampered(start func(), d time.Duration) bool {
	w := n.cluster.world
	var before, after int
	n.setTampered(true)
	w.locked(func() { before = n.successes })
	start()
	for until := w.Now() + d; w.Now() < until && Sleep(w.context, restartDelay/2); {
		ctx, cancel := context.WithTimeout(w.context, until-w.Now())
		_ = n.isDurable(ctx) // it need not become ready
		if cancel(); n.refusal() != nil {
			break
		}
	}
	n.down(kill)()
	w.locked(func() { after = n.successes })
	return after > before
}

// otherState returns files that an operator could mistake for those of n's state machine, and describes them.
func (c *Cluster) otherState(n *node, s plan.Step) (machine.Files, string) {
	w := c.world
	switch v := s.Variant % 6; {
	case s.Kind != plan.WrongState:
		return nil, ""
	case v == 0:
		return nil, "no state"
	case v == 1:
		earlier := n.savedState()
		Sleep(w.context, time.Second)
		return earlier, "its state from an earlier time"
	case v == 2:
		other := c.others(n)[0]
		defer w.disturb(other.slot)()
		return other.savedState(), fmt.Sprint("the state of ", other)
	case c.Parent != nil && v == 3:
		other := c.Parent.members()[0]
		if other.currentDisk() != n.currentDisk() && c.Origin == Restored {
			return other.currentDisk().State(), fmt.Sprint("the state of ", other)
		}
	}
	// A cluster that is restored from this one is far ahead of it, and one that is founded is behind.
	others := c.hostUnrelated(1, s.Variant%6 != 5)
	if len(others) == 0 {
		return nil, ""
	}
	other := others[0]
	defer other.retire(kill)
	other.supervise()
	if !w.await(fmt.Sprint("a request at ", other), func(context.Context) error { return w.probe(other) }) {
		return nil, ""
	}
	return other.savedState(), fmt.Sprint("the state of ", other)
}

// savedState has the node save its state, and copies the files while it is down.
func (n *node) savedState() machine.Files {
	w := n.cluster.world
	w.attempt(n, takeSnapshot)
	defer w.await(fmt.Sprint("the return of ", n), n.isDurable)
	defer n.down(kill)()
	return n.currentDisk().State()
}

// identityName is the file that says which replica owns a data directory.
const identityName = "/replica.json"

// replaceDirectory starts a member without its log, or with the identity of another replica. It must refuse to run, and
// run again once its own files are back.
func (c *Cluster) replaceDirectory(n *node, s plan.Step) {
	w := c.world
	defer w.disturb(n.slot)()
	if !w.await("convergence before a file is replaced", c.converged) {
		return
	}
	var stranger *node
	if others := c.others(n); s.Variant%3 == 1 && len(others) > 0 {
		stranger = others[0]
	} else if s.Variant%3 == 2 {
		for _, stranger = range c.hostUnrelated(1, true) {
			stranger.retire(kill)
		}
	}
	start, disk := n.down(ending(w.intN(3))), n.currentDisk()
	files, logs, what := disk.Files(), disk.Logs(), "no log"
	if stranger == nil {
		disk.SetLogs(machine.Logs{})
	} else {
		wrong := maps.Clone(files)
		wrong[identityName], what = stranger.currentDisk().Files()[identityName], fmt.Sprint("the identity of ", stranger)
		disk.SetFiles(wrong)
	}
	w.Logf("operator: %v gets %s", n, what)
	n.setTampered(true)
	start()
	w.await(fmt.Sprint("a start of ", n), func(context.Context) error {
		if err := n.refusal(); n.serving() != nil || err != nil && !errors.Is(err, server.ErrDirectory) {
			w.Fail(plan.Refusals, fmt.Sprintf("%v has not refused a directory with %s: %v", n, what, err))
		} else if err == nil {
			return errors.New("it has neither started nor refused")
		}
		return nil
	})
	start = n.down(kill)
	disk.SetFiles(files)
	disk.SetLogs(logs)
	n.setTampered(false)
	start()
	w.await(fmt.Sprint("the return of ", n), n.isDurable)
}
