package serversim

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/damage"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/hardware"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/server"
)

// Corrupter is implemented by a Workload that can make one replica's state wrong, in a place that its clients do not
// read. Its state machines call [Process.NoteState]. With other workloads, the steps that need it are skipped.
type Corrupter interface {
	// Diverge commits a command that only p applies wrongly, so that its digest differs from all others.
	Diverge(ctx context.Context, p *Process) error
	// Mislead makes p apply the command of any Diverge or Overwrite wrongly, in a way of its own, until stop is called.
	Mislead(p *Process) (stop func())
	// Damage changes p's state behind its digest. It is called only if the state has its own disk, and
	// records damage.StateDamaged.
	Damage(ctx context.Context, p *Process) error
	// Overwrite commits a command that undoes every Diverge.
	Overwrite(ctx context.Context, p *Process) error
	// DamageFiles returns a state machine's files with a defect that is harmless, or that Launch or a checksum finds.
	DamageFiles(files hardware.Files, r *rand.Rand) (damaged hardware.Files, what string)
	// Serves returns a description of a request that p's own listeners have answered from its state, or "".
	Serves(ctx context.Context, p *Process) string
}

// forever is the wrongUntil of a replica that has not been repaired yet.
const forever = core.Index(math.MaxUint64)

// incident is the corruption of one member, until its repair. The world's lock guards it.
type incident struct {
	victim *Node
	// spread is set if other members may be wrong too. Until the victim is quarantined, its snapshots can cause that.
	spread bool
	// sealed is set once no such snapshot can be on its way.
	sealed bool
}

// NoteState records whether the state, which has applied index, is wrong. A Corrupter calls it whenever that may change.
func (p *Process) NoteState(wrong bool, index uint64) {
	p.Wrong.Store(wrong)
	if !wrong || !p.Alive() {
		return
	}
	p.Damage.Note(damage.WrongState)
	w, c := p.world, p.Cluster
	var excused bool
	w.locked(func() {
		if i := c.incident; i != nil && !i.sealed && p.Node != i.victim {
			c.suspectAll()
		}
		// The operator may have planted a wrong state, which the replica can refuse only once it has opened it.
		excused = core.Index(index) <= p.Node.wrongUntil || (p.isSuspect() && !p.started.Load())
	})
	if !excused {
		w.Fail(plan.Agreement, fmt.Sprintf("at index %d, %v has a state that is known to be wrong: it comes from a "+
			"replica that had been quarantined or repaired", index, p))
	}
}

// suspectAll gives up telling which members are wrong. The caller holds the world's lock.
func (c *Cluster) suspectAll() {
	c.incident.spread = true
	for _, n := range c.nodes {
		n.wrongUntil = forever
	}
}

func (*Cluster) ExpectsAlarm(r *Replica, e *server.Event) (expected bool) {
	p := r.Process
	p.world.locked(func() {
		wrong := func(n *Node) bool { return n.wrongUntil > 0 && e.Index <= n.wrongUntil }
		named := func(n *Node) bool { return n.id == e.Replica && wrong(n) }
		expected = named(p.Node) || slices.ContainsFunc(p.Cluster.nodes, named) ||
			(p.Cluster.incident != nil && named(p.Cluster.incident.victim)) || (e.Kind == server.EventDisputed && wrong(p.Node))
	})
	return expected
}

// Quarantined reports whether the process has been corrupted on purpose, and has stopped serving for that reason.
func (p *Process) Quarantined() (suspect bool) {
	p.world.locked(func() { suspect = p.Node.wrongUntil == forever })
	return suspect && p.Server.Divergence().Stopped
}

// markName is the file that keeps a diverged replica stopped across restarts.
const markName = "/diverged"

func (n *Node) isMarked() bool { return n.CurrentDisk().Files()[markName] != nil }

// corrupt makes a member's state wrong. That member must be quarantined, meets other procedures, and is then repaired.
func (s *Step) corrupt() {
	c, n := s.cluster, s.Node
	w := c.world
	corrupter, ok := w.workload.(Corrupter)
	if !ok {
		return
	}
	c.growToThree() // two voters have no majority against one of them
	if !w.Await("convergence before a corruption", c.Converged) || !c.comparesStates() {
		return
	}
	defer w.disturb(n.Slot)()
	i, behindDigest := &incident{victim: n}, w.Plan.Durable && s.Is("damaged")
	w.locked(func() { c.incident, n.wrongUntil = i, forever })
	spoil := corrupter.Diverge
	if behindDigest {
		spoil = corrupter.Damage
	}
	defer c.keepInFlight(n)()
	if !c.spoil(n, spoil) {
		return
	}
	if s.Is("disputed") {
		c.dispute(n, corrupter)
	} else if c.awaitQuarantine(i) {
		n.checkQuarantine(w.Context(), corrupter)
		watching, stop := context.WithCancel(w.Context())
		defer stop()
		w.Go(func() { n.monitorQuarantine(watching, corrupter) })
		c.duringQuarantine(n, s, behindDigest)
		if c.Ended() {
			return
		}
	}
	c.heal(i, corrupter)
}

// comparesStates reports whether all members have builds that compare their states with each other.
func (c *Cluster) comparesStates() bool {
	all := c.Processes()
	return !slices.ContainsFunc(all, func(p *Process) bool {
		return p.Server.Version().Supported != all[0].Server.Version().Supported
	})
}

func (c *Cluster) spoil(n *Node, how func(context.Context, *Process) error) bool {
	ok := c.world.Await(fmt.Sprint("the corruption of ", n), n.whileServing(how))
	c.world.Logf("the state of %v is corrupted", n)
	return ok
}

// whileServing returns a request to the node's current process, which fails while there is none.
func (n *Node) whileServing(request func(context.Context, *Process) error) func(context.Context) error {
	return func(ctx context.Context) error {
		if p := n.serving(); p != nil {
			return request(ctx, p)
		}
		return fmt.Errorf("%v is down", n)
	}
}

// awaitQuarantine waits until the victim has stopped, durably, and all members name it. It returns false if the error
// has vanished with a restart or a snapshot, if it has spread, if the victim refuses to start, or if only an operator
// can end a dispute.
func (c *Cluster) awaitQuarantine(i *incident) (sealed bool) {
	w, n := c.world, i.victim
	w.Await(fmt.Sprint("the quarantine of ", n), func(ctx context.Context) error {
		var spread bool
		w.locked(func() { spread = i.spread })
		if spread || n.refusal() != nil {
			return nil
		}
		p := n.serving()
		switch {
		case p == nil:
			return fmt.Errorf("%v is down", n)
		case !p.Wrong.Load():
			if err := p.Server.Barrier(ctx); err != nil || !p.Wrong.Load() { // it may not have restored its snapshot yet
				return err
			}
			return errors.New("it has just restored its snapshot")
		case p.Server.Divergence().InDoubt && len(c.votersAwaitingRepair(ctx)) > 0:
			w.Logf("operator: a voter waits for a snapshot that is in doubt")
			w.locked(c.suspectAll)
			return nil
		case !p.IsOutvoted():
			return fmt.Errorf("it still serves, and reports %+v", p.Server.Divergence())
		case !n.isMarked():
			return fmt.Errorf("it has no file %s, and would serve after a restart", markName[1:])
		}
		// A member that is up to date now will not install a snapshot that the victim has sent earlier.
		for _, other := range c.others(n) {
			if err := other.whileServing(func(ctx context.Context, p *Process) error {
				if d := p.Server.Divergence(); !d.Alarm || !slices.Contains(d.Diverged, n.id) {
					return fmt.Errorf("%v does not name it, and reports %+v", p, d)
				}
				return p.Server.Barrier(ctx)
			})(ctx); err != nil {
				return err
			}
		}
		w.locked(func() { i.sealed = !i.spread; sealed = i.sealed })
		return nil
	})
	return sealed
}

// votersAwaitingRepair returns the voters that need a snapshot, while a leader in doubt has only an unverified one. They would count
// for the leader's state, so they must wait for a repair, and cannot decide the dispute.
func (c *Cluster) votersAwaitingRepair(ctx context.Context) (voters []core.ReplicaID) {
	for _, p := range c.Processes() {
		st, err := p.Server.Status(ctx)
		if err != nil || !st.Divergence.InDoubt || st.Snapshot.Index <= st.Divergence.Verified {
			continue
		}
		for _, f := range st.Followers {
			if f.State == "snapshot" && st.Configuration.Votes(f.Replica) {
				voters = append(voters, f.Replica)
			}
		}
	}
	return voters
}

func (c *Cluster) others(n *Node) []*Node {
	return Without(c.Members(), n)
}

// dispute corrupts a second member in another way. Among three, no digest then has a majority.
func (c *Cluster) dispute(first *Node, corrupter Corrupter) {
	w, second := c.world, c.others(first)[0]
	defer w.DisturbAll()()
	w.locked(c.suspectAll)
	diverge := func(ctx context.Context, p *Process) error {
		if other := first.serving(); other != nil { // the second command would correct it
			stop := corrupter.Mislead(other)
			defer stop()
			defer Sleep(ctx, compareInterval) // so that it has applied the command
		}
		return corrupter.Diverge(ctx, p)
	}
	defer c.keepInFlight(second)()
	if !c.spoil(second, diverge) {
		return
	}
	w.Await("an alarm", func(context.Context) error {
		all := c.Processes()
		if len(all) == len(c.Members()) && (slices.ContainsFunc(all, func(p *Process) bool { return p.Server.Divergence().Alarm }) ||
			!slices.ContainsFunc(all, func(p *Process) bool { return p.Wrong.Load() != all[0].Wrong.Load() })) {
			return nil
		}
		return errors.New("states differ, and no member reports it")
	})
	Sleep(w.Context(), 3*compareInterval)
	for _, p := range c.Processes() {
		p.checkDoubt()
	}
	for _, n := range c.Members() { // any result is right, because the leader may be wrong too
		n.attempt((*Replica).Repair)
	}
}

// heal repairs the cluster as the manual says, and waits until no member reports anything.
func (c *Cluster) heal(i *incident, corrupter Corrupter) {
	w, n := c.world, i.victim
	var spread, sealed bool
	w.locked(func() { spread, sealed = i.spread, i.sealed })
	if spread {
		defer w.DisturbAll()()
	}
	if !sealed {
		c.overwrite(corrupter)
	}
	healthy := func(ctx context.Context) error { return c.agrees(ctx, n, sealed) }
	if !w.Await(fmt.Sprint("the repair of ", n), healthy) {
		return
	}
	if n.reconfigure(nil) { // only a restart turns the comparison on again
		n.Down(ShutDown)()
		w.Await(fmt.Sprint("the return of ", n), healthy)
	}
	if !sealed { // nothing has had a reason to replace a snapshot with the error
		for _, m := range c.Members() {
			w.Await(fmt.Sprint("a snapshot at ", m), m.whileServing(func(ctx context.Context, p *Process) error {
				return errors.Join(w.workload.Probe(ctx, p), p.TakeSnapshot(ctx))
			}))
		}
	}
	until := c.commitIndex()
	w.locked(func() {
		for _, m := range c.nodes {
			m.wrongUntil = min(m.wrongUntil, until)
		}
		i.sealed = true
	})
	w.Logf("operator: the cluster is repaired")
}

// overwrite undoes every divergence with a command. If a dispute prevents that, it first gives a majority the leader's state.
func (c *Cluster) overwrite(corrupter Corrupter) {
	c.atAnyMember("overwriting the error", func(ctx context.Context, p *Process) error {
		err := corrupter.Overwrite(ctx, p)
		if err != nil && (p.Server.Divergence().InDoubt || slices.Contains(c.votersAwaitingRepair(ctx), p.Node.id)) {
			c.world.Logf("operator: the repair of %v, to end a dispute: %v", p, p.Repair(ctx))
		}
		return err
	})
}

// agrees takes the next step in the repair of n, and returns nil once no member is wrong or raises the alarm.
func (c *Cluster) agrees(ctx context.Context, n *Node, sealed bool) error {
	if n.refusal() != nil {
		n.refetch()
	}
	if p := n.serving(); p != nil && (p.Wrong.Load() || (p.Config.CompareInterval < 0 && p.Server.Divergence().Stopped)) {
		err := p.Server.Repair(ctx)
		c.world.Logf("operator: the repair of %v: %v", p, err)
		if err != nil {
			return err
		}
		if sealed && p.Wrong.Load() && p.Alive() {
			c.world.Fail(plan.TruthfulAnswers, fmt.Sprintf("%v reports that it is repaired, but is still wrong", p))
		}
	}
	if err := c.Converged(ctx); err != nil {
		return err
	}
	for _, m := range c.Members() {
		if err := m.whileServing(func(ctx context.Context, p *Process) error {
			if d := p.Server.Divergence(); (d.Alarm && n.comparing()) || d.Stopped || p.Wrong.Load() || m.isMarked() {
				return fmt.Errorf("%v reports %+v; wrong: %t; marked: %t", p, d, p.Wrong.Load(), m.isMarked())
			}
			return m.isDurable(ctx)
		})(ctx); err != nil {
			return err
		}
	}
	return nil
}
