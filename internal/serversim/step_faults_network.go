package serversim

import (
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/engine"
	"github.com/seaworthy-raft/seaworthy/internal/engine/streams"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/damage"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/hardware"
)

func (s *Step) isolate() { s.last(s.world.cutOff(s.Node, !s.Is("outbound"), !s.Is("inbound"))) }

// Isolate cuts a node off from its peers, until heal is called.
func (w *World) Isolate(n *Node) (heal func()) { return w.cutOff(n, true, true) }

// strand is like Isolate, but what is sent meanwhile never arrives.
func (w *World) strand(n *Node) (heal func()) {
	heal = w.Isolate(n)
	w.Network.BlackHole(streams.Site(n.Slot))
	return heal
}

func (w *World) cutOff(n *Node, inbound, outbound bool) (heal func()) {
	var cuts engine.Undo
	for peer := range streams.Site(Slots) {
		if outbound {
			cuts.Add(w.Network.Cut(streams.Site(n.Slot), peer))
		}
		if inbound {
			cuts.Add(w.Network.Cut(peer, streams.Site(n.Slot)))
		}
	}
	return cuts.Run
}

func (s *Step) cutLink() {
	w, others := s.world, s.cluster.others(s.Node)
	if len(others) == 0 {
		return
	}

	other := AnyOf(w, others)
	w.Logf("the link between %v and %v is cut", s.Node, other)
	site := streams.Site(other.Slot)
	s.last(w.Impair(other.Slot), w.Network.Cut(s.site(), site), w.Network.Cut(site, s.site()))
}

func (s *Step) reset() {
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

func (s *Step) loseAnswers() {
	if s.Is("muted") {
		defer s.world.Network.Mute(s.site())()
	}
	s.world.tearing.Add(1)
	s.last()
	s.world.tearing.Add(-1)
}

func (s *Step) blackHole() {
	s.world.Network.BlackHole(s.site())
	s.last()
}

func (s *Step) delay() {
	s.world.Network.Delay(s.site(), time.Duration(1+s.world.IntN(12))*25*time.Millisecond)
	s.last()
	s.world.Network.Delay(s.site(), 0)
}

func (s *Step) throttle() {
	s.world.Network.Throttle(s.site(), 4<<10<<s.world.IntN(6))
	s.last()
	s.world.Network.Throttle(s.site(), 0)
}

// hold holds back about a third of the streams from and to a node.
func (s *Step) hold() {
	r, clients := s.world.NewRandom(), s.Is("clients-too")
	s.last(s.world.Network.Hold(func(c *streams.Conn) bool {
		from, to := c.Sites()
		return (from == s.site() || to == s.site()) && (clients || c.OnPort(peerPort)) && r.IntN(3) == 0
	}))
}

func (s *Step) garble() {
	w := s.world
	s.last(w.damage.Network().Begin(damage.Garbled), w.Network.Garble(s.site(), peerPort))
}

func (s *Step) flakyNetwork() {
	f := hardware.Failure{Network: true, Extent: hardware.OtherSites, Odds: 2 << s.world.IntN(3)}
	if s.Is("same-site") {
		f.Extent = hardware.SameSite
		f.Odds = 20
	}
	end := s.world.injector.Begin(f)

	s.world.Network.Reset(s.site()) // most sites belong to new connections
	s.last(end)
}
