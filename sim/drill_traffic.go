package sim

import (
	"fmt"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/check/spec"
	"github.com/seaworthy-raft/seaworthy/sim/internal/plan"
)

// A leader that sends every entry five times is still correct, so no other check notices it. This drill checks propertyWaste
// in a cluster without faults, whose links keep the order of messages. It counts the messages between the leader and each
// member in two periods: while the cluster is idle, and while clients make one write after another.
//
// In a period with n new entries and at most b heartbeat intervals, the work needs one append for each entry, one append as
// the heartbeat of each interval, and one response to each append. The budget allows twice the need, and an entry in each
// heartbeat, so that another correct implementation fits too:
//
//	sender    count            budget              why
//	leader    entries          2n + b              each twice, and one entry in each heartbeat
//	leader    appends          2(n + b)            each twice, with or without entries
//	leader    other messages   0                   a period has no elections, reads or snapshots (TimeoutNow is not counted)
//	member    responses        2·appends + early   each twice; early appends were sent before the period, and are answered in it
//	member    other messages   0                   as for the leader, but chunks of snapshots are not counted
//
// For example, 6 writes take 20 ticks, and the heartbeat interval is 5 ticks. Then n is 6, and b is 20/5 plus a slack of 2, or 6.
// The leader may send each member 18 entries in 24 appends. One that repeats all 6 entries with each of its 4 heartbeats sends
// up to 30, and fails the run.
//
// The drill also gives two other checks the undisturbed cluster that they need. Neither affects the budget:
//
//	checkOverdueTimers    No state machine has a timer that is more than an election timeout late. The drill calls it.
//	traffic.checkTimely   A request takes only a few round trips. The monitors call it for each, while messages are counted.

const (
	// wasteFactor is by how much the messages may exceed the need, here and in drill_catch_up.go.
	wasteFactor = 2
	// steadyWrites is how many writes the second period has.
	steadyWrites = 6

	// The rest are in election timeouts. quiesceTimeouts lets the messages of the recovery die down, and late timers fire.
	quiesceTimeouts = 2
	// idlePeriodTimeouts is the length of the first period.
	idlePeriodTimeouts = 2
	// afterReadsTimeouts keeps the messages of the reads out of the second period.
	afterReadsTimeouts = 1
)

// drillSteadyTraffic counts the messages of an idle cluster, and then those of one write after another. A check that fails ends
// the run, and the caller then ignores the result.
func (d *driller) drillSteadyTraffic(leader int) drillEnd {
	c := d.hosts[leader].replica.Core().Configuration()
	starts := d.startsAndStops()
	if !d.stays(leader, quiesceTimeouts) || d.startsAndStops() != starts {
		return drillAbandoned(reasonLeaderChanged)
	}
	d.checkOverdueTimers(leader)

	idle := d.beginTrafficPeriod(leader)
	if !d.stays(leader, idlePeriodTimeouts) {
		return drillAbandoned(reasonLeaderChanged)
	}
	if reason := idle.whyDisturbed(); reason != "" {
		return drillAbandoned(reason)
	}
	idle.check(&c)

	// These reads are only for checkTimely. The counting continues meanwhile, unless a process starts.
	d.readAtEachMember(&c)
	if !d.stays(leader, afterReadsTimeouts) || !d.traffic.counting {
		return drillAbandoned(reasonLeaderChanged)
	}

	writing := d.beginTrafficPeriod(leader)
	for i := range steadyWrites {
		if d.over() || !d.operate(i%len(d.clients), leader) {
			return drillAbandoned(reasonUnanswered)
		}
	}
	// The terms are not compared. Without faults a leader has no cause to be elected anew, so its vote requests count as waste.
	if d.leader() != leader {
		return drillAbandoned(reasonLeaderChanged)
	}
	if reason := writing.whyDisturbed(); reason != "" {
		return drillAbandoned(reason)
	}
	writing.check(&c)
	return drillCompleted
}

// readAtEachMember sends a barrier, which is a read without a query, to one running member after another. It judges
// nothing. A read that is never answered stays in flight, so the writes that follow do not finish and the drill is abandoned.
// The recovery after the drill then fails the run, because it requires an answer to every request.
func (d *driller) readAtEachMember(c *core.Configuration) {
	for _, id := range spec.Members(c) {
		at := int(id) - 1
		if d.hosts[at].replica == nil || d.over() {
			continue
		}
		d.drilled.passed = false // the member's monitor sets it when the read is served
		d.operator.send(plan.OpBarrier, at, core.Change{}, 0)
		d.await(drillTimeouts, func() bool { return d.drilled.passed })
	}
}

// whyDisturbed returns why the budget does not apply to a period that ends now, or "" if it does.
func (p *trafficPeriod) whyDisturbed() string {
	if !p.d.traffic.counting {
		return reasonLeaderChanged // the reason also stands for a process that has started, and so needs more messages
	}
	if p.leader.replica.Core().Status().Successor != 0 {
		return reasonPriorities // a transfer to a voter of higher priority is in progress, and its election takes messages
	}
	return ""
}

// check fails the run if the messages between the leader and any running member of c have exceeded the budget.
func (p *trafficPeriod) check(c *core.Configuration) {
	d := p.d
	raft := p.leader.replica.Core()
	budget := steadyBudget{
		newEntries:   uint64(raft.Status().Last.Index - p.lastBefore),
		heartbeats:   p.heartbeatsMax(),
		earlyAppends: p.earlyAppendsMax(),
	}
	for _, id := range spec.Members(c) {
		member := &d.hosts[id-1]
		if member == p.leader || member.replica == nil || d.over() {
			continue
		}
		sent := d.traffic.link(p.leader.index, member.index)
		received := d.traffic.link(member.index, p.leader.index)

		// A leader that keeps no entries before its snapshot may have compacted the new ones before they reached this member,
		// which then needs the snapshot. Any waste on this link goes unnoticed in that case.
		_, _, stillInLog := raft.Position(p.lastBefore)
		sentSnapshot := sent.chunks > 0
		if !stillInLog && sentSnapshot {
			continue
		}

		if excess := budget.excess(sent, received); excess != "" {
			d.failAt(Liveness, p.leader.index, propertyWaste, fmt.Sprintf(
				"without faults, it sent replica %d %s, in a period with %d new entries and at most %d heartbeats",
				id, excess, budget.newEntries, budget.heartbeats))
		}
	}
}

// A steadyBudget bounds the messages between a leader and one member in a period, as the table above says.
type steadyBudget struct {
	newEntries   uint64 // n
	heartbeats   uint64 // b
	earlyAppends uint64 // early
}

// excess describes the first count that exceeds the budget, or returns "". sent has the leader's messages, and received the
// member's.
func (b *steadyBudget) excess(sent, received *linkTraffic) string {
	entriesMax := wasteFactor*b.newEntries + b.heartbeats
	appendsMax := wasteFactor * (b.newEntries + b.heartbeats)
	responsesMax := wasteFactor*sent.appends + b.earlyAppends
	responses := received.appends // a link counts appends and their responses in one field, and a member sends only responses

	switch {
	case sent.entries > entriesMax:
		return fmt.Sprintf("%d entries where %d are allowed", sent.entries, entriesMax)
	case sent.appends > appendsMax:
		return fmt.Sprintf("%d appends where %d are allowed", sent.appends, appendsMax)
	case sent.others+sent.chunks > 0:
		return fmt.Sprintf("%d messages of other kinds", sent.others+sent.chunks)
	case responses > responsesMax || received.others > 0:
		return fmt.Sprintf("%d appends, and was answered %d times", sent.appends, responses+received.others)
	}
	return ""
}
