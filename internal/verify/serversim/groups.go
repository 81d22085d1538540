package serversim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/audit"
	"github.com/seaworthy-raft/seaworthy/internal/system"
	"github.com/seaworthy-raft/seaworthy/internal/verify/engine"
	"github.com/seaworthy-raft/seaworthy/internal/verify/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/server/multiraft"
)

// fleet is a run with Plan.Groups, in which each node is a machine with a multiraft.Host. This file runs the hosts.
//
// No procedure waits for another one. Three mechanisms judge whatever results from that:
//
//   - groups_model.go follows each group's incarnations, and what the loss of data excuses.
//   - groups_calls.go judges each administrative call when it returns.
//   - groups_repair.go follows the manual until the hosts are healthy, and uses no remedy without a cause.
type fleet struct {
	*World
	nodes []*node // by slot

	// The world's lock guards the following fields.
	names        []*groupName
	incarnations map[core.ClusterID]*group
	machines     [Slots]machine
	operations   []*operation // all that have begun
	unrepaired   engine.Undo  // ends the disturbance that overlapped operations have left
	exclusive    bool         // see performShared
	firstBackup  []byte
	requests     plan.Requests
}

// machine is what the operator has done to a node.
type machine struct {
	handled    bool     // see fleet.handle
	tampered   bool     // it was rolled back or copied, so its replicas may be refused
	copies     int      // see fleet.countCopies
	amnesic    bool     // it has lost what it knew, at some time
	upgraded   bool     // at some time
	versionMax uint32   // its ClusterVersionMax
	retained   []string // the file names of the backups on its disk
}

// host is a process that has started its multiraft.Host.
type host struct {
	*multiraft.Host
	p        *Process
	intruder bool                       // it runs on a copy of a node's disk, beside that node
	version  uint32                     // the highest cluster version that its build supports
	replicas map[*audit.Trail]*sequence // all that it has configured; the world's lock guards it
	machines atomic.Int32               // those that are open
	resuming chan struct{}              // a lock, which orders the calls of Stop and Resume
}

func (f *fleet) newHost(p *Process) *host {
	h := &host{
		p:        p,
		intruder: p.node != f.nodes[p.Slot],
		version:  1,
		replicas: map[*audit.Trail]*sequence{},
		resuming: make(chan struct{}, 1),
	}
	f.locked(func() {
		if f.upgraded[p.Slot] {
			h.version = 2
		}
	})
	return h
}

func (n *node) address() string { return n.member().Address }

func addresses(nodes []*node) (all []string) {
	for _, n := range nodes {
		all = append(all, n.address())
	}
	return all
}

// nodeAt returns the node that has, or has had, an address.
func (f *fleet) nodeAt(address string) *node {
	_, client := server.SplitAddress(address)
	return f.nodes[slices.IndexFunc(f.nodes, func(n *node) bool { return ClientAddress(n.slot) == client })]
}

// host returns the node's host if it is alive and is not frozen, or nil.
func (n *node) host() *host {
	if p := n.latest(); p != nil && p.Alive() && !p.execution.frozen() {
		return p.host.Load()
	}
	return nil
}

func (f *fleet) machine(n *node) (m machine) {
	f.locked(func() { m = f.machines[n.slot] })
	return m
}

func without(nodes []*node, some ...*node) []*node {
	return slices.DeleteFunc(slices.Clone(nodes), func(n *node) bool { return slices.Contains(some, n) })
}

func (f *fleet) pick(nodes []*node) *node { return anyOf(f.World, nodes) }

// pickSome returns up to count of the nodes, in their order.
func (f *fleet) pickSome(nodes []*node, count int) []*node {
	for len(nodes) > count {
		nodes = without(nodes, f.pick(nodes))
	}
	return nodes
}

func (f *fleet) found() bool {
	f.incarnations = map[core.ClusterID]*group{}
	c := f.newCluster(Founded, nil, 1)
	for slot := range f.Plan.Hosts() {
		c.nodes = append(c.nodes, c.newNode(slot))
	}
	f.locked(func() {
		f.cluster = c
		f.nodes = c.nodes
	})
	for _, n := range f.nodes {
		n.supervise()
	}

	o := &operation{fleet: f}
	var creations sync.WaitGroup
	for range f.Plan.Groups {
		name := f.newName()
		creations.Go(func() { o.found(name) })
	}
	creations.Wait()
	if !f.await("founding the groups", f.converged) {
		return false
	}

	// It stands in for the backups that cannot be taken later.
	if slices.ContainsFunc(f.Plan.Steps, func(s plan.Step) bool { return isOperation(s.Kind) }) {
		backup := o.backUp(f.allNames()[0])
		f.locked(func() { f.firstBackup = backup })
	}
	return f.Context().Err() == nil
}

func (f *fleet) sets() (all []replicaSet) {
	for _, g := range f.live() {
		all = append(all, groupSet{f, g})
	}
	return all
}

func (f *fleet) startClients(ctx context.Context) { f.Go(func() { f.sendRequests(ctx) }) }

// groupActions replaces the actions of the procedures that groups carry out in their own way.
var groupActions = map[plan.Kind]func(*step){
	plan.CommandAtStopped: (*step).commandAtStoppedHost,
	plan.Corrupt:          (*step).corruptGroup,
	plan.Move:             (*step).moveHosts,
	plan.Upgrade:          (*step).upgradeHosts,
}

// isOperation reports whether a kind of step is carried out as an operation.
func isOperation(kind plan.Kind) bool {
	return plan.RowOf(kind).Weight == 0 || groupActions[kind] != nil
}

func (f *fleet) perform(procedures []plan.Step) {
	var shared, operations sync.WaitGroup
	for _, s := range procedures {
		if !isOperation(s.Kind) {
			f.schedule(&shared, s, f.performShared)
			continue
		}
		operations.Go(func() {
			if Sleep(f.Context(), s.At) {
				f.newStep(s).run()
			}
		})
	}

	operations.Wait()
	if f.contended() { // a shared procedure may be waiting for that
		f.repair()
	}
	shared.Wait()
}

// performShared carries out a procedure that single clusters have too. To the operations it is a fault.
func (f *fleet) performShared(planned plan.Step) {
	s := f.newStep(planned)
	if s.Kind == plan.InvalidRequests { // its requests might be valid for another membership
		var first bool
		f.locked(func() {
			first = len(f.operations) == 0 && !f.exclusive
			f.exclusive = f.exclusive || first
		})
		if !first {
			return
		}
		defer f.locked(func() { f.exclusive = false })
	}

	defer f.impair(s.node.slot)()
	s.run()
}

func (f *fleet) awaitRecovery() {
	f.repair()
	f.Network.ExpireHalfOpen()
	f.await("settling", f.settled)
	f.awaitIdle()
	for _, n := range f.nodes {
		f.checkRetained(n)
	}
}

func (f *fleet) check() (requests plan.Requests) {
	f.locked(func() { requests = f.requests })
	return requests
}

func (f *fleet) runProcess(p *Process) (err error) {
	defer p.enter()()
	defer system.Mount(p.Dir(), p.system)()
	defer p.terminate()
	defer p.kill(false)
	p.announceLogEvents()
	p.openSecrets()
	f.Logf("%v starts", p)
	h := f.newHost(p)
	h.Host, err = multiraft.Start(multiraft.Config{Cluster: p.config.Cluster, Dir: p.Dir(), Address: p.config.Address,
		Listener: p.Secrets.Listen(p.Host.Listen(p.peerAddress), true), Dial: p.DialTLS, Logger: p.Logger,
		LogMemoryBytes: logMemoryBytes, Configure: func(name string, c *server.Config) error { return f.configure(h, name, c) }})
	if err != nil {
		f.checkReleased(h, "a failed start")
		return p.unlessKilled(err)
	}
	p.host.Store(h)
	if !h.intruder {
		f.Go(func() { f.watch(h) })
		f.Go(func() { f.createAgain(h) })
	}
	select {
	case <-p.dead.Done():
	case <-p.terminated.Done():
		p.reach(plan.Shutdown)
		ctx, cancel := context.WithTimeout(p.dead, time.Duration(min(f.IntN(4), 1))*drainTime)
		defer cancel()
		late := time.AfterFunc(drainTime+1100*time.Millisecond, func() {
			if p.Alive() && !p.Froze() {
				f.Fail(plan.Deadlines, fmt.Sprintf("the shutdown of %v has exceeded its timeout by more than a second", p))
			}
		})
		err := h.Shutdown(ctx)
		if late.Stop(); err == nil {
			f.checkReleased(h, "its shutdown")
		}
	}
	p.kill(false)
	if _ = h.Close(); h.machines.Load() != 0 { // it cannot sync
		f.Fail(plan.NoLeak, fmt.Sprintf("%v is closed, and %d of its state machines are not", p, h.machines.Load()))
	}
	return nil
}

func (f *fleet) checkReleased(h *host, after string) {
	if p := h.p; Sleep(p.dead, time.Millisecond) && !p.Froze() && p.system.Open()+p.Host.Open() > 0 {
		f.Fail(plan.NoLeak, fmt.Sprintf("after %s, %v has %d open files and %d open connections", after, p, p.system.Open(), p.Host.Open()))
	}
}

// watch checks a host's status while it runs, and resumes the replicas that have failed, as an operator would.
func (f *fleet) watch(h *host) {
	p := h.p
	defer p.enter()()
	for Sleep(p.terminated, 400*time.Millisecond) {
		for _, name := range f.allNames() {
			f.noteReplica(h, name)
		}

		var st multiraft.Status
		lost := f.rolledBack(h)
		p.Bounded("Status", time.Second, func(ctx context.Context) { st = h.Status(ctx) })
		for _, m := range lost {
			f.checkReported(h, m, st)
		}
		for _, problem := range st.Attention {
			name := f.named(problem.Group)
			if name != nil && p.terminated.Err() == nil {
				f.judgeProblem(h, name, problem)
			}
		}
	}
}

// rolledBack returns the running members on a host which know that they have lost acknowledged data.
func (f *fleet) rolledBack(h *host) (lost []*sequence) {
	if !f.machine(h.p.node).tampered {
		return nil
	}
	for _, name := range f.allNames() {
		m := f.running(h, name)
		if m == nil || m.env.Seat.Retired.Load() || m.env.Seat.Replica.View().Committed.Retired(m.r.config.ID) {
			continue
		}
		if st, err := m.r.peek(); err == nil && st.Lost || m.env.Seat.Outdated.Load() {
			lost = append(lost, m)
		}
	}
	return lost
}

// checkReported reports a violation if a status does not ask for the rebuild of a replica that has been rolled back throughout.
func (f *fleet) checkReported(h *host, m *sequence, st multiraft.Status) {
	reports := func(p multiraft.Problem) bool {
		return p.Group == m.g.name.text && (p.Kind == "failed" || p.Kind == "stalled")
	}
	if !slices.ContainsFunc(st.Attention, reports) && slices.Contains(f.rolledBack(h), m) && h.p.Alive() {
		f.Fail(plan.TruthfulAnswers, fmt.Sprintf("%v has lost acknowledged data, and its host reports %+v", m.r, st.Attention))
	}
}

// judgeProblem reports a violation if a replica has failed or diverged without a cause, and resumes one that has failed.
func (f *fleet) judgeProblem(h *host, name *groupName, problem multiraft.Problem) {
	p := h.p
	var void, corrupted bool
	var state nameState
	f.locked(func() {
		state = name.nameState
		void = slices.ContainsFunc(name.incarnations, func(g *group) bool { return g.void })
		corrupted = slices.ContainsFunc(name.incarnations, func(g *group) bool { return len(g.corrupted) > 0 })
	})
	tampered := void || f.machine(p.node).tampered
	says := func(text string) bool { return strings.Contains(problem.Detail, text) }

	_, err := h.Group(name.text)
	switch {
	case problem.Kind == "diverged" && !void && !corrupted:
		f.Fail(plan.Agreement, fmt.Sprintf("%v reports %+v", p, problem))
	case problem.Kind != "failed" || err == nil:
	case says("under a new id. To use this directory"): // a restart has preceded its deletion
	case says("was used before or removed"): // its move was redirected before its first entry
	case says("the plan refuses"):
	case h.version == 1 && f.Plan.Has(plan.Upgrade) && (errors.Is(err, server.ErrDirectory) || !p.system.Faulted()):
		// The next build starts it.
	case tampered && (says("rollback") || errors.Is(err, server.ErrDirectory)): // only a rebuild helps
	case errors.Is(err, server.ErrDirectory) || !p.system.Faulted() && !state.everHalted && !void:
		f.Fail(plan.NoHalt, fmt.Sprintf("%v reports %+v", p, problem))
	case state.halts == 0:
		p.Bounded("Resume", time.Second, func(ctx context.Context) {
			f.Logf("%v resumes %v: %v", p, name, f.resume(ctx, h, name))
		})
	}
}
