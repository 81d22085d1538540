package serversim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/internal/verify/engine"
	"github.com/seaworthy-raft/seaworthy/internal/verify/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/server"
)

func (s *step) restart() {
	defer s.world.disturb(s.node.slot)()
	if r := s.replica(); r != nil && s.is("resign-first") {
		r.resign(s.For / 4)
	}
	defer s.node.down(shutDown)()
	Sleep(s.world.Context(), s.For/4)
}

func (s *step) snapshot() {
	s.replica().attempt((*Replica).takeSnapshot)
	if s.is("then-repair") { // a repair of a healthy replica must do no harm
		s.set.replicaAt(anyOf(s.world, s.set.members())).attempt((*Replica).repair)
	}
}

func (s *step) reload() {
	s.replica().attempt(func(r *Replica, ctx context.Context) error {
		return r.configure(ctx, func(settings *core.Settings) {
			settings.Limits = limits(s.is("tight"))
			settings.HeartbeatTicks = 3 + uint32(s.world.IntN(4))
		})
	})
	if r := s.replica(); r != nil && s.is("snapshots-too") {
		r.tuneSnapshots()
	}
}

func (s *step) join() {
	s.cluster.join(byForm(s, map[string]int{"one": 1, "two": 2}), s.is("started-first"))
}

func (s *step) remove() { s.cluster.remove(s.node, s.is("stopped")) }

// anyAdmin returns the service's administrative API, or sometimes the server's own.
func (w *World) anyAdmin() Administrator {
	if w.IntN(4) == 0 {
		return direct{}
	}
	return w.admin
}

// attempt is like Replica.attempt, for the process of a node.
func (w *World) attempt(n *node, request func(context.Context, *Process) error) {
	n.cluster.replicaAt(n).attempt(func(r *Replica, ctx context.Context) error { return request(ctx, r.process) })
}

// transfer asks a member to transfer leadership. In a cluster that nothing else disturbs, that must succeed eventually.
func (s *step) transfer() {
	if s.is("to-anyone") {
		s.replica().attempt((*Replica).transferToAnyone)
		return
	}

	w := s.world
	to := anyOf(w, s.set.members())
	id := to.id
	if r := s.set.replicaAt(to); r != nil {
		id = r.config.ID
	}
	s.replica().attempt(func(r *Replica, ctx context.Context) error { return r.transferTo(ctx, id) })
	if w.fleet != nil || w.IntN(2) == 0 { // a host may move the leader back at once
		return
	}

	w.await(fmt.Sprint("a transfer to ", to), func(ctx context.Context) error {
		if r := s.replica(); r != nil && w.target(s.set, plan.Leader) != to {
			return cmp.Or(r.transferTo(ctx, id), errors.New("another member leads"))
		}
		return nil
	})
}

// transferTo requests a transfer through any API that the replica has.
func (r *Replica) transferTo(ctx context.Context, id core.ReplicaID) error {
	if !r.hosted() {
		return r.world.anyAdmin().Transfer(ctx, r.process, id)
	}
	return r.submitTransfer(ctx, id)
}

// atAnyMember retries a request at random members until it succeeds.
func (c *Cluster) atAnyMember(what string, request func(context.Context, *Process) error) bool {
	return c.world.await(what, func(ctx context.Context) error {
		all := c.Processes()
		if len(all) == 0 {
			return errors.New("all members are down")
		}
		p := all[c.world.IntN(len(all))]
		if err := request(ctx, p); err != nil {
			return fmt.Errorf("at %v: %w", p, err)
		}
		return nil
	})
}

// reflects reports whether a configuration contains an operation's effect.
func reflects(c *core.Configuration, op core.Operation) bool {
	switch op.Kind {
	case confchange.Remove:
		return c.Retired(op.ID)
	case confchange.Promote, confchange.Demote:
		return c.Has(op.ID) && (c.Votes(op.ID) || c.Promotes(op.ID)) == (op.Kind == confchange.Promote)
	}
	return c.Has(op.ID) && c.Member(op.ID).Address == op.Address
}

func (c *Cluster) change(kind confchange.OperationKind, m core.Member) bool {
	op := core.Operation{Kind: kind, ID: m.ID, Address: m.Address}
	what := fmt.Sprintf("the change %v %d", kind, m.ID)
	possible := c.world.IntN(4) == 0 && c.interruptChange(op) // some attempt may have taken effect
	ok := c.atAnyMember(what, func(ctx context.Context, p *Process) error {
		err := c.world.anyAdmin().Change(ctx, p, op)
		if possible = possible || err == nil || errors.Is(err, server.ErrUnknown); !possible {
			c.checkNoEffect(op, fmt.Sprintf("%v has refused %s (%v)", p, what, err))
		}
		return err
	})
	c.world.Logf("operator: %s is acknowledged", what)
	return ok
}

// interruptChange closes the leader while it makes a change, and reports whether that may have taken effect.
func (c *Cluster) interruptChange(op core.Operation) (possible bool) {
	w, p := c.world, c.target(plan.Leader).serving()
	if p == nil {
		return false
	}
	if st, err := p.peek(); err != nil || reflects(&st.Configuration, op) {
		return false
	}
	defer w.impair(p.Slot)()
	all := w.newCalls()
	all.start(func() {
		Sleep(w.Context(), time.Duration(w.IntN(int(2*w.Plan.Latency+w.Plan.SyncTime)+1)))
		p.interrupt()
	})
	p.Bounded("a change", attemptTimeout, func(ctx context.Context) {
		err := p.Server.Change(ctx, core.Change{Operations: []core.Operation{op}})
		if possible = err == nil || errors.Is(err, server.ErrUnknown); !possible && Sleep(w.Context(), 2*w.Plan.Latency) {
			c.checkNoEffect(op, fmt.Sprintf("%v has refused a change while it closed (%v)", p, err))
		}
	})
	all.running.Wait()
	return possible
}

// checkNoEffect reports a violation if a member's log has a change that was refused.
func (c *Cluster) checkNoEffect(op core.Operation, refusal string) {
	for _, p := range c.Processes() {
		if st, err := p.Server.Status(c.world.Context()); err == nil && reflects(&st.Configuration, op) {
			c.world.Fail(plan.TruthfulAnswers, fmt.Sprintf("%s, but the change is in the log of %v", refusal, p))
		}
	}
}

// join adds up to count voters, in descending order of ID. They start before or after they are added.
func (c *Cluster) join(count int, startFirst bool) {
	w := c.world
	defer w.disturb(allSlots...)()
	var joining []*node
	for _, slot := range c.freeSlots() {
		if len(joining) < count {
			joining = append(joining, c.newNode(slot))
		}
	}
	for _, n := range slices.Backward(joining) {
		if startFirst {
			n.supervise()
		}
		if !c.change(confchange.AddVoter, n.member()) {
			return
		}
		if !startFirst {
			n.supervise()
		}
		w.locked(func() { c.nodes = append(c.nodes, n) })
	}
	w.await("the promotion of new members", c.converged)
}

// remove removes a member, which is stopped before or some time after.
func (c *Cluster) remove(n *node, stopFirst bool) {
	w := c.world
	if len(c.members()) < 3 {
		return
	}
	defer w.disturb(allSlots...)()
	if stopFirst {
		n.retire(shutDown)
	}
	c.expel(n)
}

func (c *Cluster) expel(n *node) {
	w := c.world
	w.locked(func() { n.doomed = true })
	if !c.change(confchange.Remove, core.Member{ID: n.id}) {
		return
	}
	w.locked(func() { c.nodes = slices.DeleteFunc(c.nodes, func(m *node) bool { return m == n }) })
	w.await("the removal", c.converged)
	if w.IntN(2) == 0 { // it restarts, and dials members that know it as removed
		n.down(kill)()
		Sleep(w.Context(), 300*time.Millisecond)
	}
	n.retire(kill)
}

// idleLearner adds a voter that never starts. It must stay a learner, and block no other change.
func (s *step) idleLearner() {
	c := s.cluster
	w := c.world
	n := c.newNode(0)
	if c.change(confchange.AddVoter, core.Member{ID: n.id, Address: n.peerAddress + " " + w.newPeerAddress()}) {
		w.locked(func() { c.idle = append(c.idle, n.id) })
	}
	if s.is("then-join") {
		c.join(1, true)
	}
}

// catchUp keeps a machine away until the others have compacted their logs, and injects a fault as it returns.
func (s *step) catchUp() {
	w, n := s.world, s.node
	defer w.disturb(n.slot)()
	var back func()
	if s.is("down") {
		back = n.down(kill)
	} else { // its clients stay
		back = w.isolate(n)
		w.Network.BlackHole(s.site())
	}

	Sleep(w.Context(), 1500*time.Millisecond)
	for _, r := range w.replicas() {
		if r.process.node != n {
			r.attempt((*Replica).takeSnapshot)
		}
	}

	back()
	if s.is("down") {
		Sleep(w.Context(), restartDelay+6*w.Plan.SyncTime) // it opens its log
	}
	s.then(w.Plan.DrawSudden(w.NewRandom()).Kind, n, min(s.For, 2*time.Second)+time.Second)
}

func takeSnapshot(ctx context.Context, p *Process) error { return p.takeSnapshot(ctx) }

// membershipIsDurable returns nil if the node will know its peers' addresses after a crash.
func (n *node) membershipIsDurable(ctx context.Context) error {
	p := n.serving()
	if p == nil {
		return fmt.Errorf("%v is down", n)
	}
	st, err := p.Server.Status(ctx)
	if err == nil && st.Persisted < st.Configuration.Index {
		err = fmt.Errorf("%v has synced %d entries, and its membership is entry %d", n, st.Persisted, st.Configuration.Index)
	}
	return err
}

// move restarts one member, or all at once, at new peer addresses.
func (s *step) move() {
	c, n := s.cluster, s.node
	w := c.world
	defer w.disturb(allSlots...)()
	if !w.await("convergence before a move", c.converged) {
		return
	}
	moving := []*node{n}
	all, locate := !s.is("one"), s.is("all-located")
	if all {
		moving = c.members()
	}
	for _, n := range moving {
		if (!all || locate) && !w.await("a durable membership", n.membershipIsDurable) {
			return
		}
	}
	var start engine.Undo
	var flags []core.Member
	for _, n := range moving {
		start.Add(n.down(s.ending()))
		w.Network.Abandon(n.peerAddress)
		address := w.newPeerAddress()
		w.locked(func() { n.peerAddress = address })
		flags = append(flags, n.member())
	}
	for _, n := range moving {
		w.locked(func() {
			if n.founding = nil; all && !locate { // otherwise its peers are where they were, or the operator names them
				n.founding = flags
			}
		})
	}
	Sleep(w.Context(), min(s.For/4, time.Second))
	start.Run()
	w.await("the move", func(ctx context.Context) error {
		for _, p := range c.Processes() {
			for i := 0; locate && i < len(flags); i++ {
				p.Server.Locate(flags[i].ID, flags[i].Address)
			}
		}
		return c.converged(ctx)
	})
}
