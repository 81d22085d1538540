package server

import (
	"math"
	"math/rand/v2"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/host/serverenv"
	"github.com/seaworthy-raft/seaworthy/internal/host/system"
	"github.com/seaworthy-raft/seaworthy/server/internal/patience"
	"github.com/seaworthy-raft/seaworthy/server/internal/transport"
)

// ticker owns the loop's clock, and turns its time into the replica's ticks. It also widens the election timeout under
// overload; see package patience.
type ticker struct {
	*raftState
	peers *transport.Transport

	senders *senders

	clock     clock
	patience  patience.Estimator
	candidacy patience.Candidacy
}

// start starts the clock. The groups of a host tick together.
func (t *ticker) start(on system.System, seat *serverenv.Seat) {
	t.clock = startClock(on)
	t.clock.start = seat.Align(t.clock.start, t.tick)
}

// beginIteration sets the time of an iteration, and returns it by Go's clock.
func (t *ticker) beginIteration() time.Time {
	t.now = t.clock.now()
	return t.clock.at(t.now)
}

// skipTicks drops the ticks that are due.
func (t *ticker) skipTicks() { t.ticked = int64(t.now / t.tick) }

// deliverTicks delivers the ticks that are due. They precede all other inputs: a process that was paused must not rely
// on a lease that has expired meanwhile.
func (t *ticker) deliverTicks() {
	if t.now >= t.nextTick() {
		t.catchUp()
	}
}

// catchUp is like deliverTicks, but reads the clock again, and notices a suspension of the machine even if no tick seems due.
func (t *ticker) catchUp() {
	t.clock.wake()
	t.now = t.clock.now()
	if t.now < t.nextTick() {
		return
	}

	due := int64(t.now/t.tick) - t.ticked
	t.ticked += due
	ticks := uint32(min(due, 1<<30))
	t.peers.SetElectionTicks(t.replica.Settings().ElectionTicks)
	t.replica.SetPatience(t.patience.Update(t.replica, ticks, t.senders.roundTrip))
	ticks = t.candidacy.Ticks(t.replica.Core().SoftState(), t.replica.Settings().ElectionTicks, ticks)
	t.replica.Tick(ticks, rand.Uint32(), t.replica.WantJitter())
}

// extendTimeouts lengthens the replica's timeouts by d, from the next tick on and for a while.
func (t *ticker) extendTimeouts(d time.Duration) {
	t.patience.Extend(t.replica, uint32(min(d/t.tick, math.MaxUint32)))
}

// nextTick returns when the next tick is due.
func (t *ticker) nextTick() time.Duration { return time.Duration(t.ticked+1) * t.tick }

// deadline returns when the replica next needs a tick.
func (t *ticker) deadline() time.Duration {
	return time.Duration(t.ticked+int64(patience.Deadline(t.replica))) * t.tick
}
