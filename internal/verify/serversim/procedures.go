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
	"github.com/seaworthy-raft/seaworthy/internal/verify/streams"
	"github.com/seaworthy-raft/seaworthy/server"
)

// perform carries out a procedure, retrying as an operator would. serving ends the clients of any new cluster.
func (w *World) perform(serving context.Context, s plan.Step) {
	c := w.current()
	n := c.target(s.Target)
	w.Logf("operator: %s (variant %d) at %v", s.Kind, s.Variant, n)
	switch s.Kind {
	case plan.Restart:
		defer w.disturb(n.slot)()
		if s.Variant%4 == 3 {
			c.resign(n, s)
		}
		defer n.down(shutDown)()
		Sleep(w.Context(), s.For/4)
	case plan.Transfer:
		if s.Variant%4 == 3 {
			c.transferToAnyone(n)
		} else {
			c.transfer(n, c.target(s.Variant))
		}
	case plan.Overload:
		c.overload(s)
	case plan.Demote:
		c.demote(n, s)
	case plan.InvalidRequests:
		c.sendInvalid(n)
	case plan.FillQuota:
		c.fillQuota(s)
	case plan.Upgrade:
		c.upgrade(s)
	case plan.Snapshot:
		if w.attempt(n, takeSnapshot); s.Variant%2 == 1 { // a repair of a healthy replica must do no harm
			w.attempt(c.target(s.Variant/2), func(ctx context.Context, p *Process) error { return p.Server.Repair(ctx) })
		}
	case plan.Backups:
		c.backUp(n, s)
	case plan.SlowSnapshot:
		n.delaySnapshot(s)
	case plan.Reload:
		w.attempt(n, func(ctx context.Context, p *Process) error {
			return p.configure(ctx, func(settings *core.Settings) {
				settings.Limits, settings.HeartbeatTicks = limits(s.Variant%2 == 0), 3+uint32(s.Variant%4)
			})
		})
		if s.Variant%3 != 0 {
			n.tuneSnapshots()
		}
	case plan.Join:
		c.join(1+s.Variant%2, s.Variant%4 < 2)
	case plan.Remove:
		c.remove(n, s.Variant%2 == 0)
	case plan.IdleLearner:
		if c.addIdleLearner(); s.Variant%2 == 0 {
			c.join(1, true)
		}
	case plan.CatchUp:
		c.catchUp(n, s)
	case plan.AbandonedRemoval:
		c.abandonRemoval(s)
	case plan.Move:
		c.move(n, s)
	case plan.Wipe:
		c.wipe(n, s)
	case plan.WrongFlags:
		c.startWithWrongFlags(n, s)
	case plan.SecondCluster:
		c.hostSecondCluster(n, s)
	case plan.Rotate:
		c.rotate(s)
	case plan.BadCredentials:
		c.useBadCredentials(n, s)
	case plan.Restore:
		c.restore(serving, n, s)
	case plan.Recover:
		c.recover(serving, n, s)
	default:
		c.performOnState(serving, n, s)
	}
}

// anyAdmin returns the service's administrative API, or sometimes the server's own.
func (w *World) anyAdmin() Administrator {
	if w.IntN(4) == 0 {
		return direct{}
	}
	return w.admin
}

// attempt tries a request once, and records its outcome.
func (w *World) attempt(n *node, request func(context.Context, *Process) error) {
	if p := n.serving(); p != nil {
		p.Bounded("an operator's request", attemptTimeout, func(ctx context.Context) { w.Logf("operator: result %v", request(ctx, p)) })
	}
}

// transfer asks a member to transfer leadership. In a cluster that nothing else disturbs, that must succeed eventually.
func (c *Cluster) transfer(at, to *node) {
	w := c.world
	request := func(ctx context.Context, p *Process) error { return w.anyAdmin().Transfer(ctx, p, to.id) }
	if w.attempt(at, request); w.IntN(2) == 0 {
		return
	}
	w.await(fmt.Sprint("a transfer to ", to), func(ctx context.Context) error {
		if p := at.serving(); p != nil && c.target(plan.Leader) != to {
			return cmp.Or(request(ctx, p), errors.New("another member leads"))
		}
		return nil
	})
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

// addIdleLearner adds a voter that never starts. It must stay a learner, and block no other change.
func (c *Cluster) addIdleLearner() {
	w := c.world
	n := c.newNode(0)
	if c.change(confchange.AddVoter, core.Member{ID: n.id, Address: n.peerAddress + " " + w.newPeerAddress()}) {
		w.locked(func() { c.idle = append(c.idle, n.id) })
	}
}

// catchUp keeps a member away until the others have compacted their logs, and injects a fault as it returns.
func (c *Cluster) catchUp(n *node, s plan.Step) {
	w := c.world
	defer w.disturb(n.slot)()
	var back engine.Undo
	if s.Variant%2 == 0 {
		back.Add(n.down(kill))
	} else { // its clients stay
		back.Add(w.isolate(n))
		w.Network.BlackHole(streams.Site(n.slot))
	}
	Sleep(w.Context(), 1500*time.Millisecond)
	for _, other := range c.members() {
		if other != n {
			w.attempt(other, takeSnapshot)
		}
	}
	if back.Run(); s.Variant%2 == 0 {
		Sleep(w.Context(), restartDelay+6*w.Plan.SyncTime) // it opens its log
	}
	kinds := [...]plan.Kind{plan.DiskFull, plan.SlowApply, plan.PowerLoss, plan.Throttle, plan.DiskFull, plan.Reset, plan.Descriptors}
	w.inject(plan.Step{Kind: kinds[w.IntN(len(kinds))], For: min(s.For, 2*time.Second) + time.Second, Variant: w.IntN(12)}, n)
}

func takeSnapshot(ctx context.Context, p *Process) error {
	_, err := p.Server.Snapshot(ctx)
	return err
}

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
func (c *Cluster) move(n *node, s plan.Step) {
	w := c.world
	defer w.disturb(allSlots...)()
	if !w.await("convergence before a move", c.converged) {
		return
	}
	moving, all, locate := []*node{n}, s.Variant%2 == 0, s.Variant%4 == 2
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
		start.Add(n.down(ending(s.Variant % 3)))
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
