package groups

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/serversim"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/hardware"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
)

// This file has the procedures that consist of administrative calls.

// createGroup creates a group. One founder's replica may fail to start, and is then stopped before it ever has.
func (s *step) createGroup() {
	name := s.fleet.newName()
	o := s.begin(name)
	defer o.end()
	if !s.Is("failing-founder") || o.Plan.Replicas < 3 {
		o.found(name)
		return
	}

	failing := o.pick(name.founders)
	o.locked(func() { name.unstartable = failing })
	o.found(name)
	o.pause(name, failing, func() {
		o.locked(func() { name.unstartable = nil })
		failing.Down(serversim.Ending(o.IntN(3)))()
	})
}

// found creates the first incarnation of a name.
func (o *operation) found(name *groupName) {
	g := o.holder(name)
	ok := o.insist(fmt.Sprintf("Create(%v, %v)", name, name.founders), o.nodes, func(ctx context.Context, h *host) error {
		return o.acceptedReplica(h, o.create(ctx, h, name))
	})
	if !ok {
		return
	}

	replicas := o.read(g).replicas
	missing := slices.DeleteFunc(slices.Clone(name.founders), func(n *node) bool { return replicas[n.Slot].opened != 0 })
	if 2*len(missing) >= len(name.founders) && o.alone() {
		o.Fail(plan.TruthfulAnswers, fmt.Sprintf("%v is created, and its founders %v have no replicas", name, missing))
	}
	o.locked(func() {
		g.confirmed = len(name.incarnations) == 1
		name.vacant = name.holder.removing
	})
}

func (s *step) removeGroup() {
	name := s.selectedName()
	if !s.Is("for-good") {
		s.restoreGroup(name)
		return
	}

	o := s.begin(name)
	defer o.end()
	o.removeForGood(name)
}

// mayRemove keeps the first name, so that a run always has a group.
func (f *fleet) mayRemove(name *groupName) bool { return name != f.allNames()[0] }

func (o *operation) removeForGood(name *groupName) bool {
	return o.mayRemove(name) && o.insist(fmt.Sprintf("Remove(%v)", name), o.nodes, func(ctx context.Context, h *host) error {
		return o.remove(ctx, h, name)
	})
}

func (s *step) moveGroup() {
	name := s.selectedName()
	plain := s.Is("from-live") || s.fleet.Plan.Replicas < 3
	scope := name
	if !plain { // all groups lose a host
		scope = nil
	}
	o := s.begin(scope)
	defer o.end()

	g := o.holder(name)
	o.membership(g)
	hosts := o.read(g).hosts
	if len(hosts) == len(o.nodes) {
		return
	}
	from, to := o.pick(hosts), o.pick(without(o.nodes, hosts...))
	want := without(o.nodes, append(without(without(o.nodes, hosts...), to), from)...)
	at := o.nodes
	call := func(ctx context.Context, h *host) error {
		known := o.read(g).replicas[h.p.Slot].ran != 0 && slices.Contains(hosts, h.p.Node) // another host may not find the group
		err := o.move(ctx, h, name, from.Address(), to.Address())
		if known {
			return o.acceptedReplica(h, err)
		}
		return err
	}

	switch {
	case plain:
	case s.Is("from-dead"):
		if len(hosts) > 1 {
			at = without(hosts, from) // an empty host cannot find the group through a dead one
		}
		o.Logf("%v loses power", from)
		defer from.Down(serversim.PowerOff)()
	case s.Is("canceled"): // the target dies, and the move is canceled
		if o.FaultsRemain() { // they may delay the first request until after the second
			o.locked(o.overlap)
		}
		want = hosts
		at = without(at, to)
		_ = o.callAt(o.pick(at), fmt.Sprintf("Move(%v, %v, %v)", name, from, to), o.moment(30), call) // it is given up
		time.AfterFunc(s.For, to.Down(serversim.Kill))
		sleep(o.Context(), 100*time.Millisecond)
		from, to = to, from
	}

	moved := o.insist(fmt.Sprintf("Move(%v, %v, %v)", name, from, to), at, call)
	o.membership(g)
	if got := o.read(g).hosts; moved && o.alone() && !slices.Equal(got, want) {
		o.Fail(plan.TruthfulAnswers, fmt.Sprintf("%v has moved from %v to %v, and is on %v instead of %v", g, from, to, got, want))
	}
}

func (s *step) drain() {
	o := s.begin(nil)
	defer o.end()
	before := map[*group][]*node{}
	for _, g := range o.live() {
		before[g] = o.read(g).hosts
	}

	drained, at := []*node{s.Node}, o.nodes
	switch {
	case s.Is("dead") && o.Plan.Replicas >= 3:
		at = without(at, s.Node)
		o.Logf("%v loses power", s.Node)
		defer s.Node.Down(serversim.PowerOff)()
	case s.Is("dead"): // its groups have no quorum without it
		s.drainInVain(o, o.pick(without(at, s.Node)), s.Node.Down(serversim.PowerOff))
	case s.Is("full"):
		for _, g := range o.groupsAt(s.Node) { // a leader with a full disk cannot admit its successor
			r := groupSet{o.fleet, g}.ReplicaAt(s.Node)
			r.Attempt(func(r *serversim.Replica, ctx context.Context) error { return r.Server.Transfer(ctx, 0) })
		}
		s.drainInVain(o, s.Node, s.Node.CurrentDisk().Begin(hardware.FullCopyOnWrite))
	case s.Is("two-at-once") && len(o.nodes) >= o.Plan.Replicas+2:
		drained = append(drained, o.pick(without(o.nodes, s.Node)))
	}

	var calls sync.WaitGroup
	for _, from := range drained {
		at := at
		if slices.Contains(at, from) && o.IntN(2) == 0 { // as a program does that leaves the cluster before it exits
			at = []*node{from}
		}
		calls.Go(func() {
			o.insist(fmt.Sprintf("Drain(%v)", from), at, func(ctx context.Context, h *host) error {
				targets := addresses(without(o.nodes, drained...))
				if (s.Is("without-targets") || s.Is("two-at-once")) && o.IntN(2) == 0 {
					targets = nil
				}
				return o.drain(ctx, h, from.Address(), targets...)
			})
		})
	}
	calls.Wait()

	for _, g := range o.live() {
		o.membership(g)
		was, got := before[g], o.read(g).hosts
		exact := len(got) == len(was) && len(without(got, drained...)) == len(got) &&
			len(without(without(was, drained...), got...)) == 0
		if !exact && o.alone() && o.Context().Err() == nil {
			o.Fail(plan.TruthfulAnswers, fmt.Sprintf("%v was on %v, and is on %v after the drain of %v", g, was, got, drained))
		}
	}
}

// drainInVain calls Drain once while the step's host cannot give up its replicas, and then calls heal.
func (s *step) drainInVain(o *operation, at *node, heal func()) {
	defer o.Impair(s.Node.Slot)()
	defer heal()
	_ = o.callAt(at, fmt.Sprintf("Drain(%v)", s.Node), 8*time.Second, func(ctx context.Context, h *host) error {
		return o.drain(ctx, h, s.Node.Address(), addresses(without(o.nodes, s.Node))...)
	})
}

// stopGroup stops a replica for a while. In some forms its host restarts meanwhile, or is cut off and removes the group.
func (s *step) stopGroup() {
	name := s.selectedName()
	o := s.begin(name)
	defer o.end()

	n := o.pick(o.read(o.holder(name)).hosts)
	o.pause(name, n, func() {
		switch {
		case s.Is("across-restart"):
			n.Down(serversim.Ending(o.IntN(3)))()
		case s.Is("then-removed") && o.mayRemove(name):
			defer o.Impair(n.Slot)()
			heal := o.Isolate(n)
			_ = o.callAt(n, fmt.Sprintf("the isolated Remove(%v)", name), 4*time.Second, func(ctx context.Context, h *host) error {
				return o.remove(ctx, h, name)
			})
			sleep(o.Context(), time.Second)
			heal()
			o.removeForGood(name)
		}
		sleep(o.Context(), s.For)
	})
}

// pause stops a name's replica at a node, calls meanwhile, and resumes the replica.
func (o *operation) pause(name *groupName, n *node, meanwhile func()) {
	o.locked(func() { name.pauses[n.Slot]++ })
	o.insist(fmt.Sprintf("Stop(%v)", name), []*node{n}, func(ctx context.Context, h *host) error {
		return o.accepted(h, o.stop(ctx, h, name))
	})
	meanwhile()

	removed := o.readName(name).vacant
	if !removed {
		o.awaitReport(name.text, []*node{n}, "stopped", "failed")
	}
	o.locked(func() { name.pauses[n.Slot]-- })
	o.insist(fmt.Sprintf("Resume(%v)", name), []*node{n}, func(ctx context.Context, h *host) error {
		err := o.resume(ctx, h, name)
		if removed {
			return nil
		}
		return o.accepted(h, err)
	})
}

// delayBound is how long a group may take to serve while another one is stalled and no fault is in effect.
const delayBound = time.Second

// stallGroup floods a group whose state machines are stuck or fail. In calm, it times the others.
func (s *step) stallGroup() {
	name := s.selectedName()
	timed := s.Is("in-calm")
	scope := name
	if timed {
		scope = nil
	}
	o := s.begin(scope)
	defer o.end()
	if timed && o.awaitCalm() {
		o.awaitConvergence(nil)
	}

	reasons := &name.stalls
	if s.Is("failing") {
		reasons = &name.halts
	}
	o.Logf("%v stalls, or halts: %t", name, s.Is("failing"))
	o.locked(func() { *reasons++ })
	defer o.locked(func() { *reasons-- })

	g := o.holder(name)
	hosts := o.read(g).hosts
	for range 12 {
		if h := o.host(o.pick(hosts)); h != nil {
			o.Go(func() {
				_ = h.call("a flood", s.For, func(ctx context.Context) error { return o.submit(ctx, h, g, 32<<10) }) // it may time out
			})
		}
	}

	for end := o.Now() + s.For; o.Now() < end && sleep(o.Context(), 300*time.Millisecond); {
		for _, other := range o.live() {
			if timed && other != g {
				o.checkUndelayed(other, g)
			}
		}
	}
	if timed && s.Is("failing") {
		// A replica halts with its next entry. Without a leader it gets none, and may only know that it is unfit.
		o.awaitReport(name.text, hosts[:1], "failed", "stalled", "no_leader")
	}
}

func (o *operation) checkUndelayed(g, stalled *group) {
	ctx, cancel := context.WithTimeout(o.Context(), delayBound)
	defer cancel()
	for o.alone() {
		err := o.probe(ctx, g)
		if err == nil {
			return
		}
		if !sleep(ctx, 20*time.Millisecond) && o.alone() {
			o.Fail(plan.Availability, fmt.Sprintf("while only %v is stalled, %v has not served within %v: %v", stalled, g, delayBound, err))
			return
		}
	}
}

// overlapCalls is a careless operator, who makes any administrative calls at any hosts, and waits for none. Meanwhile any
// number of hosts may be wiped, rolled back, copied, moved or lost.
func (s *step) overlapCalls() {
	o := s.begin(nil)
	defer o.end()
	o.locked(o.overlap)

	mishaps := []plan.Kind{plan.LoseDisk, plan.DegradeHost, plan.CopyHost, plan.Move, plan.LoseHosts, plan.LoseJournal,
		plan.Reschedule}
	var calls sync.WaitGroup
	for range 3 + o.IntN(6) {
		n := o.pick(o.nodes)
		if s.Is("amid-mishaps") && o.IntN(3) == 0 {
			kind := serversim.AnyOf(o.World, mishaps)
			calls.Go(func() { s.Then(kind, n, s.For) })
		} else {
			what, call := o.drawCall(n)
			calls.Go(func() { _ = o.callAt(n, what, s.For+time.Second, call) }) // any may fail
		}
		sleep(o.Context(), serversim.AnyOf(o.World, []time.Duration{o.moment(10), o.moment(10), s.For / 4}))
	}
	calls.Wait()
}

// drawCall draws an administrative call for a node.
func (o *operation) drawCall(at *node) (what string, call func(context.Context, *host) error) {
	name := serversim.AnyOf(o.World, o.allNames())
	source, target := o.pick(o.read(o.holder(name)).hosts), o.pick(o.nodes)
	from, to := source.Address(), target.Address()

	calls := []struct {
		name   string
		weight int
		call   func(context.Context, *host) error
	}{
		{"Move", 5, func(ctx context.Context, h *host) error { return o.move(ctx, h, name, from, to) }},
		{"Drain", 2, func(ctx context.Context, h *host) error { return o.drain(ctx, h, from) }},
		{"Drain with a target", 2, func(ctx context.Context, h *host) error { return o.drain(ctx, h, from, to) }},
		{"Create", 1, func(ctx context.Context, h *host) error { return o.create(ctx, h, name) }},
		{"Create with other founders", 1, func(ctx context.Context, h *host) error { return o.createRival(ctx, h, name) }},
		{"Stop", 1, func(ctx context.Context, h *host) error { return o.stop(ctx, h, name) }},
		{"Resume", 1, func(ctx context.Context, h *host) error { return o.resume(ctx, h, name) }},
		{"Remove", 1, func(ctx context.Context, h *host) error {
			if !o.mayRemove(name) {
				return errors.New("the operator keeps this group")
			}
			return o.remove(ctx, h, name)
		}},
		{"Restore or Replace", 2, func(ctx context.Context, h *host) error {
			others := o.pickSome(without(o.nodes, at), o.Plan.Replicas-1)
			return o.restore(ctx, h, restoration{name, o.latestBackup(name), append(others, at), o.IntN(3) > 0})
		}},
	}

	var lots []int
	for i, c := range calls {
		lots = append(lots, slices.Repeat([]int{i}, c.weight)...)
	}
	chosen := calls[serversim.AnyOf(o.World, lots)]
	return fmt.Sprintf("%s(%v, %v, %v)", chosen.name, name, source, target), chosen.call
}
