package serversim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/verify/serversim/hardware"
	"github.com/seaworthy-raft/seaworthy/internal/verify/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/server/multiraft"
)

// group returns the group that the step selects.
func (s *step) group() *group {
	live := s.world.fleet.live()
	return live[max(s.Target, 0)%len(live)]
}

func (s *step) createGroup() {
	s.world.fleet.create(s.is("failing-founder") && s.world.Plan.Replicas >= 3)
}

func (s *step) removeGroup() {
	f, g := s.world.fleet, s.group()
	if s.is("then-restored") || s.is("replaced") {
		s.restoreGroup(g)
	} else {
		f.remove(g, nil)
	}
}

// claim waits until no other procedure has a group, or any group if g is nil.
func (f *fleet) claim(g *group) (release func()) {
	for !f.tryClaim(g) && Sleep(f.Context(), 50*time.Millisecond) {
	}
	return func() { f.release(g) }
}

func (f *fleet) tryClaim(g *group) (free bool) {
	conflicts := func(other *group) bool { return other.claimed && (g == nil || g == other) }
	f.locked(func() {
		free = !f.claimed && !slices.ContainsFunc(f.groups, conflicts)
		if free {
			*f.claimOf(g) = true
		}
	})
	return free
}

func (f *fleet) release(g *group) { f.locked(func() { *f.claimOf(g) = false }) }

func (f *fleet) claimOf(g *group) *bool {
	if g == nil {
		return &f.claimed
	}
	return &g.claimed
}

// insist repeats a call at the given hosts until it succeeds. Some calls are given up after moments, and some are made at
// two hosts at once.
func (f *fleet) insist(what string, at []*node, do func(context.Context, *host) error) {
	f.await(what, func(context.Context) error {
		errs := make([]error, 1+f.IntN(3)/2)
		var calls sync.WaitGroup
		for i := range errs {
			n, timeout := at[f.IntN(len(at))], 8*time.Second
			if f.IntN(3) == 0 {
				timeout = time.Duration(f.IntN(30)) * (f.Plan.Latency + f.Plan.SyncTime)
			}
			calls.Go(func() {
				if h := n.host(); h == nil {
					errs[i] = fmt.Errorf("%v is down", n)
				} else {
					errs[i] = h.call(what, timeout, func(ctx context.Context) error { return do(ctx, h) })
					f.Logf("%s at %v returns %q", what, n, fmt.Sprint(errs[i]))
				}
			})
		}
		if calls.Wait(); slices.Contains(errs, nil) {
			return nil
		}
		return errors.Join(errs...)
	})
}

// judge reports a violation if a valid call has failed permanently. It returns nil if the group's removal has ended the call.
func (f *fleet) judge(h *host, g *group, err error) error {
	if f.read(g).removing {
		return nil
	}
	if err != nil && strings.Contains(err.Error(), "is being drained") && (f.Plan.Has(plan.Drain) || f.Plan.Has(plan.OverlapCalls)) {
		return err // for a while after a fault has interrupted a drain
	}
	for _, permanent := range []error{multiraft.ErrExists, multiraft.ErrRemoved, multiraft.ErrFull, multiraft.ErrInvalid} {
		if errors.Is(err, permanent) && h.p.Alive() {
			f.Fail(plan.TruthfulAnswers, fmt.Sprintf("%v has refused a valid call for %v: %v", h.p, g, err))
		}
	}
	return err
}

func without(nodes []*node, some ...*node) []*node {
	return slices.DeleteFunc(slices.Clone(nodes), func(n *node) bool { return slices.Contains(some, n) })
}

func (f *fleet) pick(nodes []*node) *node { return nodes[f.IntN(len(nodes))] }

// create creates a group. If hold is set, one founder's replica fails to start, and is stopped before it ever has.
func (f *fleet) create(hold bool) {
	g := newGroup(f.nodes)
	g.digests = []uint64{0}
	for len(g.founders) > f.Plan.Replicas {
		g.founders = without(g.founders, f.pick(g.founders))
	}
	var held *node
	if hold {
		held = f.pick(g.founders)
	}
	for added := false; !added; added = added || !Sleep(f.Context(), 50*time.Millisecond) {
		f.locked(func() {
			if added = !f.claimed; added {
				g.name, g.hosts, g.claimed, g.unstartable = fmt.Sprint("g", len(f.groups)), g.founders, true, held
				f.groups = append(f.groups, g)
			}
		})
	}
	defer f.locked(func() { g.claimed = false })
	f.insist(fmt.Sprintf("Create(%v, %v)", g, g.founders), f.nodes, func(ctx context.Context, h *host) error {
		err := h.Create(ctx, g.name, addresses(g.founders)...)
		if errors.Is(err, context.DeadlineExceeded) { // a removal that has begun still needs the group
			return err
		}
		return f.judge(h, g, err)
	})
	if hold {
		f.pause(g, held, func() {
			f.locked(func() { g.unstartable = nil })
			held.down(ending(f.IntN(3)))()
		})
	}
}

// createAgain repeats the creation of every group, as a program may at each start. That must not revive any replica.
func (f *fleet) createAgain(h *host) {
	for _, g := range f.all() {
		f.Go(func() {
			_ = h.call("Create", 4*time.Second, func(ctx context.Context) error { // it may time out
				err := h.Create(ctx, g.name, addresses(g.founders)...)
				// Around a restore, this host may reach only those that remember the removal.
				if now := f.read(g); g.original != nil || now.pinned || now.forbidden {
					return err
				}
				return f.judge(h, g, err)
			})
		})
	}
}

// remove removes a group, whatever else happens to it, unless it is pinned, the last one or already being removed.
// first, if not nil, is asked first.
func (f *fleet) remove(g *group, first *node) (removed bool) {
	var before groupState
	var others bool
	f.locked(func() {
		others = !g.pinned && slices.ContainsFunc(f.groups, func(o *group) bool { return o != g && !o.removing })
		before, g.removing = g.groupState, g.removing || others
	})
	if !others || before.removing {
		return false
	}
	do := func(ctx context.Context, h *host) error {
		err := h.Remove(ctx, g.name)
		if err != nil || !h.p.Alive() {
			return err
		}
		f.locked(func() { g.removed = true })
		if _, err := h.Group(g.name); !errors.Is(err, multiraft.ErrRemoved) && g.original == nil {
			f.Fail(plan.Forks, fmt.Sprintf("%v has removed %v, and then answers %v", h.p, g, err))
		}
		return nil
	}
	if first != nil {
		heal := f.isolate(first)
		if h := first.host(); h != nil {
			f.Logf("Remove(%v) at the isolated %v: %v", g, first, h.call("Remove", 4*time.Second, func(ctx context.Context) error { return do(ctx, h) }))
			Sleep(f.Context(), time.Second)
		}
		heal()
	}
	f.insist(fmt.Sprintf("Remove(%v)", g), f.nodes, do)
	return true
}

// place waits until a group's members can be read, and returns them. It returns nil if the group is being removed.
func (f *fleet) place(g *group) (hosts []*node) {
	f.await(fmt.Sprint("reading the members of ", g), func(ctx context.Context) (err error) {
		if h := f.pick(f.nodes).host(); f.read(g).removing {
			hosts = nil
		} else if err = errors.New("a host is down"); h != nil {
			hosts, err = f.members(ctx, h, g)
		}
		return err
	})
	return hosts
}

// awaitOldMoves waits until no request of an earlier move can still arrive, and undo one in the other direction.
func (f *fleet) awaitOldMoves(groups ...*group) {
	if slices.ContainsFunc(groups, func(g *group) bool { return f.read(g).moved }) {
		f.awaitLastFault()
	}
}

func (s *step) moveGroup() {
	f, g := s.world.fleet, s.group()
	defer f.claim(g)()
	if f.read(g).restored != nil { // its name now belongs to another group
		return
	}
	f.awaitOldMoves(g)
	hosts := f.read(g).hosts
	from, to := f.pick(hosts), f.pick(without(f.nodes, hosts...))
	want, at := without(f.nodes, append(without(without(f.nodes, hosts...), to), from)...), f.nodes
	f.locked(func() { g.moved = true })
	switch {
	case f.Plan.Replicas < 3:
	case s.is("from-dead"):
		at = without(hosts, from) // an empty host cannot find the group through a dead one
		defer f.claimDown(from)()
	case s.is("canceled"): // the target dies, and the move is canceled
		f.awaitLastFault()
		want, at = hosts, without(at, to)
		if h := f.pick(at).host(); h != nil {
			err := h.call("Move", time.Duration(f.IntN(30))*(f.Plan.Latency+f.Plan.SyncTime), func(ctx context.Context) error {
				return h.Move(ctx, g.name, from.address(), to.address())
			})
			f.Logf("Move(%v, %v, %v) at %v is given up: %v", g, from, to, h.p, err)
		}
		time.AfterFunc(s.For, to.down(kill))
		Sleep(f.Context(), 100*time.Millisecond)
		from, to = to, from
	}
	f.insist(fmt.Sprintf("Move(%v, %v, %v)", g, from, to), at, func(ctx context.Context, h *host) error {
		known := f.read(g).replicas[h.p.Slot].ran != 0 && slices.Contains(hosts, h.p.node) // another host may not find the group
		err := h.Move(ctx, g.name, from.address(), to.address())
		if known || f.read(g).removing {
			return f.judge(h, g, err)
		}
		return err
	})
	f.locked(func() { g.hosts = want })
	if got := f.place(g); got != nil && !slices.Equal(got, want) {
		f.Fail(plan.TruthfulAnswers, fmt.Sprintf("%v has moved from %v to %v, and is on %v instead of %v", g, from, to, got, want))
	}
}

// claimDown cuts a node's power until release is called. If another procedure keeps a node down, the two could wait for
// each other, so the outage is then brief.
func (f *fleet) claimDown(n *node) (release func()) {
	var first bool
	f.locked(func() { first, f.outage = !f.outage, true })
	f.Logf("%v loses power", n)
	up := n.down(powerOff)
	if !first {
		up()
		return func() {}
	}
	return func() {
		up()
		f.locked(func() { f.outage = false })
	}
}

func (s *step) drain() {
	f := s.world.fleet
	defer f.claim(nil)()
	f.awaitOldMoves(f.all()...)
	drained, at := []*node{s.node}, f.nodes
	switch {
	case s.is("dead") && f.Plan.Replicas >= 3:
		at = without(at, s.node)
		defer f.claimDown(s.node)()
	case s.is("two-at-once") && len(f.nodes) >= f.Plan.Replicas+2:
		drained = append(drained, f.pick(without(f.nodes, s.node)))
	}

	var calls sync.WaitGroup
	for _, from := range drained {
		calls.Go(func() {
			f.insist(fmt.Sprintf("Drain(%v)", from), at, func(ctx context.Context, h *host) error {
				targets := addresses(without(f.nodes, drained...))
				if (s.is("without-targets") || s.is("two-at-once")) && f.IntN(2) == 0 {
					targets = nil
				}
				return h.Drain(ctx, from.address(), targets...)
			})
		})
	}
	calls.Wait()

	for _, g := range f.live() {
		before, got := f.read(g).hosts, f.place(g)
		if got == nil {
			continue
		}
		if len(got) != len(before) || len(without(got, drained...)) != len(got) || len(without(without(before, drained...), got...)) > 0 {
			f.Fail(plan.TruthfulAnswers, fmt.Sprintf("%v was on %v, and is on %v after the drain of %v", g, before, got, drained))
		}
		f.locked(func() {
			g.hosts = got
			g.moved = g.moved || !slices.Equal(got, before)
		})
	}
}

// stopGroup stops a replica for a while. In some forms its host restarts meanwhile, or is cut off and removes the group.
func (s *step) stopGroup() {
	f, g := s.world.fleet, s.group()
	defer f.claim(g)()
	if f.read(g).restored != nil { // its name now belongs to another group
		return
	}
	n, heal := f.pick(f.read(g).hosts), func() {}
	f.pause(g, n, func() {
		switch {
		case s.is("across-restart"):
			n.down(ending(f.IntN(3)))()
		case s.is("then-removed"):
			heal = f.impair(n.slot)
			f.remove(g, n)
		}
		Sleep(f.Context(), s.For)
	})
	heal()
}

// pause stops a group's replica at a node, calls meanwhile, and resumes the replica.
func (f *fleet) pause(g *group, n *node, meanwhile func()) {
	r := &g.replicas[n.slot]
	f.locked(func() { r.paused = true })
	defer f.locked(func() { r.paused = false })
	f.insist(fmt.Sprintf("Stop(%v)", g), []*node{n}, func(ctx context.Context, h *host) error {
		select {
		case h.resuming <- struct{}{}:
			defer func() { <-h.resuming }()
		case <-ctx.Done():
			return ctx.Err()
		}
		return f.judge(h, g, h.Stop(ctx, g.name))
	})
	f.locked(func() { r.stopped = true })
	meanwhile()
	f.awaitReport(g, []*node{n}, "stopped", "failed")
	f.locked(func() { r.stopped = false })
	f.insist(fmt.Sprintf("Resume(%v)", g), []*node{n}, func(ctx context.Context, h *host) error {
		return f.judge(h, g, h.Resume(ctx, g.name))
	})
}

// delayBound is how long a group may take to serve while another one is stalled and no fault is in effect.
const delayBound = time.Second

// stallGroup floods a group whose state machines are stuck or fail. In calm, it times the others.
func (s *step) stallGroup() {
	f, g := s.world.fleet, s.group()
	timed, halts := s.is("in-calm"), s.is("failing")
	if timed {
		defer f.claim(nil)()
		f.awaitLastFault()
		f.await("convergence", f.converged)
	} else {
		defer f.claim(g)()
	}
	if f.read(g).restored != nil { // its name now belongs to another group
		return
	}
	f.Logf("%v stalls, or halts: %t", g, halts)
	f.locked(func() { g.stalled, g.halted, g.everHalted = !halts, halts, g.everHalted || halts })
	defer f.locked(func() { g.stalled, g.halted = false, false })
	hosts := f.read(g).hosts
	for range 12 {
		if h := f.pick(hosts).host(); h != nil {
			f.Go(func() {
				_ = h.call("a flood", s.For, func(ctx context.Context) error { return f.submit(ctx, h, g, 32<<10) }) // it may time out
			})
		}
	}
	for end := f.Now() + s.For; f.Now() < end && Sleep(f.Context(), 300*time.Millisecond); {
		for _, other := range f.live() {
			ctx, cancel := context.WithTimeout(f.Context(), delayBound)
			for err := errors.ErrUnsupported; timed && other != g && err != nil && !f.read(other).removing; {
				if err = f.probe(ctx, other); err != nil && !Sleep(ctx, 20*time.Millisecond) {
					f.Fail(plan.Availability, fmt.Sprintf("while only %v is stalled, %v has not served within %v: %v", g, other, delayBound, err))
					break
				}
			}
			cancel()
		}
	}
	if timed && halts {
		f.awaitReport(g, hosts[:1], "failed", "no_leader")
	}
}

// lose takes a host's journal or its whole disk. The other replicas of its groups have what it has acknowledged.
func (s *step) lose() {
	f, n := s.world.fleet, s.node
	if f.Plan.Replicas < 3 {
		return
	}
	defer f.claim(nil)()
	f.await("convergence", f.converged)
	f.Logf("%s at %v", s.Kind, n)
	up, disk := n.down(powerOff), n.currentDisk()
	logs := disk.Logs()
	switch journal := logs[hardware.JournalPath]; {
	case s.Kind == plan.LoseDisk:
		f.wipe(n)
		clear(logs)
	case s.is("deleted"):
		delete(logs, hardware.JournalPath)
	default:
		names, _ := journal.Names()
		name := names[f.IntN(len(names))]
		if content, _ := journal.Read(name); len(content) > 0 {
			content[f.IntN(len(content))] ^= 0x10
			journal.Put(name, content)
		}
	}
	disk.SetLogs(logs)
	Sleep(f.Context(), s.For/4)
	up()
	for _, g := range f.live() {
		if s.Kind == plan.LoseDisk && slices.Contains(f.read(g).hosts, n) {
			f.insist(fmt.Sprintf("rebuilding %v", g), without(f.read(g).hosts, n), func(ctx context.Context, h *host) error {
				if s.is("by-drain") {
					_ = h.Drain(ctx, n.address(), n.address()) // Move then finds nothing to do, unless a fault has hidden the group
				}
				return f.judge(h, g, h.Move(ctx, g.name, n.address(), n.address()))
			})
		}
	}
	f.await("convergence", f.converged)
	if s.Kind == plan.LoseJournal {
		f.awaitRepair(n)
	}
}

// awaitRepair waits until a host's replicas miss no entries. They serve reads earlier, but cannot yet stand in for a dead host.
func (f *fleet) awaitRepair(n *node) {
	f.awaitLastFault() // a crash could undo a repair that is not yet durable
	f.await(fmt.Sprint("the repair of ", n), func(ctx context.Context) error {
		h := n.host()
		if h == nil {
			return fmt.Errorf("%v is down", n)
		}
		for _, g := range f.live() {
			if s, err := h.Group(g.name); err == nil {
				if st, err := s.Status(ctx); err != nil || st.Missing != (core.EntryID{}) {
					return fmt.Errorf("%v misses entries up to %v (%v)", g, st.Missing, err)
				}
			}
		}
		return nil
	})
}
