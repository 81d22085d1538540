package serversim

import (
	"context"
	"fmt"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/verify/serversim/hardware"
	"github.com/seaworthy-raft/seaworthy/internal/verify/serversim/plan"
)

func (s *step) diskStall() { s.last(s.node.currentDisk().Begin(hardware.Stalled)) }

func (s *step) diskFull() {
	shortage := hardware.Full
	if s.is("copy-on-write") {
		shortage = hardware.FullCopyOnWrite
	}
	defer s.node.currentDisk().Begin(shortage)()

	if s.is("backlog") && s.On == "" {
		s.node.outgrowSegments()
	}
	s.last(s.node.checkReportsFullDisk)
}

func (s *step) descriptors() {
	if s.is("sockets-too") {
		defer s.world.Network.Exhaust(s.site())()
	}
	s.last(s.node.currentDisk().Begin(hardware.NoDescriptors))
}

func (s *step) diskError() {
	w, n, disk := s.world, s.node, s.node.currentDisk()
	if p := n.serving(); p != nil && w.Plan.Durable && s.On == "" && s.is("state-sync") {
		for range 2 { // a snapshot without data omits the last entry
			p.writeOnce()
		}
		p.syncFails.Store(true)
		w.attempt(n, takeSnapshot)
		n.down(kill)() // the next start shows whether the log has relied on the Sync
		return
	}

	within := 30
	if s.On != "" {
		within = 2
	}
	disk.FailAfter(1 + w.IntN(within))
	s.last()
	disk.FailAfter(0)
}

// checkIdentities reports a violation if a step has left an identity file behind its replica.
func (n *node) checkIdentities() {
	for _, r := range n.cluster.world.replicas() {
		if r.process.node == n && r.trail.Unsaved() && r.Alive() {
			r.world.Fail(plan.Durability, fmt.Sprintf("%v relies on facts that its identity file lacks", r))
		}
	}
}

// outgrowSegments stalls the node's disk until more writes wait than its log has allocated, so that the space ends
// within one batch.
func (n *node) outgrowSegments() {
	w, p := n.cluster.world, n.serving()
	store, ok := w.workload.(Store)
	if !ok || p == nil || w.ReadOnly() {
		return
	}
	defer p.disk.Begin(hardware.Stalled)()
	if leader := n.cluster.target(plan.Leader).serving(); leader != nil {
		leader.Bounded("a write", 300*time.Millisecond, func(ctx context.Context) {
			for i := 0; i < 5 && store.Fill(ctx, leader, int(p.system.SegmentBytes()*2/3)) == nil; i++ {
			}
		})
	}
}

// checkReportsFullDisk reports a violation if the log or a snapshot has lacked space for a while, and the replica's
// status does not say so.
func (n *node) checkReportsFullDisk() {
	w, p := n.cluster.world, n.serving()
	if p == nil || p.spared.Swap(false) || p.system.RefusedFor() < time.Second {
		return
	}
	if st, err := p.Server.Status(w.Context()); err == nil && !st.Disk.Full && p.system.RefusedFor() >= time.Second {
		w.Fail(plan.TruthfulAnswers, fmt.Sprintf("%v has lacked disk space for %v, and does not report it", n, p.system.RefusedFor()))
	}
}
