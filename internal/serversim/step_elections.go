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
		case s.Is("late-messages"):
			s.reelectUnheard(first)
		}
		if w.Plan.Short != "" && w.IntN(2) == 0 { // each election costs a volley
			return
		}
		Sleep(ctx, time.Duration(1+w.IntN(80))*time.Millisecond)
	}
}

// reelectUnheard moves leadership away and back. What a third member and the leader tell each other arrives two terms late.
func (s *Step) reelectUnheard(leader *Node) {
	w, others := s.world, Without(s.set.Members(), leader)
	if len(others) < 2 {
		return
	}
	late := AnyOf(w, others)
	other := AnyOf(w, Without(others, late))
	late.noteStruck()

	defer w.Network.Cut(streams.Site(late.Slot), streams.Site(leader.Slot))()
	if w.IntN(2) == 0 {
		defer w.Network.Cut(streams.Site(leader.Slot), streams.Site(late.Slot))()
	}
	w.volley()
	Sleep(w.Context(), 2*w.CommitTime())
	s.requestTransfer(leader, other)
	Sleep(w.Context(), time.Duration(w.IntN(int(3*(w.CommitTime()+DefaultTick)))))
	s.requestTransfer(other, leader)
	Sleep(w.Context(), time.Duration(w.IntN(int(3*w.CommitTime())+1)))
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
