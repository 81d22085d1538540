package multiraft

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/server"
)

// The idle groups leave the host's whole budget of overlapping rounds to the busy one.
func TestDistantReadsInOneOfManyGroups(t *testing.T) {
	const reads = 500
	simulate(t, 3, func(w *world) {
		group := w.create(8, 0, 1, 2)[0]
		for _, n := range w.nodes {
			w.network.Delay(n.site, 25*time.Millisecond)
		}
		time.Sleep(12 * time.Second) // until the pings show the distance
		w.lead(w.nodes[0], group)
		leader := w.replica(w.nodes[0], group)

		read := func() time.Duration {
			start := time.Now()
			if _, err := leader.Read(w.Context(), nil, server.Linearizable); err != nil {
				w.Error(err)
			}
			return time.Since(start)
		}
		read()
		roundTrip := read()

		var total atomic.Int64
		var readers sync.WaitGroup
		for range reads {
			time.Sleep(time.Millisecond)
			readers.Go(func() { total.Add(int64(read())) })
		}
		readers.Wait()
		trips := float64(total.Load()) / reads / float64(roundTrip)
		w.Logf("a read at the leader takes %.2f round trips of %v", trips, roundTrip)
		if trips > 1.1 {
			w.Error("want at most 1.1")
		}
	})
}
