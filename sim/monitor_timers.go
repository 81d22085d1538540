package sim

import (
	"cmp"

	"github.com/seaworthy-raft/seaworthy/core"
)

// A process may sleep until its replica has something to do by itself. With Scenario.Sleepy it does so, as that of a server does,
// and a replica that says too late a deadline misses what it owes. Most of that something else makes up for: a client, a peer, another
// replica's timeout. So what the replica would have done, had it been woken with each tick, is tried out on a copy.

// countWake fails the run if the replica has its host wake again and again for nothing. A timer that is reset when it fires may do so, and none is
// shorter than the heartbeat interval. While its disk is stalled, a leader looks for another one with each tick.
func (mon *replicaMonitor) sleeping() {
	a, s := &mon.observed, mon.w.scenario
	if mon.slept && mon.wakes == 0 && mon.clock.Next != never && a.outputs+a.results == a.seen && mon.replica != nil && !mon.diskStalled() {
		a.idleWakes++
		beat := uint64(cmp.Or(s.Settings.HeartbeatTicks, s.HeartbeatTicks))
		if ticks := mon.clock.Delivered - mon.begun; a.idleWakes > idleWakesMax+ticks/beat {
			mon.fail(PropertyDeadline, "in %d ticks its host has woken %d times at the deadline that it was told, and there was nothing to do", ticks, a.idleWakes)
		}
	}
	a.seen = a.outputs + a.results
}

// vainWakes is how many wakes for nothing are allowed in addition to one for each heartbeat.
const idleWakesMax = 16

// checkHeartbeatDue fails the run if a leader would be silent for longer than its host has configured. It is enough to look when a replica
// is elected and when it gets new settings: at no other time does it learn how long to wait.
func (mon *replicaMonitor) checkHeartbeatDue() {
	// Replicas that were not told yet may campaign after a shorter silence.
	beat := min(mon.configured.own.heartbeat, mon.configured.agreed.heartbeat)
	if next := mon.replica.NextDeadline(); mon.replica.Core().SoftState().Role == core.RoleLeader && next > beat {
		mon.fail(PropertyDeadline, "it leads, and does nothing for %d ticks, though some replicas may expect a heartbeat every %d", next, beat)
	}
}

// checkSleep fails the run if the replica would have done something before the last of n ticks that it has slept through, though it
// had told a later deadline.
func (mon *replicaMonitor) checkSleep(n uint64) {
	if n > uint64(mon.replica.NextDeadline()) || mon.replica.Halted() != nil {
		return
	}
	r := mon.replica.Core()
	var out core.Ready
	now, err := r.TryTicks(uint32(n-1), &out)
	if err != nil {
		return
	}
	if now != r.SoftState() || len(out.Messages)+len(out.Held) > 0 {
		mon.fail(PropertyDeadline, "told %d ticks of quiet, and within %d it would have sent %d messages and been %v",
			mon.replica.NextDeadline(), n-1, len(out.Messages)+len(out.Held), now.Role)
	}
}

// tick passes n ticks on to the replica. Its own timers, for reads and for saves to be tried again, cannot be tried out on a copy. While one may
// be running, the last of the ticks that it has slept through comes by itself, and those before it have to change nothing.
func (mon *replicaMonitor) tick(n, jitter uint32, brought bool) {
	a := &mon.observed
	if mon.w.scenario.Sleepy && n > 1 && (mon.reads.out > 0 || mon.disk.saveFailed) && n <= mon.replica.NextDeadline() {
		gave := a.results
		if mon.replica.Tick(n-1, jitter, brought); a.results != gave {
			mon.fail(PropertyDeadline, "told %d ticks of quiet or more, and has answered or begun something within %d", n, n-1)
		}
		n, jitter, brought = 1, 0, false
	}
	mon.replica.Tick(n, jitter, brought)
}

// checkFreshTimeout: for each election timeout a replica asks for a random number. Those who wait equally long campaign at the same time, again and again.
func (mon *replicaMonitor) checkFreshTimeout() {
	now := mon.clock.Delivered
	if mon.campaigned.number == mon.timeouts && now-mon.campaigned.at >= uint64(mon.w.scenario.ElectionTicks) {
		mon.fail(PropertyFreshTimeouts, "it campaigns at its tick %d as at tick %d, and has asked for no random number in between", now, mon.campaigned.at)
	}
	mon.campaigned.number, mon.campaigned.at = mon.timeouts, now
}

// checkTransferAnswered fails the run if a transfer or resignation has not been answered within an election timeout.
func (mon *replicaMonitor) checkTransferAnswered() {
	waited := mon.clock.Delivered - mon.transferAt
	if _, q := mon.w.requests.find(mon.transferTag); q == nil {
		mon.transferTag = 0
	} else if waited >= uint64(mon.w.scenario.ElectionTicks) {
		mon.fail(PropertyTransferAnswered, "it was asked for a %v %d ticks ago, and has not answered", q.admin.kind, waited)
	}
}
