package sim

import "github.com/seaworthy-raft/seaworthy/internal/choice"

// The fault model of a replica's devices. The disk itself is replica.Memory, which
// defines what a power loss may leave; this file defines how long things take.
//
// Writes are appended at once and made durable by a sync, one at a time: what is appended
// during a sync waits for the next, as on a real disk. So at any moment a write may be
// durable and known to be durable; durable but not known to be, because the completion
// waits for a paused process; being synced; or only appended. A sync takes the scenario's
// time, and sometimes many times as long. While a fault lasts, every sync takes many
// times as long, or none completes until a stall is over. One disk may be slow forever. A
// sync never completes too early. It may fail: what is not durable by then may be lost as
// in a power loss, the process has to end, and nothing that it says afterwards can be
// relied on.
//
// The state machine is slow and stalls in the same ways, independently of the disk. It is
// part of the process, and is gone when the process ends.

// device is a disk or a state machine that does one piece of work after another.
type device struct {
	DiskScenario
	stream choice.Stream
	// serial counts the pieces of work; the end of an earlier one is ignored.
	serial uint32
	// Faults.
	slowUntil    uint64
	slowFactor   uint64
	stalledUntil uint64
	// leastNanos is the least time that any work takes, during the faults and after them.
	leastNanos uint64
}

// takes draws how many nanoseconds a piece of work of so many bytes takes from now on.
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

// plan schedules the end of the work under way, so many nanoseconds from now.
func (d *device) plan(h *host, kind eventKind, nanos uint64) {
	d.serial++
	h.w.queue.push(h.w.now+nanos, kind, uint8(h.index), d.serial)
}

// stalled reports whether the device is stalled, so that no work completes.
func (d *device) stalled(w *world) bool { return w.now < d.stalledUntil }

// heal ends the faults. From then on nothing takes longer than most nanoseconds, except
// on a disk that is slow for the whole run.
func (d *device) heal(most uint64) {
	d.slowUntil, d.stalledUntil = 0, 0
	d.Slow = 0
	d.BaseNanos = min(d.BaseNanos, most/2)
	d.NanosPerByte = 0
}
