package serversim

import (
	"context"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/verify/engine"
	"github.com/seaworthy-raft/seaworthy/internal/verify/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/internal/verify/streams"
)

// elections causes one election after another. In most forms the same replica wins again, so that requests and messages
// of its earlier term find it leading.
func (s *step) elections() {
	w := s.world
	first := w.target(s.set, plan.Leader)
	ctx, cancel := context.WithTimeout(w.Context(), min(s.For, 2*time.Second))
	defer cancel()
	if s.is("reelection") {
		w.reelect(first)
		return
	}
	for ctx.Err() == nil {
		other := anyOf(w, s.set.members())
		switch {
		case s.is("rotating"):
			s.requestTransfer(first, other)
			first = other
		case s.is("back-and-forth"):
			s.requestTransfer(first, other)
			s.requestTransfer(other, first)
		case s.is("late-messages"): // what a third member sends to the leader arrives two terms late
			late := streams.Site(anyOf(w, s.set.members()).slot)
			release := w.Network.Hold(func(conn *streams.Conn) bool {
				from, to := conn.Sites()
				return from == late && from != streams.Site(other.slot) && to == streams.Site(first.slot) && conn.OnPort(peerPort)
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
func (s *step) requestTransfer(at, to *node) {
	r, target := s.set.replicaAt(at), s.set.replicaAt(to)
	if r == nil || target == nil {
		return
	}
	r.Bounded("a transfer", 300*time.Millisecond, func(ctx context.Context) {
		_ = r.submitTransfer(ctx, target.config.ID) // any outcome will do
	})
}

// reelect cuts all links until the leader has stepped down, and then restores its links first.
func (w *World) reelect(leader *node) {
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
