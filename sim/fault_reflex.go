package sim

import (
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/choice"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim/internal/plan"
	"github.com/seaworthy-raft/seaworthy/sim/internal/show"
	"github.com/seaworthy-raft/seaworthy/sim/scenario"
)

// reflexes is the driver of Scenario.Reflexes. scenario.Reflex describes the moments and the reactions, and
// the other files fault_reflex_*.go have the more involved reactions.
type reflexes struct {
	w        *world
	nemesis  *nemesis
	operator *operator
	rare     *rareFaults
	details  choice.Stream
	stopped  bool

	list []reflex
	due  []dueReaction // the reflexes that strike after the current event

	leader, previous int        // the last two replicas that were elected, or -1
	untilLeader      bool       // the current partition ends after the next election
	held             []heldSync // by host
	inboxes          []inbox    // by host; nil unless a reflex needs them
	strays           []strays   // likewise
	filters          uint32     // counts the filters; only the latest is in effect
	lagging          *host      // its disk stalls until the power fails; nil if there is none
	churns, churned  int        // how many more elections the current churn waits for, and the replica that it aims at
}

type reflex struct {
	on      trigger
	do      plan.Reaction
	percent uint32
	stream  choice.Stream
}

// A dueReaction is a reaction at one replica.
type dueReaction struct {
	do   plan.Reaction
	host int
}

// A heldSync is a disk that stalls until its replica's log is truncated, or its term exceeds term.
type heldSync struct {
	active bool
	term   core.Term
}

// These reactions are the later stages of others.
const (
	reactCampaign = plan.ReactionCount + iota
	reactRelease
	reactUnfilter
	reactBlackOut
	reactRequests
	reactMoveLeader
)

func (r *reflexes) begin() {
	w := r.w
	r.leader, r.previous = -1, -1
	r.details = w.stream("reflex/detail", 0, 0)
	r.held = make([]heldSync, len(w.hosts))
	for _, x := range w.scenario.Reflexes {
		on, do := slices.Index(plan.MomentNames[:], x.On), slices.Index(plan.ReactionNames[:], x.Do)
		// The stream does not depend on the reflex's position, so that the shrinker can remove others.
		r.list = append(r.list, reflex{trigger(on), plan.Reaction(do), uint32(x.Percent),
			w.stream("reflex/"+x.On+"/"+x.Do, 0, 0)})
		if trigger(on) == triggerPhase {
			w.phaseVisits = map[replicaPhase]uint8{}
		}
		if plan.Reaction(do) == plan.ReactEcho {
			r.inboxes = make([]inbox, len(w.hosts))
		} else if plan.Reaction(do) == plan.ReactStray {
			r.strays = make([]strays, len(w.hosts))
		}
	}
}

// saw implements ambusher. Most reflexes strike after the current event, and some a little later, when its messages
// have arrived or its writes are durable.
func (r *reflexes) saw(t trigger, h *host) {
	if t == triggerLeader && h.index != r.leader {
		r.leader, r.previous = h.index, r.leader
	}
	if r.stopped {
		return
	}
	if t == triggerLeader && r.untilLeader {
		r.untilLeader = false
		r.later(r.upTo(8), plan.ReactReconnect, h.index, 0)
	}
	if t == triggerAhead && h == r.lagging {
		r.later(r.upTo(4), reactBlackOut, h.index, 0)
	}
	if t == triggerLeader && r.churns > 0 {
		r.churns--
		r.later(r.upTo(2), reactRequests, r.churned, 0)
	}
	for i := range r.list {
		if x := &r.list[i]; x.on == t {
			r.maybeStrike(x, h)
		}
	}
}

func (r *reflexes) maybeStrike(x *reflex, h *host) {
	w := r.w
	switch timeout := electionNanos(w.scenario); {
	case !w.source.Chance(x.stream, x.percent, 100):
	case w.source.Chance(x.stream, 1, 3):
		r.later(w.source.ChooseLog(x.stream, max(timeout/64, 1), timeout), x.do, h.index, 0)
	default:
		r.due, w.ambushDue = append(r.due, dueReaction{x.do, h.index}), true
	}
}

// later schedules a reaction. serial is for the reaction's own use.
func (r *reflexes) later(nanos uint64, do plan.Reaction, host int, serial uint32) {
	r.w.queue.push(r.w.now+nanos, eventReflex, uint8(host), serial<<8|uint32(do))
}

// sawWrite implements writeObserver.
func (r *reflexes) sawWrite(h *host, wr *replica.Write) {
	if r.stopped {
		return
	}
	for i := range r.list {
		if x := &r.list[i]; h.writeIs(x.on, wr) {
			r.maybeStrike(x, h)
		}
	}
	if s := &r.held[h.index]; s.active && (wr.Truncate != 0 || (wr.ChunkSet && wr.Chunk.Last) ||
		(wr.HardStateSet && wr.HardState.Term > s.term)) {
		s.active = false
		r.later(r.upTo(2), reactRelease, h.index, 0)
	}
}

// upTo draws a duration of at most that many eighths of the minimum election timeout.
func (r *reflexes) upTo(eighths uint64) uint64 {
	return electionNanos(r.w.scenario) * eighths / 128 * uint64(1+r.w.source.Choose(r.details, 16))
}

// fire implements ambusher.
func (r *reflexes) fire() {
	r.cutPower()
	due := r.due
	r.due = nil
	for _, b := range due {
		r.strike(b.do, &r.w.hosts[b.host])
	}
}

func (r *reflexes) handle(e event) {
	if e.kind == eventCall {
		r.makeCall(&r.w.hosts[e.who], e.arg)
	} else if do := plan.Reaction(e.arg); do != reactUnfilter {
		r.strike(do, &r.w.hosts[e.who])
	} else if !r.stopped && e.arg>>8 == r.filters {
		r.w.setRules()
	}
}

// strike carries out a reaction to a moment at h.
func (r *reflexes) strike(do plan.Reaction, h *host) {
	w, n := r.w, r.nemesis
	if r.stopped || w.failure != nil || h.retired {
		return
	}
	has := w.scenario.Faults.Has
	switch l := w.leader(); {
	case do == plan.ReactFault && len(n.kinds) > 1:
		n.start(n.kinds[1+w.source.Choose(r.details, len(n.kinds)-1)], h.index)
	case do == plan.ReactCutOff && has(scenario.FaultIsolate):
		r.cutOff(h.index, -1)
	case do == plan.ReactCutHalf && has(scenario.FaultIsolate) && h.replica != nil:
		r.cutHalf(h)
	case do == plan.ReactRival:
		r.rival(h)
	case do == plan.ReactFlap && has(scenario.FaultIsolate) && l >= 0:
		r.flap(l)
	case do == plan.ReactHandBack && r.requests(plan.OpTransfer) && l >= 0 && r.previous >= 0:
		r.operator.send(plan.OpTransfer, l, core.Change{}, w.hosts[r.previous].id)
	case do == plan.ReactStrand && has(scenario.FaultIsolate) && l >= 0:
		r.strand(l)
	case do == plan.ReactReconnect && n.partition != 0 && n.faults[n.partition-1].kind != scenario.FaultDepose:
		n.reconnect()
	case do == plan.ReactFilter:
		r.filter(h)
	case do == plan.ReactEcho && has(scenario.FaultStraggle):
		r.echo(h)
	case do == plan.ReactStray && has(scenario.FaultStraggle) && r.strays != nil:
		r.stray(h, l)
	case do == plan.ReactWithhold && has(scenario.FaultStraggle) && h.replica != nil:
		r.withhold(h)
	case do == plan.ReactPause && has(scenario.FaultPause):
		n.pauseProcess(h.index)
	case do == plan.ReactHoldSync && has(scenario.FaultDiskStall):
		r.holdSync(h)
	case do == plan.ReactStallApply && has(scenario.FaultApplyStall):
		n.slow(scenario.FaultApplyStall, h.index)
	case do == plan.ReactCrash && has(scenario.FaultCrash):
		n.kill(scenario.FaultCrash, 1<<h.index, downCrash)
	case do == plan.ReactPowerLoss && has(scenario.FaultPowerOne):
		n.kill(scenario.FaultPowerOne, 1<<h.index, downPower)
	case do == plan.ReactTear && has(scenario.FaultPowerOne) && h.replica != nil:
		h.disk.fuse = 1 + w.source.Choose(r.details, 12)
	case do == plan.ReactDamage:
		if kind := scenario.FaultDiskSector + scenario.FaultKind(w.source.Choose(r.details, 3)); has(kind) {
			r.rare.corrupt(h.index, kind)
		}
	case do == plan.ReactRelapse && h.replica != nil:
		r.strike(plan.ReactDamage, h)
		if h.replica == nil {
			w.queue.push(w.now+r.upTo(1), eventStart, uint8(h.index), h.incarnation)
		}
	case do == plan.ReactTimeOut && has(scenario.FaultClockJump):
		n.jump(h.index, 2*electionNanos(w.scenario))
	case do == plan.ReactSnapshot && w.scenario.SnapshotBytes != 0 && l >= 0:
		w.queue.push(w.now, eventSnapshot, uint8(l), w.hosts[l].incarnation)
	case do == plan.ReactSnapshotAll && w.scenario.SnapshotBytes != 0:
		r.snapshotAll()
	case do == plan.ReactOutrun && has(scenario.FaultIsolate) && l >= 0:
		r.outrun(h, l)
	case do == plan.ReactReboot && has(scenario.FaultPowerOne) && h.replica != nil:
		r.reboot(scenario.FaultPowerOne, 1<<h.index)
	case do == plan.ReactLag && has(scenario.FaultDiskStall):
		r.lag(h, l)
	case do == plan.ReactFill && has(scenario.FaultDiskFull):
		r.rare.fill(h.index)
	case do == plan.ReactChurn:
		r.churn(h)
	case do == plan.ReactRequest:
		r.request(-1)
	case do == plan.ReactBurst:
		r.burst(h.index)
	case do == plan.ReactCall && h.replica != nil:
		r.call(h)
	case do == plan.ReactAgain && has(w.latestFault):
		n.start(w.latestFault, h.index) // each driver ignores the other's kinds
		r.rare.start(w.latestFault, h.index)
	case do == plan.ReactEnd && w.now >= w.scenario.FaultNanos/3:
		r.endFaults(h, l)
	case do == reactBlackOut:
		r.blackOut(h)
	case do == reactRequests:
		r.churnRequests(h)
	case do == reactMoveLeader:
		r.moveLeader(h, l)
	case do == reactCampaign:
		r.operator.send(plan.OpCampaign, h.index, core.Change{}, 0)
	case do == reactRelease:
		h.disk.stalledUntil = 0
		h.replanSync()
	}
}

// endFaults ends the fault phase, and chooses the first replica to stay down: h, the leader, or a third, without which the
// leader depends on h.
func (r *reflexes) endFaults(h *host, leader int) {
	w := r.w
	w.faultsCutShort = true
	w.staysDown = h
	if leader < 0 {
		return
	}

	if w.source.Chance(r.details, 1, 2) {
		w.staysDown = &w.hosts[leader]
	}
	others := w.electorate() &^ (1<<h.index | 1<<leader)
	if others != 0 && w.source.Chance(w.stream("reflex/end", 0, 0), 2, 3) {
		w.staysDown = &w.hosts[nth(others, 0)]
	}
}

// requests reports whether the scenario's operator makes requests of this kind.
func (r *reflexes) requests(kind plan.Request) bool { return slices.Contains(r.operator.kinds, kind) }

// request has the operator send any of its requests to the replica at position at, or to the leader if at is -1.
func (r *reflexes) request(at int) {
	if o := r.operator; o.odds != nil {
		if kind := o.kinds[r.w.source.Pick(r.details, o.odds)]; kind != plan.OpNone {
			o.ask(kind, at)
		}
	}
}

// call makes any call at h: one that a client, the operator or its own host may make.
func (r *reflexes) call(h *host) {
	switch r.w.source.Choose(r.details, 4) {
	case 0:
		r.burst(h.index)
	case 1:
		r.request(h.index)
	default:
		r.w.queue.push(r.w.now, eventCall, uint8(h.index), h.incarnation)
	}
}

// makeCall handles an eventCall.
func (r *reflexes) makeCall(h *host, incarnation uint32) {
	w := r.w
	if r.stopped || h.incarnation != incarnation || h.replica.Halted() != nil {
		return
	}
	call, peer := hostCall(w.source.Choose(r.details, int(hostCalls))), w.hosts[w.source.Choose(r.details, len(w.hosts))].id
	w.emitWith(TraceHostCall, h.index, uint64(call), uint64(peer), 0, 0, func() string { return hostCallNames[call] })
	h.monitor.passCall(call, peer)
}

// burst has all idle clients send their next operation to one replica now.
func (r *reflexes) burst(at int) {
	for i := range r.w.clients {
		if c := &r.w.clients[i]; c.state == clientIdle {
			c.target = at
			c.wake(r.w.now)
		}
	}
}

// rival has another replica campaign against h. If the disks of the rest stall, both candidates wait for their votes.
func (r *reflexes) rival(h *host) {
	w := r.w
	other := (h.index + 1 + w.source.Choose(r.details, max(w.installed-1, 1))) % w.installed
	r.strike(reactCampaign, &w.hosts[other])
	if !w.scenario.Faults.Has(scenario.FaultDiskStall) || !w.source.Chance(r.details, 1, 2) {
		return
	}
	for i := range w.installed {
		if i != h.index && i != other {
			r.holdSync(&w.hosts[i])
		}
	}
}

// holdSync stalls a disk, including the sync in flight, until just after the replica has overwritten what that sync
// covers. The acknowledgement then concerns entries, or a vote, that the replica no longer has.
func (r *reflexes) holdSync(h *host) {
	w := r.w
	if h.replica == nil || h.disk.stalled(w) {
		return
	}
	nanos := 2*electionNanos(w.scenario) + r.upTo(48)
	r.nemesis.slotFor(scenario.FaultDiskStall, h.index, nanos, "until it overwrites something")
	h.disk.stalledUntil = w.now + nanos
	r.held[h.index] = heldSync{true, h.role.term + core.Term(w.source.Choose(r.details, 4))}
	h.replanSync()
}

// cutPower ends the processes whose power has failed in the middle of their file operations.
func (r *reflexes) cutPower() {
	for i := range r.w.hosts {
		if h := &r.w.hosts[i]; h.disk.lastFiles != nil {
			r.w.emitFault(i, uint64(scenario.FaultPowerOne), 0, 1<<i, 0,
				show.Replica(uint64(h.id))+", between operations on two files")
			r.w.fault(scenario.FaultPowerOne)
			h.stop(downPower)
			r.w.queue.push(r.w.now+r.nemesis.duration(), eventStart, uint8(i), h.incarnation)
		}
	}
}

// heal implements faultDriver.
func (r *reflexes) heal() {
	r.cutPower()
	r.stopped = true
	r.w.phaseVisits = nil
	for i := range r.w.hosts {
		r.w.hosts[i].disk.fuse = 0
		r.w.hosts[i].withheld = withheld{}
	}
}
