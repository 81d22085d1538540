package sim

import (
	"github.com/seaworthy-raft/seaworthy/internal/choice"
	"github.com/seaworthy-raft/seaworthy/sim/scenario"
)

// This file defines how long a replica's devices take. What a power loss may leave of a disk is defined by
// replica.Memory.
//
// Writes are appended at once and become durable with a sync. Only one sync is in flight, so what is appended during a
// sync waits for the next one, as on a real disk. At any moment, a write is therefore in one of four states: appended;
// being synced; durable without the replica knowing, because the process is paused; or known to be durable.
//
// A sync takes the time that the scenario gives, and occasionally many times as long. During a fault, every sync is
// many times slower, or none completes until the stall ends. One disk may be slow for the whole run. A sync never
// completes early, but it may fail. Whatever is not durable then may be lost as in a power loss, the process must exit,
// and nothing that it sends afterwards can be trusted.
//
// The state machine is slowed and stalled in the same ways, independently of the disk. It is part of the process, and
// ends with it.

// A device is a disk or a state machine. It does one piece of work at a time.
type device struct {
	scenario.DiskScenario
	stream choice.Stream
	// serial numbers the pieces of work. The completion event of an earlier one is ignored.
	serial uint32
	// Faults.
	slowUntil    uint64
	slowFactor   uint64
	stalledUntil uint64
	// leastNanos is the minimum duration of any work, during the faults and after them.
	leastNanos uint64
}

// takes draws the duration, in nanoseconds, of a piece of work of the given size that starts now.
func (d *device) takes(w *world, bytes uint64) uint64 {
	t := d.BaseNanos + d.NanosPerByte*bytes
	if d.Slow != 0 && w.source.Chance(d.stream, d.Slow, 10_000) {
		t = max(t, 1000) * w.source.ChooseLog(d.stream, 2, max(d.SlowFactor, 2))
	}
	if w.now < d.slowUntil {
		t = max(t, 1000) * d.slowFactor
	}
	if w.now+t < d.stalledUntil {
		t = d.stalledUntil - w.now
	}
	return max(t, d.leastNanos)
}

// plan schedules the completion of the current work, nanos from now.
func (d *device) plan(h *host, kind eventKind, nanos uint64) {
	d.serial++
	h.w.queue.push(h.w.now+nanos, kind, uint8(h.index), d.serial)
}

// stalled reports whether the device is stalled, so that no work completes.
func (d *device) stalled(w *world) bool { return w.now < d.stalledUntil }

// heal ends the device's faults. Work then takes at most most nanoseconds, except on a disk that is slow for the whole
// run.
func (d *device) heal(most uint64) {
	d.slowUntil, d.stalledUntil = 0, 0
	d.Slow = 0
	d.BaseNanos = min(d.BaseNanos, most/2)
	d.NanosPerByte = 0
}
