package transport

import (
	"slices"
	"time"
)

// roundTrips holds the latest round trips of pings. The shortest shows the distance, without the time spent in queues.
type roundTrips struct {
	latest [8]time.Duration
	count  int
}

func (r *roundTrips) add(d time.Duration) (shortest time.Duration) {
	r.latest[r.count%len(r.latest)] = max(d, 0)
	r.count++
	return slices.Min(r.latest[:min(r.count, len(r.latest))])
}

// SetElectionTicks tells the transport the election timeout, which it compares with the round trips.
func (t *Transport) SetElectionTicks(n uint32) { t.electionTicks.Store(n) }

// Distance returns the shortest recent round trip, or zero if the link is not connected. k may be nil.
func (k *Link) Distance() time.Duration {
	if k.Conn() == nil {
		return 0
	}
	return time.Duration(k.distance.Load())
}

// Pings queue behind snapshot chunks and other bulk data, also in buffers that the transport cannot see. Their round trip
// then shows the bandwidth, which a longer election timeout does not improve.
const (
	bulkBytes = 64 << 10
	// bulkDrainTime is how long after bulk data a ping may still meet it.
	bulkDrainTime = 2 * chunkRepeatMin
)

// noteBulk records that bulk data is on its way in either direction.
func (k *Link) noteBulk() { k.bulkUntil.Store(int64(k.t.config.Uptime() + bulkDrainTime)) }

// noteRoundTrip records the round trip of a ping, and reports if it has become too long for the election timeout. A read
// at a follower takes up to three round trips and is refused after two timeouts, and votes begin to split.
func (k *Link) noteRoundTrip(d time.Duration) {
	k.roundTrip.Store(int64(d))
	tick, configured := k.t.config.Tick, k.t.electionTicks.Load()
	k.mu.Lock()
	shortest, before := k.trips.add(d), k.wantedTicks
	k.distance.Store(int64(shortest))
	k.wantedTicks = 0
	if configured > 0 && k.trips.count >= len(k.trips.latest) && 5*shortest > 3*time.Duration(configured)*tick {
		k.wantedTicks = uint32(min(4*shortest/tick+9, 1<<20) / 10 * 10)
		if sent := k.t.config.Uptime() - d; sent < time.Duration(k.bulkUntil.Load()) {
			k.wantedTicks = min(k.wantedTicks, before)
		}
	}
	wanted := k.wantedTicks
	k.mu.Unlock()
	if wanted > 0 && before == 0 {
		k.t.logger.Warn("the round trip to a peer is too long for the election timeout, so reads and elections may fail. "+
			"Raise ElectionTicks (--election-ticks) on all replicas",
			"peer", k.id, "round_trip", shortest.Round(time.Millisecond), "from", configured, "to", wanted)
	}
}
