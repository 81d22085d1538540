package serversim

import (
	"context"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/verify/engine"
	"github.com/seaworthy-raft/seaworthy/internal/verify/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/internal/verify/streams"
)

// churn causes one election after another. In most variants the same replica wins again, so that requests and messages
// of its earlier term find it leading.
func (c *Cluster) churn(s plan.Step) {
	w, first := c.world, c.target(plan.Leader)
	ctx, cancel := context.WithTimeout(w.Context(), min(s.For, 2*time.Second))
	defer cancel()
	if s.Variant%4 == 3 {
		c.reelect(first)
		return
	}
	for ctx.Err() == nil {
		other := c.target(w.IntN(60))
		switch s.Variant % 4 {
		case 0:
			c.requestTransfer(first, other)
			first = other
		case 1:
			c.requestTransfer(first, other)
			c.requestTransfer(other, first)
		case 2: // what a third member sends to the leader arrives two terms late
			late := streams.Site(c.target(w.IntN(60)).slot)
			release := w.Network.Hold(func(conn *streams.Conn) bool {
				from, to := conn.Sites()
				return from == late && from != streams.Site(other.slot) && to == streams.Site(first.slot) && conn.OnPort(peerPort)
			})
			Sleep(ctx, time.Duration(w.IntN(100))*time.Millisecond)
			c.requestTransfer(first, other)
			c.requestTransfer(other, first)
			Sleep(ctx, time.Duration(w.IntN(30))*time.Millisecond)
			release()
		}
		Sleep(ctx, time.Duration(1+w.IntN(80))*time.Millisecond)
	}
}

// requestTransfer asks a member, which need not lead, to have leadership transferred.
func (c *Cluster) requestTransfer(at, to *node) {
	if p := at.serving(); p != nil {
		c.world.Bounded("a transfer", 300*time.Millisecond, func(ctx context.Context) {
			_, _ = p.Server.SubmitTransfer(ctx, to.id) // any outcome will do
		})
	}
}

// reelect cuts all links until the leader has stepped down, and then restores its links first.
func (c *Cluster) reelect(leader *node) {
	w := c.world
	var others engine.Undo
	defer others.Run()
	for from := range streams.Site(Slots) {
		for to := range streams.Site(Slots) {
			if int(from) != leader.slot && int(to) != leader.slot {
				others.Add(w.Network.Cut(from, to))
			}
		}
	}
	heal := w.isolate(leader)
	Sleep(w.Context(), 650*time.Millisecond)
	heal()
	Sleep(w.Context(), 500*time.Millisecond)
}

// hold holds back about a third of the streams from and to a node: those of its peers or, in some variants, all.
func (w *World) hold(n *node, variant int) (release func()) {
	r, site := w.NewRandom(), streams.Site(n.slot)
	return w.Network.Hold(func(c *streams.Conn) bool {
		from, to := c.Sites()
		return (from == site || to == site) && (variant%3 == 0 || c.OnPort(peerPort)) && r.IntN(3) == 0
	})
}
