package short

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"syscall"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/internal/engine/kernel"
	"github.com/seaworthy-raft/seaworthy/internal/engine/streams"
	"github.com/seaworthy-raft/seaworthy/internal/serversim"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/hardware"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/verify/caller"
)

// strike carries out a step, and returns when it has ended.
func (r *run) strike(s plan.Step) {
	n := r.leader.Load()
	if nodes := r.started(); s.Target != plan.Leader {
		n = nodes[s.Target%len(nodes)]
	}
	r.struck.Store(n)
	r.Logf("%s at %v for %v", plan.Name(s), n, s.For)
	ctx, cancel := context.WithTimeout(r.Context(), s.For)
	defer cancel()

	switch s.Kind {
	case plan.Crash, plan.PowerLoss:
		defer n.down(s.Kind == plan.PowerLoss)()
	case plan.Wipe:
		defer r.wipe(n)()
	case plan.Blackout:
		for _, n := range r.started() { // any majority may be the first to return
			time.AfterFunc(rand.N(s.For+1), n.down(true))
		}
	case plan.Restart:
		_, release := n.hold()
		defer release()
		_ = n.call(func(p *process) error { return p.shutDown(plan.Is(s, "resign-first")) })
	case plan.Freeze:
		p, release := n.hold()
		defer release()
		if p != nil {
			p.goroutines.SetFrozen(true)
			defer p.goroutines.SetFrozen(false)
		}
	case plan.Lag:
		r.lagging.Add(1)
		defer r.lagging.Add(-1)
	case plan.SlowApply:
		_ = n.call(func(p *process) error { return p.server.State(ctx, func(replica.StateMachine) { <-ctx.Done() }) })

	case plan.Isolate:
		for _, peer := range r.nodes {
			if !plan.Is(s, "inbound") {
				defer r.Network.Cut(n.site, peer.site)()
			}
			if !plan.Is(s, "outbound") {
				defer r.Network.Cut(peer.site, n.site)()
			}
		}
	case plan.CutLink:
		peer := r.otherThan(n)
		defer r.Network.Cut(n.site, peer.site)()
		defer r.Network.Cut(peer.site, n.site)()
	case plan.Hold:
		defer r.Network.Hold(func(c *streams.Conn) bool {
			from, to := c.Sites()
			return (from == n.site || to == n.site) && oneIn(3)
		})()
	case plan.Reset:
		r.Network.Reset(n.site)
	case plan.LoseAnswers:
		if plan.Is(s, "muted") {
			defer r.Network.Mute(n.site)()
		}
		r.tearing.Add(1)
		defer r.tearing.Add(-1)

	case plan.DiskStall:
		defer n.disk.Begin(hardware.Stalled)()
	case plan.DiskFull:
		defer n.disk.Begin(hardware.Full)()
	case plan.DiskError:
		defer r.injector.Begin(hardware.Failure{Disk: n.disk, Err: syscall.EIO, Extent: hardware.Once, Odds: 3})()

	case plan.Elections:
		r.reelect()
	case plan.Transfer:
		n.transfer(ctx, r.otherThan(r.leader.Load()))
	case plan.Snapshot:
		_ = n.call(func(p *process) error {
			_, err := p.server.Snapshot(ctx)
			return err
		})
	case plan.Join:
		r.join()
	case plan.Remove:
		outcome := r.change(core.Operation{Kind: confchange.Remove, ID: n.id})
		r.locked(func() { n.removed = either(n.removed, outcome) })
	case plan.Demote:
		r.change(core.Operation{Kind: confchange.Demote, ID: n.id})
		defer r.change(core.Operation{Kind: confchange.Promote, ID: n.id})
	}
	<-ctx.Done()
}

// reelect moves leadership away and back. What a third member and the leader tell each other arrives two terms late.
func (r *run) reelect() {
	leader := r.leader.Load()
	late := r.otherThan(leader)
	other := r.otherThan(leader, late)
	r.struck.Store(late)
	defer r.Network.Cut(late.site, leader.site)()
	if oneIn(2) {
		defer r.Network.Cut(leader.site, late.site)()
	}

	ctx, cancel := context.WithTimeout(r.Context(), 5*election)
	defer cancel()
	r.volley()
	r.sleep(2 * r.plan.Pause)
	leader.transfer(ctx, other)
	r.sleep(rand.N(3 * (r.plan.Pause + tick)))
	other.transfer(ctx, leader)
	r.sleep(rand.N(3 * r.plan.Pause))
}

// otherThan returns a node that is not among the given ones, if there is one.
func (r *run) otherThan(nodes ...*node) *node {
	others := slices.DeleteFunc(slices.Clone(r.started()), func(n *node) bool { return slices.Contains(nodes, n) })
	if len(others) == 0 {
		return nodes[0]
	}
	return pick(others...)
}

// shutDown stops a replica, either in the order of kvd, or while its clients are still being served.
func (p *process) shutDown(resignFirst bool) error {
	ctx, cancel := context.WithTimeout(p.alive, pick(0, between(time.Millisecond, 8*election)))
	defer cancel()
	if resignFirst { // the stop continues after a timeout
		_ = p.server.Resign(ctx)
		if p.frontend != nil {
			_ = p.frontend.Drain(ctx)
		}
	}
	return p.server.Shutdown(ctx)
}

func (n *node) transfer(ctx context.Context, to *node) {
	err := n.call(func(p *process) error {
		_, err := p.server.SubmitTransfer(ctx, to.id)
		return err
	})
	n.run.Logf("a transfer to %v at %v: %v", to, n, err)
}

func (r *run) join() {
	if used := int(r.used.Add(1)); used <= len(r.nodes) {
		n := r.nodes[used-1]
		go n.supervise()
		outcome := r.change(core.Operation{Kind: confchange.AddVoter, ID: n.id, Address: n.address()})
		r.locked(func() { n.added = outcome })
	}
}

// addLearner adds a learner that never starts. Like a word, it shows in the end whether the call has taken effect.
func (r *run) addLearner() {
	n := &node{id: core.ReplicaID(len(r.nodes) + int(r.words.Add(1))), removed: caller.Refused}
	n.added = r.change(core.Operation{Kind: confchange.AddLearner, ID: n.id, Address: fmt.Sprint("192.0.2.100:", n.id)})
	r.locked(func() { r.learners = append(r.learners, n) })
}

func (r *run) change(op core.Operation) caller.Outcome {
	ctx, cancel := r.deadline()
	defer cancel()
	n := r.anyNode()
	err := n.call(func(p *process) error {
		_, err := p.server.SubmitChange(ctx, core.Change{Operations: []core.Operation{op}})
		return err
	})
	r.Logf("%v %d at %v: %v", op.Kind, op.ID, n, err)
	return outcomeOf(err)
}

// awaitMembers waits for the last membership change to complete, and checks the answers to all of them.
func (r *run) awaitMembers() (members core.Configuration) {
	r.await("a leader with a settled membership", func(ctx context.Context) error {
		return r.anyNode().call(func(p *process) error {
			if err := p.server.Barrier(ctx); err != nil {
				return err
			}
			st, err := p.server.Status(ctx)
			members = st.Configuration
			settled := !members.IsJoint() && len(members.Planned) == 0 && members.Index <= st.Applied
			return cmp.Or(err, unless(settled && p.server.Leadership().Leads, fmt.Sprintf("%v has %+v", p.node, members)))
		})
	})

	for _, n := range slices.Concat(r.started(), r.learners) {
		mustBeIn := n.added == caller.Acknowledged && n.removed == caller.Refused
		mustBeOut := n.added == caller.Refused || n.removed == caller.Acknowledged
		if in := members.Has(n.id); (in && mustBeOut) || (!in && mustBeIn) {
			r.Fail(plan.TruthfulAnswers, fmt.Sprintf("the answers to the changes of %v contradict the membership %+v", n, members))
		}
	}
	return members
}

// pause implements kernel.Options.Pause.
func (r *run) pause(*kernel.Process) time.Duration {
	if r.lagging.Load() > 0 && oneIn(50) && serversim.InProduct() {
		return between(election/1000, election/3)
	}
	return 0
}

// tear is a streams.Tap. It breaks off answers to clients, and a few of those that peers give each other.
func (r *run) tear(c *streams.Conn, b []byte) (int, func()) {
	from, to := c.Sites()
	odds := 0
	switch {
	case to == watchSite && !r.healed.Load():
		odds = 5
	case to == clientSite && r.tearing.Load() > 0:
		odds = 3
	case from < clientSite && r.tearing.Load() > 0:
		odds = 200
	}
	if odds == 0 || len(b) == 0 || !oneIn(odds) {
		return 0, nil
	}
	return max(0, len(b)-pick(rand.IntN(8), rand.IntN(len(b)))), c.Break // often near the end, after any header
}
