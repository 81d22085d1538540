package serversim

import (
	"context"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
)

// idleness tracks the periods in which no client, probe or lock holder sends a request. Steady writes hide the faults
// in which something waits for the next entry.
type idleness struct {
	reasons int
	stops   []context.CancelFunc // of UntilIdle
}

// beginIdle silences all clients until end is called.
func (w *World) beginIdle() (end func()) {
	var stops []context.CancelFunc
	w.locked(func() { w.idle.reasons, stops, w.idle.stops = w.idle.reasons+1, w.idle.stops, nil })
	w.readOnly.Add(1)
	for _, stop := range stops {
		stop()
	}
	return func() {
		w.readOnly.Add(-1)
		w.locked(func() { w.idle.reasons-- })
	}
}

// Idle reports whether clients should send nothing. [World.ReadOnly] is then true too.
func (w *World) Idle() (idle bool) {
	w.locked(func() { idle = w.idle.reasons > 0 })
	return idle
}

// UntilIdle waits for the end of any idle period, and returns a context that is canceled when the next one begins. It
// is for clients that write in the background, such as lock holders.
func (w *World) UntilIdle(ctx context.Context) (context.Context, context.CancelFunc) {
	active, stop := context.WithCancel(ctx)
	for idle := true; idle; idle = idle && Sleep(ctx, RestartDelay) {
		w.locked(func() {
			if idle = w.idle.reasons > 0; !idle {
				w.idle.stops = append(w.idle.stops, stop)
			}
		})
	}
	return active, stop
}

// awaitStillness waits a few seconds for a node's log to stop growing. Keys still expire after the clients have stopped.
func (n *Node) awaitStillness() {
	w := n.cluster.world
	var last core.Index
	for range 4 {
		st, err := n.status(w.Context())
		if err != nil || st.Last.Index == last {
			return
		}
		last = st.Last.Index
		Sleep(w.Context(), time.Second)
	}
}
