package sim

import (
	"cmp"
	"fmt"

	"github.com/seaworthy-raft/seaworthy/core"
)

// A process may sleep until its replica has something to do by itself. With Scenario.Sleepy it does so, as that of a server does,
// and a replica that says too late a deadline misses what it owes. Most of that something else makes up for: a client, a peer, another
// replica's timeout. So what the replica would have done, had it been woken with each tick, is tried out on a copy.

// nextWake returns when the process next does something by itself: with each tick, or only when its replica has something to do.
func (h *host) nextWake() uint64 {
	if !h.sleeps() {
		return h.clock.next
	}
	return h.clock.due(max(uint64(h.replica.NextDeadline()), 1))
}

// sleeps reports whether the process leaves it to its replica when it wakes. If its disk is full, it looks for room with each tick.
func (h *host) sleeps() bool {
	return h.w.scenario.Sleepy && len(h.writes.waiting) == 0 && (h.disk.log == nil || h.disk.log.Files.Room == 0)
}

// sleep plans anew if the replica has another deadline after an event than before.
func (h *host) sleep() {
	h.countWake()
	if h.replica != nil && !h.paused && h.nextWake() != h.wakes {
		h.planTick()
	}
}

// countWake fails the run if the replica has its host wake again and again for nothing. A timer that is reset when it fires may do so, and none is
// shorter than the heartbeat interval. While its disk is stalled, a leader looks for another one with each tick.
func (h *host) countWake() {
	a, s := &h.awaited, h.w.scenario
	if a.slept && h.wakes == 0 && h.clock.next != never && a.did+a.gave == a.seen && h.replica != nil && !h.diskStalled() {
		a.vain++
		beat := uint64(cmp.Or(s.Settings.HeartbeatTicks, s.HeartbeatTicks))
		if ticks := h.clock.delivered - a.begun; a.vain > vainWakes+ticks/beat {
			h.w.failAt(Safety, h.index, PropertyDeadline, fmt.Sprintf("in %d ticks its host has woken %d times at the deadline that it was told, and there was nothing to do", ticks, a.vain))
		}
	}
	a.seen = a.did + a.gave
}

// diskStalled reports whether the replica has reported that its disk is stalled, and nothing in its log has become durable since.
func (h *host) diskStalled() bool { return h.stalled == 1+h.replica.Core().Status().Persisted }

// vainWakes is how many wakes for nothing are allowed in addition to one for each heartbeat.
const vainWakes = 16

// checkHeartbeatDue fails the run if a leader would be silent for longer than its host has configured. It is enough to look when a replica
// is elected and when it gets new settings: at no other time does it learn how long to wait.
func (h *host) checkHeartbeatDue() {
	// Replicas that were not told yet may campaign after a shorter silence.
	beat := min(h.configured.told.heartbeat, h.configured.agreed.heartbeat)
	if next := h.replica.NextDeadline(); h.replica.Core().SoftState().Role == core.RoleLeader && next > beat {
		h.w.failAt(Safety, h.index, PropertyDeadline, fmt.Sprintf("it leads, and does nothing for %d ticks, though some replicas may expect a heartbeat every %d", next, beat))
	}
}

// checkSleep fails the run if the replica would have done something before the last of n ticks that it has slept through, though it
// had told a later deadline.
func (h *host) checkSleep(n uint64) {
	if n > uint64(h.replica.NextDeadline()) || h.replica.Halted() != nil {
		return
	}
	r := h.replica.Core()
	var out core.Ready
	now, err := r.TryTicks(uint32(n-1), &out)
	if err != nil {
		return
	}
	if now != r.SoftState() || len(out.Messages)+len(out.Held) > 0 {
		h.w.failAt(Safety, h.index, PropertyDeadline, fmt.Sprintf("told %d ticks of quiet, and within %d it would have sent %d messages and been %v",
			h.replica.NextDeadline(), n-1, len(out.Messages)+len(out.Held), now.Role))
	}
}

// tick passes n ticks on to the replica. Its own timers, for reads and for saves to be tried again, cannot be tried out on a copy. While one may
// be running, the last of the ticks that it has slept through comes by itself, and those before it have to change nothing.
func (h *host) tick(n, jitter uint32, brought bool) {
	a := &h.awaited
	if h.w.scenario.Sleepy && n > 1 && (h.reads.out > 0 || h.disk.saveFailed) && n <= h.replica.NextDeadline() {
		gave := a.gave
		if h.replica.Tick(n-1, jitter, brought); a.gave != gave {
			h.w.failAt(Safety, h.index, PropertyDeadline, fmt.Sprintf("told %d ticks of quiet or more, and has answered or begun something within %d", n, n-1))
		}
		n, jitter, brought = 1, 0, false
	}
	h.replica.Tick(n, jitter, brought)
}
