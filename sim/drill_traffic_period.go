package sim

import (
	"github.com/seaworthy-raft/seaworthy/core"
)

// The budgets of drill_traffic.go and drill_catch_up.go apply to a period in which the simulator counts the messages on each
// link (driller.traffic). The start of any process ends the counting early, and clears traffic.counting.
//
// This file begins such a period, and derives the two terms of a budget that depend on time and not on work. For example, let the
// heartbeat interval be 5 ticks, and let a message take up to 3, so that a round trip takes 6. After 20 ticks:
//
//	heartbeatsMax     20/5 + 2 = 6    heartbeats may have been sent in the period
//	earlyAppendsMax   2 + 6/5 = 3     appends from before the period may have been answered in it

// A trafficPeriod is a period in which the messages between a leader and its members are counted.
type trafficPeriod struct {
	d      *driller
	leader *host
	// These are the leader's clock and the end of its log when the period began.
	beganAtTick uint64
	lastBefore  core.Index
}

// beginTrafficPeriod resets the counts of all links, and begins to count.
func (d *driller) beginTrafficPeriod(leader int) *trafficPeriod {
	h := &d.hosts[leader]
	d.traffic.begin(d.world, h)
	return &trafficPeriod{d: d, leader: h, beganAtTick: h.clock.Delivered, lastBefore: h.replica.Core().Status().Last.Index}
}

// heartbeatsSlack is added to the whole heartbeat intervals of a period: one heartbeat for the remainder, because a period
// may begin just before a heartbeat is due, and one as a margin.
const heartbeatsSlack = 2

// heartbeatsMax returns the most heartbeats that the leader can have sent to each replica since the period began.
func (p *trafficPeriod) heartbeatsMax() uint64 {
	// A replica knows its own interval, and the one on which all replicas last agreed. The shorter gives more heartbeats.
	configured := &p.leader.configured
	intervalTicks := uint64(min(configured.own.heartbeat, configured.agreed.heartbeat))
	return (p.leader.clock.Delivered-p.beganAtTick)/intervalTicks + heartbeatsSlack
}

// earlyAppendsMax estimates how many appends were sent to a replica before the period, and were unanswered when it began.
func (p *trafficPeriod) earlyAppendsMax() uint64 {
	// The leader may have sent one append with an entry and one heartbeat just before the period, and a further heartbeat in each
	// interval of the round trip before that.
	const sentJustBefore = 2
	d := p.d

	// Flights are measured only during the period. Those just before it were alike, because there were no faults then either.
	roundTripNanos := 2 * d.traffic.flightNanosMax

	// The interval may have changed since, so this takes the shortest that any replica can have in this run.
	intervalNanos := d.scenario.TickNanos * uint64(checkerWorld{d.clusterMonitor}.HeartbeatTicks())
	return sentJustBefore + roundTripNanos/intervalNanos
}
