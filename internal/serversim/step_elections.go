package serversim

import (
	"context"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/engine"
	"github.com/seaworthy-raft/seaworthy/internal/engine/streams"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
)

// elections causes one election after another. In most forms the same replica wins again, so that requests and messages
// of its earlier term find it leading.
func (s *Step) elections() {
	w := s.world
	first := w.target(s.set, plan.Leader)
	ctx, cancel := context.WithTimeout(w.Context(), min(s.For, 2*time.Second))
	defer cancel()
	if s.Is("reelection") {
		w.reelect(first)
		return
	}
	for ctx.Err() == nil {
		other := AnyOf(w, s.set.Members())
		switch {
		case s.Is("rotating"):
			s.requestTransfer(first, other)
			first = other
		case s.Is("back-and-forth"):
			s.requestTransfer(first, other)
			s.requestTransfer(other, first)
		case s.Is("late-messages"): // what a third member sends to the leader arrives two terms late
			late := streams.Site(AnyOf(w, s.set.Members()).Slot)
			release := w.Network.Hold(func(conn *streams.Conn) bool {
				from, to := conn.Sites()
				return from == late && from != streams.Site(other.Slot) && to == streams.Site(first.Slot) && conn.OnPort(peerPort)
			})
			Sleep(ctx, time.Duration(w.IntN(100))*time.Millisecond)
			s.requestTransfer(first, other)
			s.requestTransfer(other, first)
			Sleep(ctx, time.Duration(w.IntN(30))*time.Millisecond)
			release()
		}
		Sleep(ctx, time.Duration(1+w.IntN(80))*time.Millisecond)
	}
}

// requestTransfer asks a member, which need not lead, to have leadership transferred.
func (s *Step) requestTransfer(at, to *Node) {
	r, target := s.set.ReplicaAt(at), s.set.ReplicaAt(to)
	if r == nil || target == nil {
		return
	}
	r.Bounded("a transfer", 300*time.Millisecond, func(ctx context.Context) {
		_ = r.submitTransfer(ctx, target.Config.ID) // any outcome will do
	})
}

// reelect cuts all links until the leader has stepped down, and then restores its links first.
func (w *World) reelect(leader *Node) {
	var others engine.Undo
	defer others.Run()
	for from := range streams.Site(Slots) {
		for to := range streams.Site(Slots) {
			if int(from) != leader.Slot && int(to) != leader.Slot {
				others.Add(w.Network.Cut(from, to))
			}
		}
	}
	heal := w.Isolate(leader)
	Sleep(w.Context(), 650*time.Millisecond)
	heal()
	Sleep(w.Context(), 500*time.Millisecond)
}
