package serversim

import (
	"bytes"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/engine"
	"github.com/seaworthy-raft/seaworthy/internal/engine/streams"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
)

// aimTime returns how long a step waits for its moment.
func (w *World) aimTime() time.Duration {
	if w.Plan.Short != "" { // enough for an election
		return 4 * w.Plan.ElectionTimeout()
	}
	return 2 * time.Second
}

// strike injects a fault: at once, or at its moment if that comes in time.
func (w *World) strike(planned plan.Step) {
	switch {
	case plan.Frequent(planned.On): // its moment lies within the requests
		w.volley()
	case planned.At > 0:
		w.rushClients()
	}
	s := w.NewStep(planned)
	if s.On == "" {
		s.Run()
		return
	}

	site := engine.AnySite
	if plan.Frequent(s.On) || s.Target != plan.Leader {
		site = s.site()
	}
	w.Strike(planned, site, w.aimTime(), func(h engine.Hit) {
		s.cluster = w.current()
		members := s.cluster.Members()
		i := slices.IndexFunc(members, func(n *Node) bool { return n.Slot == int(h.Site) })
		if i < 0 || w.Context().Err() != nil {
			return
		}

		s.Node = members[i]
		s.hit = h
		w.Logf("%v has reached the moment %s", s.Node, s.On)
		s.Run()
	})
}

// Reach announces a moment, and returns once any fault that has waited for it is in effect.
func (p *Process) Reach(m plan.Moment) {
	if m != "" && p.Alive() {
		p.world.Reach(m, streams.Site(p.Slot), nil)
	}
}

// tap announces the moments of the network. It is a streams.Tap.
func (w *World) tap(c *streams.Conn, b []byte) (n int, then func()) {
	from, to := c.Sites()
	if len(b) == helloBytes && from < Slots && bytes.HasPrefix(b, []byte(helloMagic)) && b[helloKindAt] == helloAsk {
		w.locked(func() { w.hellos[from] = bytes.Clone(b) })
		w.checkCaller(int(from), b)
	}
	if c.Writes() < 3 && from < Slots && to < Slots {
		w.checkIntroduction(c, b)
	}
	if odds := w.tearOdds(from, to); odds > 0 && len(b) > 0 && w.IntN(odds) == 0 {
		return len(b) - 1 - w.IntN(2)*w.IntN(len(b)), c.Break // often at the end, after any header
	}
	if !w.Aiming() || len(b) == 0 {
		return 0, nil
	}
	moment := plan.ClientByte
	if c.OnPort(peerPort) {
		moment = plan.PeerByte
	}
	for _, site := range []streams.Site{from, to} {
		if site >= Slots {
			continue
		}
		if moment == plan.PeerByte && c.Writes() < 2 { // a hello or an introduction
			if _, then = w.Count(plan.Handshake, site, 1, c); then != nil {
				return min(w.IntN(2*len(b)), len(b)), then
			}
		}
		if n, then = w.Count(moment, site, len(b), c); then != nil {
			break
		}
	}
	return n, then
}

// tearOdds returns n if one in n writes from one site to another breaks off, or zero if none does.
func (w *World) tearOdds(from, to streams.Site) int {
	switch {
	case to == frailSite && !w.Ending():
		return 5
	case w.tearing.Load() == 0 || from >= Slots:
		return 0
	case to == clientSite:
		return 2 + w.IntN(2)
	case to < Slots:
		return 200
	}
	return 0
}
