package serversim

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/verify/engine"
	"github.com/seaworthy-raft/seaworthy/internal/verify/serversim/hardware"
	"github.com/seaworthy-raft/seaworthy/internal/verify/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/internal/verify/streams"
	"github.com/seaworthy-raft/seaworthy/server/multiraft"
)

// This file has the procedures in which hosts are lost, come back, or have their files tampered with.

// wipe empties the disk of a node that is down.
func (f *fleet) wipe(n *node) {
	disk := n.currentDisk()
	disk.SetFiles(hardware.Files{})
	disk.SetLogs(hardware.Logs{})
	f.locked(func() {
		f.wiped = append(f.wiped, n)
		for _, g := range f.groups {
			g.replicas[n.slot].gone = g.replicas[n.slot].ran
			g.replicas[n.slot].wiped = true
			// Nothing else keeps founders that have all lost their disks from founding again.
			g.forbidden = len(without(g.founders, f.wiped...)) == 0
		}
	})
}

// loseHosts loses any number of hosts but all. The groups without a quorum are restored on the others, all at once.
func (s *step) loseHosts() {
	f := s.world.fleet
	defer f.claim(nil)()
	groups := slices.DeleteFunc(f.all(), func(g *group) bool { return !f.pin(g) })
	f.await("convergence", f.converged)
	f.introduce()
	backups := map[*group]groupBackup{}
	for _, g := range groups {
		backups[g] = f.backUp(g)
	}

	survivors := f.nodes
	for range 1 + f.IntN(len(f.nodes)-1) {
		survivors = without(survivors, f.pick(survivors))
	}
	lost := without(f.nodes, survivors...)
	f.Logf("%v are lost", lost)
	bringBack := s.takeAway(lost, survivors)

	var restores, repairs sync.WaitGroup
	back := make(chan struct{})
	for _, g := range groups {
		restores.Add(1)
		repairs.Go(func() {
			f.unpin(s.recoverGroup(g, backups[g], lost, func() {
				restores.Done()
				<-back
			}))
		})
	}
	restores.Wait()
	Sleep(f.Context(), s.For)
	bringBack()
	close(back)
	repairs.Wait()
	f.await("convergence", f.converged)
}

// takeAway makes the hosts lost, in the form of the step.
func (s *step) takeAway(lost, survivors []*node) (bringBack func()) {
	f := s.world.fleet
	var undo engine.Undo
	if s.is("cut-off") {
		for _, n := range lost {
			for _, other := range survivors {
				undo.Add(f.Network.Cut(streams.Site(n.slot), streams.Site(other.slot)))
				undo.Add(f.Network.Cut(streams.Site(other.slot), streams.Site(n.slot)))
			}
		}
		return undo.Run
	}

	for _, n := range lost {
		undo.Add(n.down(powerOff))
	}
	if s.is("down") {
		return undo.Run
	}

	// The wiped hosts repeat every Create while nobody can tell them better.
	defer f.impairAll()()
	for _, n := range survivors {
		defer n.down(kill)()
	}
	for _, n := range lost {
		f.wipe(n)
	}
	undo.Run()
	Sleep(f.Context(), s.For+2*time.Second)
	return func() {}
}

// recoverGroup does what the manual says for one group after the loss of hosts, and returns the group that has its name
// afterwards. It calls awaitReturn once.
func (s *step) recoverGroup(old *group, backup groupBackup, lost []*node, awaitReturn func()) *group {
	f := s.world.fleet
	hosts := f.read(old).hosts
	left := without(hosts, lost...)
	if 2*len(left) > len(hosts) {
		awaitReturn()
		for _, n := range without(hosts, left...) {
			f.rebuild(old, n)
		}
		return old
	}

	var removal sync.WaitGroup
	var away atomic.Bool // the old majority cannot be reached
	away.Store(!s.is("wiped"))
	if s.is("removed-first") && len(left) > 0 {
		if h := left[0].host(); h != nil {
			removal.Go(func() {
				err := h.call("Remove", 20*time.Second, func(ctx context.Context) error { return h.Remove(ctx, old.name) })
				f.Logf("Remove(%v) at %v returns %q", old, h.p, fmt.Sprint(err))
				if err == nil && away.Load() {
					f.Fail(plan.TruthfulAnswers, fmt.Sprintf("%v has removed %v without reaching its majority", h.p, old))
				}
			})
			Sleep(f.Context(), s.For)
		}
	}
	g := f.restore(old, backup, without(f.nodes, lost...))

	forked := false
	if h := f.pick(without(hosts, left...)).host(); h != nil && s.is("cut-off") {
		forked = h.call("a write", time.Second, func(ctx context.Context) error { return f.submit(ctx, h, old, 0) }) == nil
	}
	away.Store(false)
	awaitReturn()
	removal.Wait()
	f.await(fmt.Sprint("the fencing of ", old), func(ctx context.Context) error { return f.groupConverged(ctx, g) })
	if forked {
		f.awaitReport(g, lost, "fenced")
	}

	if len(f.read(g).hosts) < f.Plan.Replicas {
		return f.restore(g, f.backUp(g), f.nodes)
	}
	return g
}

// rebuild has a group's replica at a node rebuilt, if it needs that.
func (f *fleet) rebuild(g *group, n *node) {
	f.insist(fmt.Sprintf("rebuilding %v at %v", g, n), without(f.read(g).hosts, n), func(ctx context.Context, h *host) error {
		return f.judge(h, g, h.Move(ctx, g.name, n.address(), n.address()))
	})
}

// reported returns nil if one of the nodes reports a group with one of the kinds of problem.
func reported(ctx context.Context, name string, at []*node, kinds ...string) error {
	var all []multiraft.Problem
	for _, n := range at {
		if h := n.host(); h != nil {
			all = append(all, h.Status(ctx).Attention...)
		}
	}
	if slices.ContainsFunc(all, func(p multiraft.Problem) bool { return p.Group == name && slices.Contains(kinds, p.Kind) }) {
		return nil
	}
	return fmt.Errorf("%v report %+v", at, all)
}

// awaitReport waits until one of the nodes reports a group with one of the kinds of problem, unless the group is removed.
func (f *fleet) awaitReport(g *group, at []*node, kinds ...string) {
	f.await(fmt.Sprintf("a report of %v as %v", g, kinds), func(ctx context.Context) error {
		if f.read(g).removing {
			return nil
		}
		return reported(ctx, g.name, at, kinds...)
	})
}

// degradeHost makes a host fall behind while it stays connected. It waits for calm, because Raft tolerates a rolled-back
// disk only while the others have everything.
func (s *step) degradeHost() {
	f, n := s.world.fleet, s.node
	if f.Plan.Replicas < 3 {
		return
	}
	defer f.claim(nil)()
	groups := slices.DeleteFunc(f.all(), func(g *group) bool { return !f.pin(g) })
	for _, g := range groups {
		defer f.unpin(g)
	}
	f.awaitLastFault()
	f.await("convergence", f.converged)

	groups = slices.DeleteFunc(groups, func(g *group) bool { return !slices.Contains(f.read(g).hosts, n) })
	write := func() {
		for _, g := range groups {
			f.insist("a write", without(f.read(g).hosts, n), func(ctx context.Context, h *host) error { return f.submit(ctx, h, g, 0) })
		}
	}

	disk := n.currentDisk()
	if s.is("hung") {
		defer disk.Begin(hardware.Stalled)()
		write()
		for _, g := range groups {
			f.awaitReport(g, f.nodes, "stalled", "degraded", "member_down", "refusing_writes")
		}
		return
	}

	files, logs := disk.Files(), disk.Logs()
	write()
	up := n.down(powerOff)
	write()
	n.setTampered(true)
	defer n.setTampered(false)
	f.locked(func() { f.rolledBack = n })
	disk.SetFiles(files)
	disk.SetLogs(logs)
	up()

	for _, g := range groups {
		f.await(fmt.Sprintf("a report of %v, or its recovery", g), func(ctx context.Context) error {
			if reported(ctx, g.name, []*node{n}, "failed") == nil {
				return nil
			}
			return f.groupConverged(ctx, g)
		})
	}
	f.insist("rebuilding the host", f.nodes, func(ctx context.Context, h *host) error { return h.Drain(ctx, n.address(), n.address()) })
	f.await("convergence", f.converged)
	f.locked(func() { f.rolledBack = nil })
}

// copySuffix ends the name of a copied directory. fleet.configure fails if a host starts it.
const copySuffix = "-copy"

// copyGroup copies a replica's directory beside it, and deletes the copy once its host has reported it.
func (s *step) copyGroup() {
	f, g := s.world.fleet, s.group()
	defer f.claim(g)()
	if !f.pin(g) {
		return
	}
	defer f.unpin(g)
	f.await("convergence", func(ctx context.Context) error { return f.groupConverged(ctx, g) })

	n := f.pick(f.read(g).hosts)
	from := "/groups/" + g.name
	to := from + copySuffix
	edit := func(change func(hardware.Files, hardware.Logs)) {
		defer n.down(s.ending())()
		disk := n.currentDisk()
		files, logs := disk.Files(), disk.Logs()
		change(files, logs)
		disk.SetFiles(files)
		disk.SetLogs(logs)
	}

	edit(func(files hardware.Files, logs hardware.Logs) {
		files[to+"/replica.json"] = files[from+"/replica.json"]
		logs[to+"/log"] = logs[from+"/log"].Clone()
	})
	f.await("a report of the copy", func(ctx context.Context) error { return reported(ctx, g.name+copySuffix, []*node{n}, "refused") })
	Sleep(f.Context(), s.For)
	edit(func(files hardware.Files, logs hardware.Logs) {
		delete(files, to+"/replica.json")
		delete(logs, to+"/log")
	})
}

// overlapCalls makes administrative calls that contradict each other. Any may fail, but no group may change its size.
func (s *step) overlapCalls() {
	f := s.world.fleet
	defer f.claim(nil)()
	f.await("convergence", f.converged)
	f.introduce()

	var calls sync.WaitGroup
	for range 3 + f.IntN(6) {
		h, g := f.pick(f.nodes).host(), anyOf(f.World, f.live())
		from, to := f.pick(f.read(g).hosts).address(), f.pick(f.nodes).address()
		if h == nil {
			continue
		}
		choices := map[string]func(context.Context) error{
			"Move":    func(ctx context.Context) error { return h.Move(ctx, g.name, from, to) },
			"Drain":   func(ctx context.Context) error { return h.Drain(ctx, from) },
			"DrainTo": func(ctx context.Context) error { return h.Drain(ctx, from, to) },
			"Create":  func(ctx context.Context) error { return h.Create(ctx, g.name, from, to) },
		}
		what := anyOf(f.World, slices.Sorted(maps.Keys(choices)))
		calls.Go(func() {
			err := h.call(what, s.For+time.Second, choices[what])
			f.Logf("%s(%v, %v, %v) at %v returns %q", what, g, from, to, h.p, fmt.Sprint(err))
		})
		Sleep(f.Context(), time.Duration(f.IntN(10))*(f.Plan.Latency+f.Plan.SyncTime))
	}
	calls.Wait()

	f.awaitLastFault()
	for _, g := range f.live() {
		got := f.place(g)
		if got == nil {
			continue
		}
		if len(slices.Compact(slices.Clone(got))) != f.Plan.Replicas {
			f.Fail(plan.TruthfulAnswers, fmt.Sprintf("after overlapping calls, %v is on %v", g, got))
		}
		f.locked(func() { g.hosts = got })
	}
}
