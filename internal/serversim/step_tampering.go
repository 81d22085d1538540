package serversim

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/hardware"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/server"
)

// refusal returns the error with which the node's latest process has stopped although no operation had failed, or nil.
func (n *Node) refusal() (err error) {
	n.cluster.world.locked(func() {
		if n.process != nil {
			err = n.process.refusal
		}
	})
	return err
}

// reconfigure changes the configuration of the node's later starts, and reports whether it had been changed before.
func (n *Node) reconfigure(change func(*server.Config)) (was bool) {
	n.cluster.world.locked(func() {
		was = n.configure != nil
		n.configure = change
		n.mistaken = false
	})
	return was
}

// misconfigure is like reconfigure, for a change that contradicts the node's directory. The node must be down.
func (n *Node) misconfigure(change func(*server.Config)) {
	n.reconfigure(change)
	n.cluster.world.locked(func() { n.mistaken = true })
}

// comparing reports whether the node's latest process takes part in the comparison of states.
func (n *Node) comparing() bool {
	p := n.serving()
	return p == nil || p.Config.CompareInterval >= 0
}

// checkedBarrier is Server.Barrier, which decides whether a replica is ready. It reports a violation if a ready replica's
// state has applied entries that its cluster has not committed.
func (p *Process) checkedBarrier(ctx context.Context) error {
	index := make(chan core.Index, 1)
	if err := p.barrier(ctx); err != nil {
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

func (s *Step) damagedState() {
	for range 3 {
		s.replaceState()
	}
}

// replaceState starts a member with other files of its state machine. It must refuse them or serve the right state, and
// the operator then follows the manual.
func (s *Step) replaceState() {
	c, n := s.cluster, s.Node
	w := c.world
	if !w.Plan.Durable {
		return
	}
	c.growToThree() // a refetch needs a leader
	if !w.Await("convergence before a state is replaced", c.Converged) {
		return
	}
	defer w.disturb(n.Slot)()
	wrong, what := c.otherState(n, s)
	if w.IntN(3) != 0 {
		n.attempt((*Replica).TakeSnapshot)
	}
	start, disk := n.Down(Ending(w.IntN(3))), n.CurrentDisk()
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
	if s.Kind == plan.DamagedState {
		disk.CorruptState(wrong)
	} else {
		disk.SetState(wrong)
	}
	if w.IntN(4) == 0 { // it must not put a wrong state into the log
		n.Command("a detach", detach)
	}
	if s.Kind == plan.DamagedState { // a scrub would quarantine the replica, which is the subject of the step corrupt
		n.reconfigure(func(c *server.Config) { c.CompareInterval = -1 })
	}
	start, started := n.runTampered(start, min(s.For, time.Second)+time.Second)
	n.reconfigure(nil)
	if n.isMarked() {
		n.MustRefuse("a recovery from another cluster's state", rescueWith(n.id))
	}
	disk.SetState(own)
	if w.IntN(2) == 0 && !started {
		n.refetch()
	}
	start()
	w.Await(fmt.Sprint("the return of ", n), func(ctx context.Context) error {
		// A refused start has changed nothing. A replica that has run may have moved beyond its own files.
		if n.refusal() != nil && started {
			n.refetch()
		}
		return n.isDurable(ctx)
	})
}

// runTampered lets the node start, watches it for a while, and stops it again. It reports whether any start has succeeded.
func (n *Node) runTampered(start func(), d time.Duration) (restart func(), started bool) {
	w := n.cluster.world
	var before, after int
	w.locked(func() { before = n.successes })
	start()
	for until := w.Now() + d; w.Now() < until && Sleep(w.Context(), RestartDelay/2); {
		ctx, cancel := context.WithTimeout(w.Context(), until-w.Now())
		_ = n.isDurable(ctx) // it need not become ready
		cancel()
		if errors.Is(n.refusal(), server.ErrDirectory) {
			break
		}
	}
	restart = n.Down(Kill)
	w.locked(func() { after = n.successes })
	return restart, after > before
}

// otherState returns files that an operator could mistake for those of n's state machine, and describes them.
func (c *Cluster) otherState(n *Node, s *Step) (hardware.Files, string) {
	w := c.world
	var other *Node
	switch {
	case s.Kind != plan.WrongState:
		return nil, ""
	case s.Is("lost"):
		return nil, "no state"
	case s.Is("earlier"):
		earlier := n.savedState()
		Sleep(w.Context(), time.Second)
		return earlier, "its state from an earlier time"
	case s.Is("peer"):
		other = c.others(n)[0]
		defer w.disturb(other.Slot)()
	case s.Is("parent") && c.Origin == Restored:
		other = c.Parent.Members()[0]
		return other.CurrentDisk().State(), fmt.Sprint("the state of ", other)
	default:
		if other = c.hostRival(n, s); other == nil {
			return nil, ""
		}
		defer other.retire(Kill)
	}
	return other.savedState(), fmt.Sprint("the state of ", other)
}

// hostRival starts the only replica of another cluster, or returns nil. One that is restored from c is far ahead of it.
// One that is founded gets about as many entries as n has, and may have c's name too.
func (c *Cluster) hostRival(n *Node, s *Step) *Node {
	w, id := c.world, c.id+2000
	if s.Is("namesake") && c.Origin == Founded {
		id = c.id
	}
	others := c.hostUnrelated(id, 1, s.Is("parent") || s.Is("restored"))
	if len(others) == 0 {
		return nil
	}
	other, margin := others[0], core.Index(w.IntN(60))
	other.Supervise()
	last := func(ctx context.Context, n *Node) core.Index {
		st, _ := n.status(ctx) // zero will do
		return st.Last.Index
	}
	const entriesMax = 400 // more would take too long
	w.Await(fmt.Sprint("requests at ", other), func(ctx context.Context) error {
		target := min(last(ctx, n), entriesMax) + margin
		err := w.probe(other)
		for i := 0; err == nil && i < entriesMax && last(w.Context(), other)+10 < target; i++ {
			err = w.probe(other)
		}
		return err
	})
	return other
}

// savedState has the node save its state, and copies the files while it is down.
func (n *Node) savedState() hardware.Files {
	w := n.cluster.world
	n.attempt((*Replica).TakeSnapshot)
	defer w.Await(fmt.Sprint("the return of ", n), n.isDurable)
	defer n.Down(Kill)()
	return n.CurrentDisk().State()
}
