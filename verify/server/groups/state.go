package groups

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/serversim"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/damage"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/server"
)

// This file has the procedures that concern the state machines of groups: corruption, upgrades and offline commands.

// corruptGroup makes the state of one replica wrong, or those of two. Its host must report that, and the replica must serve
// nothing until it is repaired.
func (s *step) corruptGroup() {
	name := s.selectedName()
	o := s.begin(name)
	defer o.end()
	o.awaitConvergence(name)

	g := o.holder(name)
	hosts := o.read(g).hosts
	if len(hosts) < 3 { // two voters have no majority against one of them
		return
	}
	count := serversim.ByForm(s.Step, map[string]int{"diverged": 1, "damaged": 1, "disputed": 2})
	var victims []*serversim.Replica
	for _, n := range o.pickSome(hosts, count) {
		r := groupSet{o.fleet, g}.ReplicaAt(n)
		if r != nil && o.spoil(r, g, s.Is("damaged")) {
			victims = append(victims, r)
		}
	}

	cured := func(r *serversim.Replica) bool { return !r.Alive() || !r.Wrong.Load() } // by a restart or a snapshot
	o.await(fmt.Sprint("an alarm about ", victims), func(ctx context.Context) error {
		if len(victims) < count || slices.ContainsFunc(victims, cured) {
			return nil
		}

		_ = o.writeAt(o.pick(hosts), g) // states are compared after entries
		if !s.Is("disputed") && !victims[0].IsOutvoted() {
			return fmt.Errorf("%v still serves", victims[0])
		}
		return o.reported(ctx, name.text, hosts, "diverged")
	})
	for _, r := range victims {
		r.CheckQuarantined()
	}

	sleep(o.Context(), min(s.For, time.Second))
	o.await(fmt.Sprint("the repair of ", victims), func(ctx context.Context) error {
		for _, r := range victims {
			if !cured(r) {
				o.repairState(r)
			}
		}
		return o.nameConverged(ctx, name)
	})
}

// spoil corrupts a replica's digest, or the state behind it, and reports whether it has.
func (f *fleet) spoil(r *serversim.Replica, g *group, behindDigest bool) bool {
	f.locked(func() { g.corrupted = append(slices.Clone(g.corrupted), r.Config.ID) })
	r.Attempt(func(r *serversim.Replica, ctx context.Context) error {
		return r.Server.State(ctx, func(state replica.StateMachine) {
			m := state.(*sequence)
			r.Process.Damage.Note(damage.WrongState)
			r.Wrong.Store(true)
			if behindDigest {
				m.damaged = true
			} else {
				m.wrongBits = uint64(r.Config.ID)
			}
		})
	})
	f.Logf("the state of %v is corrupted: %t", r, r.Wrong.Load())
	return r.Wrong.Load()
}

// repairState calls Repair. Without a majority for one state, or a quorum without the replica, only a restart may help.
func (o *operation) repairState(r *serversim.Replica) {
	r.Attempt(func(r *serversim.Replica, ctx context.Context) error {
		err := r.Repair(ctx)
		r.Require(err != nil || !r.Wrong.Load(), "Repair has succeeded, and the state is still wrong")
		return err
	})

	hopeless := !o.alone() || o.contended() || len(o.read(r.Set.(groupSet).g).corrupted) > 1
	if hopeless && r.Wrong.Load() && o.IntN(2) == 0 {
		r.Process.Node.Down(serversim.ShutDown)()
	}
}

// upgradeHosts installs a build with a second cluster version on one host after the other. The version of each group must
// rise once all its members allow that, and not before. From then on, the old build must be refused.
func (s *step) upgradeHosts() {
	o := s.begin(nil)
	defer o.end()

	if s.Is("after-trial") {
		o.install(s.Node, true)
		sleep(o.Context(), time.Second)
		o.install(s.Node, false)
	}

	deferring := o.pick(o.nodes)
	if s.Is("deferred") {
		o.locked(func() { o.machines[deferring.Slot].versionMax = 1 })
	}
	for _, i := range o.NewRandom().Perm(len(o.nodes)) {
		o.install(o.nodes[i], true)
		sleep(o.Context(), min(s.For/4, 500*time.Millisecond))
	}
	if s.Is("deferred") {
		sleep(o.Context(), 2*time.Second)
		o.locked(func() { o.machines[deferring.Slot].versionMax = 0 })
		o.install(deferring, true)
	}
	if !o.await("the upgrade", o.upgradeIsDurable) {
		return
	}

	g := serversim.AnyOf(o.World, o.live())
	hosts := o.read(g).hosts
	old := o.pick(hosts)
	if spare := without(o.nodes, hosts...); s.Is("old-joiner") && len(spare) > 0 {
		from := old
		old = o.pick(spare)
		o.install(old, false)
		sleep(o.Context(), time.Second)
		_ = o.callAt(from, fmt.Sprintf("Move(%v, %v, %v)", g, from, old), time.Second, func(ctx context.Context, h *host) error {
			return o.move(ctx, h, g.name, from.Address(), old.Address())
		})
		o.locked(o.overlap) // the move may or may not continue
	} else {
		o.install(old, false)
		o.awaitReport(g.name.text, []*node{old}, "failed")
	}
	o.install(old, true)
	o.repair()
}

// install restarts a node with the current build or the old one.
func (f *fleet) install(n *node, current bool) {
	f.locked(func() { f.machines[n.Slot].upgraded = f.machines[n.Slot].upgraded || current })
	how := serversim.ShutDown
	if current {
		how = serversim.Ending(f.IntN(3))
	}
	n.Install(current, how)
}

// upgradeIsDurable returns nil if all replicas have applied the upgrade, and synced it.
func (f *fleet) upgradeIsDurable(ctx context.Context) error {
	if err := f.converged(ctx); err != nil {
		return err
	}
	for _, r := range f.Replicas() {
		st, err := r.Server.Status(ctx)
		if err != nil || st.Persisted < st.Commit || r.Server.Version().Cluster < 2 {
			return fmt.Errorf("%v has synced %d of %d entries, and has the version %+v (%v)",
				r, st.Persisted, st.Commit, r.Server.Version(), err)
		}
	}
	return nil
}

// upgrade applies an upgrade command. The build must support it, and every member must have allowed it.
func (m *sequence) upgrade(command []byte) {
	f, g := m.f, m.g
	if !m.ApplyUpgrade(command) && m.r.Alive() {
		f.Fail(plan.Refusals, fmt.Sprintf("%v is given an upgrade that its build lacks", m.r))
	}

	var first bool
	f.locked(func() {
		first = g.version < m.Current
		g.version = max(g.version, m.Current)
	})
	if !first || f.contended() { // a member may have joined since the proposal
		return
	}

	// In a trial, a host runs the current build without a limit.
	tried := slices.ContainsFunc(f.Plan.Steps, func(s plan.Step) bool { return s.Kind == plan.Upgrade && plan.Is(s, "after-trial") })
	for _, n := range f.read(g).hosts {
		if machine := f.machine(n); !machine.upgraded || (machine.versionMax == 1 && !tried) {
			f.Fail(plan.Refusals, fmt.Sprintf("the version of %v has risen, although %v does not allow that", g, n))
		}
	}
}

// commandAtStoppedHost stops a host, runs an offline command on one of its replicas, and starts it again. After a crash, the
// replica's latest entries are in the journal, which the command does not read.
func (s *step) commandAtStoppedHost() {
	name := s.selectedName()
	o := s.begin(name)
	defer o.end()
	o.awaitConvergence(name)

	g := o.holder(name)
	n := o.pick(o.read(g).hosts)
	if o.IntN(2) == 0 {
		groupSet{o.fleet, g}.ReplicaAt(n).Attempt((*serversim.Replica).TakeSnapshot)
	}

	up := o.handle(n, serversim.Ending(o.IntN(3)))
	home := "/groups/" + name.text
	if n.CurrentDisk().Files()[home+"/replica.json"] != nil && s.runCommand(o, g, n, home) {
		edit(n, func(i diskImage) { i.deleteBelow(home + "/" + stateFile) })
	}
	up()
	o.awaitConvergence(name)
}

// runCommand runs the step's command on the directory home, and reports whether it has said that the log does not need the
// state machine's own files.
func (s *step) runCommand(o *operation, g *group, n *node, home string) (spare bool) {
	dir := func(p *serversim.Process) string { return filepath.Join(p.Dir(), home) }
	switch {
	case s.Is("mistaken"):
		n.MustRefuse("a recovery with a stranger", func(p *serversim.Process) error {
			_, err := server.Rescue(dir(p), []core.ReplicaID{serversim.StrangerIDMin})
			return err
		})
		n.MustRefuse("an import", func(p *serversim.Process) error { return serversim.ImportInto(dir(p), n) })
		return false

	case s.Is("refetch"):
		for _, other := range o.allGroups() {
			if other.name == g.name && len(o.read(other).committed.Voters) > 1 {
				o.loseEntries(other, n)
			}
		}
		return n.Command("a refetch", func(p *serversim.Process) error { return server.Refetch(dir(p)) })

	case s.Is("detach"):
		return n.Command("a detach", func(p *serversim.Process) error {
			m := &sequence{f: o.fleet, g: g, r: &serversim.Replica{Process: p, Config: server.Config{Dir: dir(p)}}}
			m.Supported = 2
			if !o.Plan.Durable {
				return errors.New("there is no state with its own disk")
			}
			if err := m.load(); err != nil {
				return err
			}
			return server.Detach(dir(p), m)
		})
	}

	var needed bool
	answered := n.Command("the question whether the log needs the state", func(p *serversim.Process) (err error) {
		needed, err = server.NeedsState(dir(p))
		return err
	})
	return answered && !needed
}
