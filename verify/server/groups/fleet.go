package groups

import (
	"context"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/engine"
	"github.com/seaworthy-raft/seaworthy/internal/host/audit"
	"github.com/seaworthy-raft/seaworthy/internal/serversim"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/damage"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/server/multiraft"
)

// These names of package serversim appear on most pages.
type node = serversim.Node

var (
	without = serversim.Without
	sleep   = serversim.Sleep
)

// Run executes a valid plan with Groups, and writes each step, violation and log line of a replica to timeline.
func Run(t *testing.T, p *plan.Plan, timeline io.Writer) plan.Result {
	return serversim.RunDeployment(t, p, func(w *serversim.World) serversim.Deployment {
		return &fleet{World: w, hosts: map[*serversim.Process]*host{}, incarnations: map[core.ClusterID]*group{}}
	}, timeline)
}

// fleet is the serversim.Deployment in which each node is a machine with a multiraft.Host. This file runs the hosts.
type fleet struct {
	*serversim.World
	nodes []*node // by slot

	mu           sync.Mutex                   // never held while waiting
	hosts        map[*serversim.Process]*host // all that have started
	names        []*groupName
	incarnations map[core.ClusterID]*group
	machines     [serversim.Slots]machine
	operations   []*operation // those that have not finished
	unrepaired   engine.Undo  // ends the disturbance that overlapped operations have left
	exclusive    bool         // see performShared
	pool         addressPool
	firstBackup  []byte
	requests     plan.Requests
}

// machine is what the operator has done to a node.
type machine struct {
	handled    bool     // see fleet.handle
	upgraded   bool     // at some time
	versionMax uint32   // its ClusterVersionMax
	retained   []string // the file names of the backups on its disk

	misconfigured bool          // its next process refuses all replicas
	rescheduledAt time.Duration // when it first drew an address since the last repair, or zero
	drained       bool          // a drain of it may have succeeded
}

// host is a process that has started its multiraft.Host.
type host struct {
	*multiraft.Host
	p        *serversim.Process
	intruder bool                       // it runs on a copy of a node's disk, beside that node
	refuses  bool                       // its Configure fails
	version  uint32                     // the highest cluster version that its build supports
	replicas map[*audit.Trail]*sequence // all that it has configured; the fleet's lock guards it
	machines atomic.Int32               // those that are open
	resuming chan struct{}              // a lock, which orders the calls of Stop and Resume
}

func (f *fleet) newHost(p *serversim.Process) *host {
	h := &host{
		p:        p,
		intruder: p.Node != f.nodes[p.Slot],
		refuses:  f.machine(p.Node).misconfigured,
		version:  1,
		replicas: map[*audit.Trail]*sequence{},
		resuming: make(chan struct{}, 1),
	}
	if p.Upgraded() {
		h.version = 2
	} else if f.machine(p.Node).upgraded {
		p.Damage.Begin(damage.Downgraded)
	}
	return h
}

func addresses(nodes []*node) (all []string) {
	for _, n := range nodes {
		all = append(all, n.Address())
	}
	return all
}

// nodeAt returns the node that has, or has had, an address.
func (f *fleet) nodeAt(address string) *node {
	_, client := server.SplitAddress(address)
	return f.nodes[slices.IndexFunc(f.nodes, func(n *node) bool { return serversim.ClientAddress(n.Slot) == client })]
}

// host returns the node's host if it is alive and is not frozen, or nil.
func (f *fleet) host(n *node) *host {
	if p := n.Running(); p != nil {
		return f.hostIn(p)
	}
	return nil
}

// hostIn returns the host of a process, or nil if that has not started.
func (f *fleet) hostIn(p *serversim.Process) (h *host) {
	f.locked(func() { h = f.hosts[p] })
	return h
}

// locked calls do under the fleet's lock.
func (f *fleet) locked(do func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	do()
}

func (f *fleet) machine(n *node) (m machine) {
	f.locked(func() { m = f.machines[n.Slot] })
	return m
}

// hasHad reports whether one of some kinds of fact has ever been recorded about a node's disk.
func hasHad(n *node, kinds damage.Kinds) bool {
	return n.CurrentDisk().Damage().Has(damage.Query{Kinds: kinds, Where: damage.OnDisk, When: damage.Ever})
}

// mayBeOutdated reports whether a node's disk has been rolled back, or has had a copy that may have overtaken it.
func mayBeOutdated(n *node) bool { return hasHad(n, damage.RolledBack|damage.Copied) }

func (f *fleet) pick(nodes []*node) *node { return serversim.AnyOf(f.World, nodes) }

// pickSome returns up to count of the nodes, in their order.
func (f *fleet) pickSome(nodes []*node, count int) []*node {
	for len(nodes) > count {
		nodes = without(nodes, f.pick(nodes))
	}
	return nodes
}

func (f *fleet) Found() bool {
	f.nodes = f.NewHosts(f.Plan.Hosts())
	for _, n := range f.nodes {
		n.Supervise()
	}

	o := &operation{fleet: f}
	var creations sync.WaitGroup
	for range f.Plan.Groups {
		name := f.newName()
		creations.Go(func() { o.found(name) })
	}
	creations.Wait()
	if !f.Await("founding the groups", f.converged) {
		return false
	}

	// It stands in for the backups that cannot be taken later.
	if slices.ContainsFunc(f.Plan.Steps, func(s plan.Step) bool { return isOperation(s.Kind) }) {
		backup := o.backUp(f.allNames()[0])
		f.locked(func() { f.firstBackup = backup })
	}
	return f.Context().Err() == nil
}

func (f *fleet) Sets() (all []serversim.ReplicaSet) {
	for _, g := range f.live() {
		all = append(all, groupSet{f, g})
	}
	return all
}

func (f *fleet) StartClients(ctx context.Context) { f.Go(func() { f.sendRequests(ctx) }) }

// step is a step that is carried out as an operation.
type step struct {
	*serversim.Step
	fleet *fleet
}

// operations has the functions of the steps that need groups, and of those that groups carry out in their own way.
var operations = map[plan.Kind]func(*step){
	plan.CommandAtStopped: (*step).commandAtStoppedHost,
	plan.Corrupt:          (*step).corruptGroup,
	plan.Move:             (*step).moveHosts,
	plan.Upgrade:          (*step).upgradeHosts,

	plan.CopyGroup:     (*step).copyGroup,
	plan.CopyHost:      (*step).copyHost,
	plan.ExpireRemoved: (*step).expireRemoved,
	plan.DegradeHost:   (*step).degradeHost,
	plan.LoseHosts:     (*step).loseHosts,
	plan.OverlapCalls:  (*step).overlapCalls,
	plan.CreateGroup:   (*step).createGroup,
	plan.Drain:         (*step).drain,
	plan.LoseDisk:      (*step).loseDisk,
	plan.LoseJournal:   (*step).loseJournal,
	plan.MoveGroup:     (*step).moveGroup,
	plan.RemoveGroup:   (*step).removeGroup,
	plan.Reschedule:    (*step).reschedule,
	plan.StallGroup:    (*step).stallGroup,
	plan.StopGroup:     (*step).stopGroup,
}

func (f *fleet) Action(kind plan.Kind) func(*serversim.Step) {
	operate := operations[kind]
	if operate == nil {
		return nil
	}
	return func(s *serversim.Step) { operate(&step{s, f}) }
}

// isOperation reports whether a kind of step is carried out as an operation.
func isOperation(kind plan.Kind) bool { return operations[kind] != nil }

func (f *fleet) Perform(procedures []plan.Step) {
	var shared, running sync.WaitGroup
	for _, s := range procedures {
		if !isOperation(s.Kind) {
			f.Schedule(&shared, s, f.performShared)
			continue
		}
		running.Go(func() {
			if sleep(f.Context(), s.At) {
				f.NewStep(s).Run()
			}
		})
	}

	running.Wait()
	if f.contended() { // a shared procedure may be waiting for that
		f.repair()
	}
	shared.Wait()
}

// performShared carries out a procedure that single clusters have too. To the operations it is a fault.
func (f *fleet) performShared(planned plan.Step) {
	s := f.NewStep(planned)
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

	defer f.Impair(s.Node.Slot)()
	s.Run()
}

// reservationTime is how long a host keeps the reservation of a call that has not released it, such as that of a drain
// whose caller has died.
const reservationTime = 10 * time.Second

func (f *fleet) AwaitRecovery() {
	f.repair()
	repaired := f.Now()
	f.Network.ExpireHalfOpen()
	f.Await("settling", f.settled)
	f.checkLateWrites()
	f.AwaitIdle()
	for _, n := range f.nodes {
		f.checkRetained(n)
	}

	drained := damage.Query{Kinds: damage.Drained, Where: damage.Anywhere, When: damage.Lately}
	if f.nodes[0].CurrentDisk().Damage().Has(drained) {
		sleep(f.Context(), repaired+reservationTime-f.Now())
	}
	f.locked(func() {
		f.operations = nil // the repair has finished those that overlapped
		for slot := range f.machines {
			f.machines[slot].rescheduledAt = 0
		}
	})
}

// lastProcedures are those that work on any healthy groups, whatever their sizes are.
var lastProcedures = []plan.Step{
	{Kind: plan.MoveGroup, Form: "from-live"},
	{Kind: plan.MoveGroup, Form: "from-live"},
	{Kind: plan.CreateGroup, Form: "healthy"},
	{Kind: plan.StopGroup, Form: "briefly"},
	{Kind: plan.RemoveGroup, Form: "for-good"},
}

// Conclude carries out one more operation. All earlier ones have finished, so this one is alone, and may not give up.
func (f *fleet) Conclude() {
	last := serversim.AnyOf(f.World, lastProcedures)
	last.Target = f.IntN(len(f.live()))
	f.NewStep(last).Run()
}

func (f *fleet) Check() (requests plan.Requests) {
	f.locked(func() { requests = f.requests })
	return requests
}

func (f *fleet) RunProcess(p *serversim.Process) (err error) {
	defer f.drawAddress(p)
	defer p.BeginHost()()
	h := f.newHost(p)
	config := multiraft.Config{Cluster: p.Config.Cluster, Dir: p.Dir(), Address: p.Config.Address,
		Listener: p.Listen(), Dial: p.DialTLS, TrustNetwork: p.Config.TrustNetwork, Logger: p.Config.Logger,
		LogMemoryBytes: serversim.LogMemoryBytes,
		Configure:      func(name string, c *server.Config) error { return f.configure(h, name, c) }}
	h.Host, err = multiraft.Start(config)
	if err != nil {
		f.checkReleased(h, "a failed start")
		return p.UnlessKilled(err)
	}
	f.locked(func() { f.hosts[p] = h })
	p.HostStarted()
	if !h.intruder {
		f.Go(func() { f.watch(h) })
		f.Go(func() { f.createAgain(h) })
	}
	select {
	case <-p.Dead.Done():
	case <-p.Running().Done():
		p.Reach(plan.Shutdown)
		ctx, cancel := context.WithTimeout(p.Dead, time.Duration(min(f.IntN(4), 1))*serversim.DrainTime)
		defer cancel()
		late := time.AfterFunc(serversim.DrainTime+1100*time.Millisecond, func() {
			if p.Alive() && !f.Plan.Pauses() {
				f.Fail(plan.Deadlines, fmt.Sprintf("the shutdown of %v has exceeded its timeout by more than a second", p))
			}
		})
		err := h.Shutdown(ctx)
		late.Stop()
		if err == nil {
			f.checkReleased(h, "its shutdown")
		}
	}
	p.Kill(false)
	_ = h.Close()
	if h.machines.Load() != 0 { // it cannot sync
		f.Fail(plan.NoLeak, fmt.Sprintf("%v is closed, and %d of its state machines are not", p, h.machines.Load()))
	}
	return nil
}

func (f *fleet) checkReleased(h *host, after string) {
	if p := h.p; sleep(p.Dead, time.Millisecond) && !f.Plan.Pauses() && p.System.Open()+p.Host.Open() > 0 {
		f.Fail(plan.NoLeak, fmt.Sprintf("after %s, %v has %d open files and %d open connections", after, p, p.System.Open(), p.Host.Open()))
	}
}
