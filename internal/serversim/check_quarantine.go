package serversim

import (
	"context"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/engine"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/server"
)

func (n *Node) monitorQuarantine(ctx context.Context, corrupter Corrupter) {
	for Sleep(ctx, 2*compareInterval) {
		n.checkQuarantine(ctx, corrupter)
	}
}

// checkQuarantine reports a violation if the node serves from a state that it has found to be wrong.
func (n *Node) checkQuarantine(ctx context.Context, corrupter Corrupter) {
	p := n.serving()
	if p == nil || !p.Wrong.Load() || (!p.startedMarked && !p.IsOutvoted()) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, AttemptTimeout)
	defer cancel()
	served := p.serves(ctx)
	if served == "" {
		served = corrupter.Serves(ctx, p)
	}
	if served != "" && p.Wrong.Load() && p.Alive() {
		p.world.Fail(plan.Agreement, fmt.Sprintf("%v has been quarantined and is still wrong, but has served %s", p, served))
	}
}

// CheckQuarantined reports a violation if a replica serves from a state that it has found to be wrong, or doubts.
func (r *Replica) CheckQuarantined() {
	if !r.IsOutvoted() {
		r.checkDoubt()
		return
	}

	ctx, cancel := context.WithTimeout(r.open, AttemptTimeout)
	defer cancel()
	if served := r.serves(ctx); served != "" && r.Wrong.Load() && r.Alive() {
		r.world.Fail(plan.Agreement, fmt.Sprintf("%v has been quarantined and is still wrong, but has served %s", r, served))
	}
}

// IsOutvoted reports whether the replica is quarantined, and not only in doubt.
func (r *Replica) IsOutvoted() bool {
	d := r.Server.Divergence()
	return d.Stopped && !d.InDoubt
}

// checkDoubt reports a violation if a replica answers a client while its state is in doubt.
func (r *Replica) checkDoubt() {
	before := r.Server.Divergence()
	if !before.InDoubt {
		return
	}

	ctx, cancel := context.WithTimeout(r.open, AttemptTimeout)
	defer cancel()
	served := r.servesClients(ctx)
	// A doubt that has ended and begun again in between has left a later agreement.
	if after := r.Server.Divergence(); served != "" && after.InDoubt && after.Verified == before.Verified {
		r.world.Fail(plan.Agreement, fmt.Sprintf("%v is in doubt about its state, but has served %s", r, served))
	}
}

// serves returns the name of a call that the replica has answered from its state, or "".
func (r *Replica) serves(ctx context.Context) string {
	if served := r.servesClients(ctx); served != "" {
		return served
	}
	if _, err := r.Server.Backup(ctx, io.Discard); err == nil {
		return "a backup"
	}
	return ""
}

// servesClients is like serves, but leaves out backups.
func (r *Replica) servesClients(ctx context.Context) string {
	for _, level := range []server.Level{server.Stale, server.Lease, server.Linearizable} {
		if _, err := r.Server.Read(ctx, nil, level); err == nil {
			return fmt.Sprint("a read at level ", level)
		}
	}
	if r.Server.Barrier(ctx) == nil {
		return "a barrier"
	}
	return ""
}

// duringQuarantine carries out what the operator does before the repair of n. A damaged state halts its replica when it
// is read, so only a diverged one meets the procedures that need all members.
func (c *Cluster) duringQuarantine(n *Node, s *Step, damaged bool) {
	w, healthy := c.world, c.others(n)[0]
	if w.IntN(4) != 0 { // the error reaches the disk
		n.attempt((*Replica).TakeSnapshot)
	}
	episodes := []func(){
		func() { Sleep(w.Context(), min(s.For, time.Second)) },
		func() { n.restartQuarantined(Ending(w.IntN(3))) },
		func() { c.repairWithoutQuorum(n) },
	}
	if !damaged {
		episodes = append(episodes,
			func() { c.leadAsLastResort(n) },
			func() { c.overwrite(w.workload.(Corrupter)) },
			func() { c.join(1, true) },
			func() {
				c.join(1, true)
				if len(c.Members()) > 3 {
					c.remove(n, w.IntN(2) == 0)
				}
			},
			func() { s.Then(plan.Restore, healthy, s.For) },
			func() { c.recoverSeveral(healthy, []*Node{n}[:w.IntN(2)], false) },
		)
	}
	episodes[w.IntN(len(episodes))]()
	if w.IntN(2) == 0 && !c.Ended() && slices.Contains(c.Members(), n) {
		w.Logf("operator: %v restarts without the comparison", n)
		n.reconfigure(func(c *server.Config) { c.CompareInterval = -1 })
		n.restartQuarantined(Ending(w.IntN(3)))
	}
}

// restartQuarantined restarts the node. In between, the operator tries to found a new history on its state.
func (n *Node) restartQuarantined(how Ending) {
	w := n.cluster.world
	start := n.Down(how)
	if voters := []core.ReplicaID{n.id, n.cluster.others(n)[0].id}; n.isMarked() {
		n.MustRefuse("a recovery from a diverged state", rescueWith(voters[:1+w.IntN(2)]...))
	}
	start()
	Sleep(w.Context(), time.Second)
}

// repairWithoutQuorum asks for repairs while the cluster needs the node for its quorum, and for two at once.
func (c *Cluster) repairWithoutQuorum(n *Node) {
	w := c.world
	defer w.DisturbAll()()
	others := c.others(n)
	for _, other := range others[:len(others)/2] {
		defer other.Down(Kill)()
	}
	Sleep(w.Context(), time.Second)
	var both sync.WaitGroup
	both.Go(func() { n.attempt((*Replica).Repair) })
	n.attempt((*Replica).Repair)
	both.Wait()
}

// leadAsLastResort leaves the node with peers that lack entries which it has compacted. Only the node can win an
// election then, and it must not send them its state.
func (c *Cluster) leadAsLastResort(n *Node) {
	w := c.world
	defer w.DisturbAll()()
	others := c.others(n)
	behind := others[:len(others)/2]
	var back engine.Undo
	for _, other := range behind {
		back.Add(other.Down(Kill))
	}
	Sleep(w.Context(), 2*time.Second)
	n.attempt((*Replica).TakeSnapshot)
	for _, other := range others {
		if !slices.Contains(behind, other) {
			defer other.Down(Kill)()
		}
	}
	back.Run()
	Sleep(w.Context(), 3*time.Second)
}
