package serversim

import (
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/verify/engine"
	"github.com/seaworthy-raft/seaworthy/internal/verify/serversim/hardware"
	"github.com/seaworthy-raft/seaworthy/internal/verify/streams"
)

func (s *step) isolate() {
	var cuts engine.Undo
	for peer := range streams.Site(Slots) {
		if !s.is("inbound") {
			cuts.Add(s.world.Network.Cut(s.site(), peer))
		}
		if !s.is("outbound") {
			cuts.Add(s.world.Network.Cut(peer, s.site()))
		}
	}
	s.last(cuts...)
}

// isolate cuts a node off from its peers, until heal is called.
func (w *World) isolate(n *node) (heal func()) {
	var cuts engine.Undo
	for peer := range streams.Site(Slots) {
		cuts.Add(w.Network.Cut(streams.Site(n.slot), peer))
		cuts.Add(w.Network.Cut(peer, streams.Site(n.slot)))
	}
	return cuts.Run
}

func (s *step) cutLink() {
	w, others := s.world, s.cluster.others(s.node)
	if len(others) == 0 {
		return
	}

	other := anyOf(w, others)
	w.Logf("the link between %v and %v is cut", s.node, other)
	site := streams.Site(other.slot)
	s.last(w.impair(other.slot), w.Network.Cut(s.site(), site), w.Network.Cut(site, s.site()))
}

func (s *step) reset() {
	if s.hit.Conn != nil {
		s.hit.Conn.Break()
		return
	}

	w := s.world
	for until := w.Now() + s.For; w.Now() < until && w.Context().Err() == nil; {
		w.Network.Reset(s.site())
		s.hit.Begun()
		Sleep(w.Context(), time.Duration(1+w.IntN(300))*time.Millisecond)
	}
}

func (s *step) loseAnswers() {
	if s.is("muted") {
		defer s.world.Network.Mute(s.site())()
	}
	s.world.tearing.Add(1)
	s.last()
	s.world.tearing.Add(-1)
}

func (s *step) blackHole() {
	s.world.Network.BlackHole(s.site())
	s.last()
}

func (s *step) delay() {
	s.world.Network.Delay(s.site(), time.Duration(1+s.world.IntN(12))*25*time.Millisecond)
	s.last()
	s.world.Network.Delay(s.site(), 0)
}

func (s *step) throttle() {
	s.world.Network.Throttle(s.site(), 4<<10<<s.world.IntN(6))
	s.last()
	s.world.Network.Throttle(s.site(), 0)
}

// hold holds back about a third of the streams from and to a node.
func (s *step) hold() {
	r, clients := s.world.NewRandom(), s.is("clients-too")
	s.last(s.world.Network.Hold(func(c *streams.Conn) bool {
		from, to := c.Sites()
		return (from == s.site() || to == s.site()) && (clients || c.OnPort(peerPort)) && r.IntN(3) == 0
	}))
}

func (s *step) garble() { s.last(s.world.Network.Garble(s.site(), peerPort)) }

func (s *step) flakyNetwork() {
	f := hardware.Failure{Network: true, Extent: hardware.OtherSites, Odds: 2 << s.world.IntN(3)}
	if s.is("same-site") {
		f.Extent = hardware.SameSite
		f.Odds = 20
	}
	end := s.world.injector.Begin(f)

	s.world.Network.Reset(s.site()) // most sites belong to new connections
	s.last(end)
}
