package serversim

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/audit"
	"github.com/seaworthy-raft/seaworthy/internal/hosting"
	"github.com/seaworthy-raft/seaworthy/internal/system"
	"github.com/seaworthy-raft/seaworthy/internal/verify/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/server/multiraft"
)

// fleet is a run with Plan.Groups, in which each node is a machine with a multiraft.Host. This file runs the hosts,
// groups_operator.go has the procedures, groups_clients.go the requests, and groups_machine.go the state machine.
type fleet struct {
	*World
	nodes []*node // by slot

	// The world's lock guards the following fields.
	groups       []*group
	claimed      bool // by a procedure that concerns all groups
	incarnations map[core.ClusterID]*group
	wiped        []*node // at any time
	rolledBack   *node   // until it is rebuilt
	outage       bool    // see claimDown
	requests     plan.Requests
}

// host is a process that has started its multiraft.Host.
type host struct {
	*multiraft.Host
	p        *Process
	replicas map[*audit.Trail]*Replica // all that it has configured; the world's lock guards it
	machines atomic.Int32              // those that are open
	resuming chan struct{}             // a lock, which keeps watch from undoing a Stop
}

func (n *node) address() string { return n.member().Address }

// host returns the node's host if it is alive and is not frozen, or nil.
func (n *node) host() *host {
	if p := n.latest(); p != nil && p.Alive() && !p.execution.frozen() {
		return p.host.Load()
	}
	return nil
}

func (f *fleet) found() bool {
	f.incarnations = map[core.ClusterID]*group{}
	c := f.newCluster(Founded, nil, 1)
	for slot := range f.Plan.Hosts() {
		c.nodes = append(c.nodes, c.newNode(slot))
	}
	f.locked(func() { f.cluster, f.nodes = c, c.nodes })
	var steps sync.WaitGroup
	for _, n := range f.nodes {
		n.supervise()
	}
	for range f.Plan.Groups {
		steps.Go(func() { f.create(false) })
	}
	steps.Wait()
	return f.await("founding the groups", f.converged)
}

func (f *fleet) sets() (all []replicaSet) {
	for _, g := range f.live() {
		all = append(all, groupSet{f, g})
	}
	return all
}

func (f *fleet) startClients(ctx context.Context) { f.Go(func() { f.sendRequests(ctx) }) }

func (f *fleet) perform(procedures []plan.Step) {
	var steps sync.WaitGroup
	defer steps.Wait()
	for _, s := range procedures {
		if slices.Contains(plan.Procedures, s.Kind) {
			f.schedule(&steps, s, f.performShared)
			continue
		}
		steps.Go(func() {
			if Sleep(f.Context(), s.At) {
				defer f.disturb(allSlots...)()
				f.newStep(s).run()
			}
		})
	}
}

// performShared carries out a procedure that single clusters have too. To the procedures of groups it is a fault. Those
// may wait for it while they hold a claim, so it cannot wait for one, and is dropped if its group is busy.
func (f *fleet) performShared(planned plan.Step) {
	s := f.newStep(planned)
	if plan.RowOf(s.Kind).Target == plan.Replica {
		g := s.set.(groupSet).g
		if !f.tryClaim(g) {
			return
		}
		defer f.release(g)
	}
	defer f.impair(s.node.slot)()
	s.run()
}

func (f *fleet) awaitRecovery() {
	f.await("convergence", f.converged)
	f.Network.ExpireHalfOpen()
	f.await("settling", f.settled)
	f.awaitIdle()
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
	h := &host{p: p, replicas: map[*audit.Trail]*Replica{}, resuming: make(chan struct{}, 1)}
	h.Host, err = multiraft.Start(multiraft.Config{Cluster: p.config.Cluster, Dir: p.Dir(), Address: p.config.Address,
		Listener: p.Secrets.Listen(p.Host.Listen(p.peerAddress), true), Dial: p.DialTLS, Logger: p.Logger,
		LogMemoryBytes: logMemoryBytes, Configure: func(name string, c *server.Config) error { return f.configure(h, name, c) }})
	if err != nil {
		f.checkReleased(h, "a failed start")
		return p.unlessKilled(err)
	}
	p.host.Store(h)
	f.Go(func() { f.watch(h) })
	f.Go(func() { f.createAgain(h) })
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
		for _, g := range f.all() {
			// A Replace that fails brings the replica back.
			if was := f.read(g).replicas[p.Slot]; !slices.Contains(h.Groups(), g.name) && p.Alive() && f.read(g).restored == nil {
				f.locked(func() { g.replicas[p.Slot].gone = was.ran })
			}
		}
		var st multiraft.Status
		p.Bounded("Status", time.Second, func(ctx context.Context) { st = h.Status(ctx) })
		for _, problem := range st.Attention {
			g := f.named(problem.Group)
			var rolledBack bool
			f.locked(func() { rolledBack = f.rolledBack == p.node })
			if g == nil || rolledBack { // the step has its own checks
				continue
			}
			_, err := h.Group(g.name)
			switch {
			case p.terminated.Err() != nil:
			case problem.Kind == "diverged":
				f.Fail(plan.Agreement, fmt.Sprintf("%v reports %+v", p, problem))
			case problem.Kind != "failed" || err == nil:
			case strings.Contains(problem.Detail, "under a new id. To use this directory"): // a restart has preceded its deletion
			case strings.Contains(problem.Detail, "was used before or removed"): // its move was redirected before its first entry
			case strings.Contains(problem.Detail, "the plan refuses"):
			case errors.Is(err, server.ErrDirectory) || !p.system.Faulted() && !f.read(g).everHalted:
				f.Fail(plan.NoHalt, fmt.Sprintf("%v reports %+v", p, problem))
			default:
				h.resuming <- struct{}{}
				if now := f.read(g); !now.replicas[p.Slot].paused && !now.halted {
					p.Bounded("Resume", time.Second, func(ctx context.Context) { f.Logf("%v resumes %v: %v", p, g, h.Resume(ctx, g.name)) })
				}
				<-h.resuming
			}
		}
	}
}

// converged returns nil if each group serves on exactly the hosts that the operator expects, and has left all others.
func (f *fleet) converged(ctx context.Context) error {
	for _, g := range f.all() {
		if err := f.groupConverged(ctx, g); err != nil {
			return err
		}
	}
	return nil
}

func (f *fleet) groupConverged(ctx context.Context, g *group) error {
	want := f.read(g)
	for _, n := range f.nodes {
		h := n.host()
		if h == nil {
			return fmt.Errorf("%v is down", n)
		}
		if want.removing || !slices.Contains(want.hosts, n) {
			files, _ := h.p.system.ReadDir(filepath.Join(h.p.Dir(), "groups", g.name))
			if slices.Contains(h.Groups(), g.name) || len(files) > 0 {
				return fmt.Errorf("%v still has a replica of %v", n, g)
			}
			aside, _ := h.p.system.ReadDir(filepath.Join(h.p.Dir(), "groups", "_removed"))
			kept := slices.ContainsFunc(aside, func(e system.Entry) bool { return strings.HasPrefix(e.Name, g.name+".") })
			if r := want.replicas[n.slot]; r.ran != 0 && !r.wiped && !kept {
				return fmt.Errorf("%v has not set its replica of %v aside", n, g)
			}
		} else if got, err := f.members(ctx, h, g); err != nil {
			return fmt.Errorf("%v at %v: %w", g, n, err)
		} else if !slices.Equal(got, want.hosts) {
			return fmt.Errorf("%v has %v on %v, want %v", n, g, got, want.hosts)
		}
	}
	return nil
}

// members returns the hosts of a group's voters, in the order of their slots. It fails while the membership changes.
func (f *fleet) members(ctx context.Context, h *host, g *group) (hosts []*node, _ error) {
	s, err := h.Group(g.name)
	if err == nil {
		err = f.query(ctx, h, g, server.Linearizable)
	}
	if err != nil {
		return nil, err
	}
	st, err := s.Status(ctx)
	c := &st.Configuration
	for _, n := range f.nodes {
		for _, id := range c.Voters {
			if c.Member(id).Address == n.address() {
				hosts = append(hosts, n)
			}
		}
	}
	if err == nil && (len(c.Learners)+len(c.Outgoing) > 0 || c.Index > st.Commit) {
		err = fmt.Errorf("its membership is still changing: %+v", *c)
	}
	return hosts, err
}

// slowDiskTimeouts is the number of election timeouts for which an idle replica may decline leadership after a slow
// write. The core estimates a write at ten timeouts at most, halves the estimate every twenty, and accepts half of one.
const slowDiskTimeouts = 5 * 20

// unfitDelay returns how long the leader s may have to wait until its followers accept leadership.
func unfitDelay(ctx context.Context, s *server.Server) time.Duration {
	settings, err := s.Settings(ctx)
	if err != nil {
		return 0
	}
	return slowDiskTimeouts * time.Duration(settings.ElectionTicks) * s.Tick()
}

// settled returns nil if all groups accept writes, their leaders are spread, and the hosts report exactly that.
func (f *fleet) settled(ctx context.Context) error {
	Sleep(ctx, 300*time.Millisecond) // spreading takes seconds
	var leading [Slots]int
	want := map[string][]string{}
	for _, n := range f.nodes {
		h := n.host()
		if h == nil {
			return fmt.Errorf("%v is down", n)
		}
		st := h.Status(ctx)
		st.Attention = slices.DeleteFunc(st.Attention, func(p multiraft.Problem) bool {
			return p.Kind == "fenced" && f.named(p.Group).original != nil
		})
		if leading[n.slot] = st.Leading; len(st.Attention) > 0 || st.Groups != len(h.Groups()) || st.Running != st.Groups ||
			st.JournalBypassed && !h.p.system.Faulted() || st.WriteMetrics(io.Discard) != nil {
			return fmt.Errorf("%v reports %+v", n, st)
		}
	}
	for _, g := range f.live() {
		hosts := f.read(g).hosts
		for _, n := range hosts {
			s, err := n.host().Group(g.name)
			if err != nil {
				return err
			} else if held := hosting.EnvOf(s).Audit.Held(); len(held) > 0 {
				return fmt.Errorf("%v at %v still holds memory for %v", g, n, held)
			}
			if st, _ := s.Status(ctx); st.Leader == st.ID && slices.ContainsFunc(hosts, func(m *node) bool { return leading[m.slot]+2 <= leading[n.slot] }) {
				err := fmt.Errorf("the hosts lead %v groups, and %v keeps %v, which is on %v", leading[:len(f.nodes)], n, g, hosts)
				return delayedError{err, unfitDelay(ctx, s)}
			}
		}
		want[g.name] = slices.Sorted(slices.Values(addresses(hosts)))
	}
	for _, g := range f.live() {
		hosts := f.read(g).hosts
		if err := f.probe(ctx, g); err != nil {
			return err
		} else if g.original != nil {
			if err := f.pick(f.nodes).host().Create(ctx, g.name, addresses(g.founders)...); err != nil {
				return fmt.Errorf("the creation of the restored %v: %w", g, err)
			}
		} else if err := hosts[0].host().Create(ctx, g.name, addresses(f.nodes)...); !errors.Is(err, multiraft.ErrExists) {
			f.Fail(plan.Refusals, fmt.Sprintf("%v answers the creation of %v with other founders with %v", hosts[0], g, err))
		}
	}
	got, err := f.nodes[f.IntN(len(f.nodes))].host().Placement(ctx, addresses(f.nodes)...)
	if err != nil || !maps.EqualFunc(got, want, slices.Equal) {
		return fmt.Errorf("the placement is %v (%v), want %v", got, err, want)
	}
	return nil
}

func addresses(nodes []*node) (all []string) {
	for _, n := range nodes {
		all = append(all, n.address())
	}
	return all
}
