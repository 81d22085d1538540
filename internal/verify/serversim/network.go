package serversim

import (
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/verify/engine"
	"github.com/seaworthy-raft/seaworthy/internal/verify/serversim/damage"
	"github.com/seaworthy-raft/seaworthy/internal/verify/streams"
)

// network is a streams.Network that writes its faults to the record of damage.
type network struct {
	*streams.Network
	damage damage.Subject
}

// lasting records a fault that is in effect until the result is called.
func (n network) lasting(kind damage.Kinds, end func()) func() {
	ends := engine.Undo{end, n.damage.Begin(kind)}
	return ends.Run
}

func (n network) Cut(from, to streams.Site) (heal func()) {
	return n.lasting(damage.NetworkFault, n.Network.Cut(from, to))
}

func (n network) Hold(selects func(*streams.Conn) bool) (release func()) {
	return n.lasting(damage.NetworkFault, n.Network.Hold(selects))
}

func (n network) Mute(s streams.Site) (restore func()) {
	return n.lasting(damage.NetworkFault, n.Network.Mute(s))
}

func (n network) Exhaust(s streams.Site) (restore func()) {
	return n.lasting(damage.NetworkFault, n.Network.Exhaust(s))
}

func (n network) Garble(s streams.Site, port string) (restore func()) {
	return n.lasting(damage.Garbled, n.Network.Garble(s, port))
}

func (n network) Throttle(s streams.Site, rate int) {
	n.damage.Note(damage.NetworkFault)
	n.Network.Throttle(s, rate)
}

func (n network) Delay(s streams.Site, d time.Duration) {
	n.damage.Note(damage.NetworkFault)
	n.Network.Delay(s, d)
}

func (n network) BlackHole(s streams.Site) {
	n.damage.Note(damage.NetworkFault)
	n.Network.BlackHole(s)
}

func (n network) Reset(s streams.Site) {
	n.damage.Note(damage.NetworkFault)
	n.Network.Reset(s)
}

// Break resets one connection.
func (n network) Break(c *streams.Conn) {
	n.damage.Note(damage.NetworkFault)
	c.Break()
}

// failsCall is a streams.Options.Fails.
func (w *World) failsCall() bool {
	fails := w.injector.FailsCall()
	if fails {
		w.Network.damage.Note(damage.NetworkFault)
	}
	return fails
}

// bufferBytes returns how much unread data a connection holds, or zero if there is no limit.
func (w *World) bufferBytes() int {
	switch {
	case !Exact: // a writer may hold a mutex, which stops the clock of an ordinary bubble
		return 0
	case w.Plan.Dense && w.Plan.Tight:
		return 1 << 10
	}
	return 64 << 10
}

// heartbeatInterval is the server's default. A link or a disk that is busy for less delays no timer by much.
const heartbeatInterval = 50 * time.Millisecond

// noteTraffic records what a write on a peer port shows. A link carries one buffer in each period of latency.
func (w *World) noteTraffic(c *streams.Conn, bytes int) {
	if from, to := c.Sites(); from == clientSite || to == clientSite {
		w.Network.damage.Note(damage.Visited)
		return
	}
	if buffer := w.bufferBytes(); buffer > 0 && time.Duration(bytes/buffer)*w.Plan.Latency >= heartbeatInterval {
		w.Network.damage.Note(damage.Congested)
	}
}
