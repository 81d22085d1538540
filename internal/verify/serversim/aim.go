package serversim

import (
	"bytes"
	"context"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/verify/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/internal/verify/streams"
)

// Most windows in which a fault matters last microseconds, and a fault at a random time rarely falls into one. An aimed
// fault waits for a moment instead, and the goroutine that reaches the moment waits for the fault.

// aimTime is how long a step waits for its moment.
const aimTime = 2 * time.Second

// peerPort is the port of every peer address.
const peerPort = ":7000"

// An aim is a step that waits for its moment.
type aim struct {
	moment plan.Moment
	slot   int // or anySlot
	left   int // occurrences, or bytes
	hits   chan hit
}

const anySlot = -1

// A hit is the moment that an aim has waited for.
type hit struct {
	slot  int
	conn  *streams.Conn // that has reached it, or nil
	begun func()        // lets the goroutine that has reached it continue
}

// strike injects a fault at its moment, if that comes in time.
func (w *World) strike(s plan.Step) {
	a := &aim{moment: s.On, slot: anySlot, left: max(s.Count, 1), hits: make(chan hit, 1)}
	if s.On.Frequent() || s.Target != plan.Leader {
		a.slot = w.current().target(s.Target).slot
	}
	w.locked(func() { w.aims = append(w.aims, a) })
	w.aiming.Add(1)
	defer w.aiming.Add(-1)
	ctx, cancel := context.WithTimeout(w.context, aimTime)
	defer cancel()
	var h hit
	select {
	case h = <-a.hits:
	case <-ctx.Done():
		if w.disarm(a) {
			return
		}
		h = <-a.hits
	}
	defer h.begun()
	if s.After > 0 {
		h.begun()
		Sleep(w.context, s.After)
	}
	members := w.current().members()
	if i := slices.IndexFunc(members, func(n *node) bool { return n.slot == h.slot }); i >= 0 && w.context.Err() == nil {
		w.Logf("%v has reached the moment %s", members[i], s.On)
		w.injectAt(s, members[i], h)
	}
}

// disarm removes an aim, and reports whether it was still waiting.
func (w *World) disarm(a *aim) (waiting bool) {
	w.locked(func() {
		if i := slices.Index(w.aims, a); i >= 0 {
			w.aims, waiting = slices.Delete(w.aims, i, i+1), true
		}
	})
	return waiting
}

// count counts n occurrences of a moment at a slot. If the ith is one that an aim waits for, it returns i and a function
// that has the fault injected.
func (w *World) count(m plan.Moment, slot, n int, conn *streams.Conn) (i int, fire func()) {
	if w.aiming.Load() == 0 || slot >= Slots {
		return 0, nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for k, a := range w.aims {
		if a.moment != m || a.slot != anySlot && a.slot != slot {
			continue
		}
		if a.left > n {
			a.left -= n
			continue
		}
		w.aims = slices.Delete(w.aims, k, k+1)
		return a.left, func() {
			begun, cancel := context.WithCancel(w.context)
			a.hits <- hit{slot, conn, cancel}
			<-begun.Done()
		}
	}
	return 0, nil
}

// reach announces a moment, and returns once any fault that has waited for it is in effect.
func (p *Process) reach(m plan.Moment) {
	if m == "" || !p.Alive() {
		return
	}
	if _, fire := p.world.count(m, p.Slot, 1, nil); fire != nil {
		fire()
	}
}

// tap announces the moments of the network. It is a streams.Tap.
func (w *World) tap(c *streams.Conn, b []byte) (n int, then func()) {
	from, to := c.Sites()
	if len(b) == helloBytes && from != clientSite && bytes.HasPrefix(b, []byte(helloMagic)) && b[helloKindAt] == helloAsk {
		w.locked(func() { w.hellos[from] = bytes.Clone(b) })
	}
	if w.tearing.Load() > 0 && to == clientSite && len(b) > 0 && w.intN(2) == 0 {
		return len(b) - 1 - w.intN(2)*w.intN(len(b)), c.Break // often at the end, after any header
	}
	if w.aiming.Load() == 0 || len(b) == 0 {
		return 0, nil
	}
	moment := plan.ClientByte
	if c.OnPort(peerPort) {
		moment = plan.PeerByte
	}
	for _, site := range []streams.Site{from, to} {
		if moment == plan.PeerByte && c.Writes() < 2 { // a hello or an introduction
			if _, then = w.count(plan.Handshake, int(site), 1, c); then != nil {
				return min(w.intN(2*len(b)), len(b)), then
			}
		}
		if n, then = w.count(moment, int(site), len(b), c); then != nil {
			break
		}
	}
	return n, then
}
