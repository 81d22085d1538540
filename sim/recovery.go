package sim

import (
	"fmt"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/internal/choice"
	"github.com/seaworthy-raft/seaworthy/netsim"
	"github.com/seaworthy-raft/seaworthy/sim/check"
	"github.com/seaworthy-raft/seaworthy/sim/internal/plan"
)

// heal ends all faults, as far as the scenario allows. From here on links lose nothing
// and take less than half a heartbeat interval, clocks agree within a tenth, disks and
// state machines answer within a tick, and all replicas but a minority run. A disk that
// is slow for the whole run stays slow: the cluster has to recover all the same. Replicas
// that are left down, and links that are left cut, stay so for good.
func (w *world) heal() {
	s := w.scenario
	w.enter(phaseHealed)
	w.recovery = check.Recovery{HealedAt: w.now}
	latency := max(heartbeatNanos(s)/2, 2)
	w.nemesis.heal()
	w.mishap.heal()
	w.loss.heal()
	w.operator.end()
	w.settings.heal()
	w.directed.heal()
	w.release(w.network.Heal(w.now, latency, nil))
	w.queue.hasten(eventPacket, w.now+latency) // stragglers too
	for i := range w.hosts {
		w.hosts[i].heal()
	}
	w.saveNanos, w.restoreNanos = min(w.saveNanos, s.TickNanos), min(w.restoreNanos, s.TickNanos)
	w.queue.hasten(eventSave, w.now+w.saveNanos) // those under way too
	w.startAll()
	w.leaveCut()
	// A command may have to wait for two writes of a slow disk, the one under way and its
	// own, at the leader or at a follower. A client with less patience would never get an
	// answer.
	w.timeoutNanos = max(min(w.timeoutNanos, 2*electionNanos(s)), 4*s.SlowDisk.SyncNanos)
	for i := range w.clients {
		c := &w.clients[i]
		c.reach = 1<<len(w.hosts) - 1
		for h := range c.conns {
			if c.conns[h].Heal(w.now, latency) {
				c.tellCut(h)
			}
		}
		c.deadline = min(c.deadline, w.now+w.timeoutNanos)
		if c.state == clientIdle {
			c.wake(w.now + uint64(i)*s.TickNanos)
		}
	}
}

// heal ends the faults of both devices of a host. Work under way takes no longer than any
// work after it.
func (h *host) heal() {
	w := h.w
	d, a := &h.disk, &h.applier
	d.device.heal(w.scenario.TickNanos)
	a.heal(w.scenario.TickNanos)
	h.writes.failing = false
	if h.replica == nil {
		return
	}
	if h.writes.syncing != h.writes.synced {
		d.plan(h, eventDisk, d.takes(w, 0))
	}
	if h.work.busy {
		a.plan(h, eventTask, a.takes(w, 0))
	}
}

// startAll starts all replicas that are down, and stops the minority that is to stay
// down.
func (w *world) startAll() {
	set := w.machines()
	var order []int
	for i := range w.hosts {
		if set>>i&1 != 0 {
			order = append(order, i)
		}
	}
	leave := min(w.scenario.LeaveDown, (len(order)-1)/2)
	if leave > 0 {
		choice.Shuffle(w.source, w.stream("leave-down", 0, 0), order)
	}
	// After changes of members, a minority of the machines may be more than a minority of
	// the voters.
	standings := w.checker.Standings()
	for _, i := range order {
		standings[i].Up = !w.hosts[i].out && !w.hosts[i].lost
	}
	for k, i := range order {
		h := &w.hosts[i]
		if k < leave && standings[i].Up {
			standings[i].Up = false
			if !check.MayStall(standings, check.AllLinks(len(w.hosts))) {
				h.stop(downCrash, w.nemesis.victims)
				continue
			}
			standings[i].Up = true
		}
		h.start()
		w.touched(i)
	}
}

// leaveCut leaves some links cut for good, if the scenario says so and the cluster can
// still make progress.
func (w *world) leaveCut() {
	n := len(w.hosts)
	w.links = check.AllLinks(n)
	if w.scenario.LeaveCut == "" {
		return
	}
	st := w.stream("leave-cut", 0, 0)
	var m netsim.Matrix
	for shape := range netsim.Shapes {
		if shape.String() == w.scenario.LeaveCut {
			m = shape.Draw(w.source, st, w.installed)
		}
	}
	l := check.AllLinks(n)
	for i := range m {
		l[i] &= m[i] | ^uint64(0)<<len(m)
	}
	if m == nil || check.MayStall(w.checker.Standings(), l) {
		return
	}
	w.links = l
	w.network.Partition(m)
	w.tell(TraceEvent{Kind: TraceFault, Replica: -1, Words: [4]uint64{uint64(FaultMatrix)}, Lasts: true, Detail: linksText(m) + ", for good"})
}

// recover runs the healed cluster until it has recovered, and fails the run if that takes
// too long.
func (w *world) recover() {
	p := w.pace()
	bound := p.BoundNanos()
	w.result.RecoveryBoundTicks = p.Ticks(bound)
	deadline := w.now + min(bound, never/4)
	for !w.over() && w.now < deadline {
		w.runUntil(min(w.now+w.scenario.TickNanos, deadline))
		w.recovery.Observe(w.checker, w.links, w.now, w.probeAnswered, w.settled())
		w.observeSteadyLeader()
		if w.recovery.Done() && w.quiet() {
			w.result.RecoveryTicks = p.Ticks(w.recovery.Nanos())
			return
		}
	}
	if w.over() || check.MayStall(w.checker.Standings(), w.links) {
		return
	}
	missing := w.recovery.Missing()
	if w.recovery.Done() {
		missing = "a client was not answered"
	}
	w.fail(Liveness, PropertyRecovery, fmt.Sprintf("%s within %d ticks after the faults had ended at %s",
		missing, p.Ticks(bound), secondsText(w.recovery.HealedAt)))
}

// settled reports whether the leader has nothing left to finish: no joint or uncommitted
// configuration, no transfer, and no planned promotion of a learner within its reach. It
// also has to be a voter itself, or about to become one.
func (w *world) settled() bool {
	l := w.leader()
	if l < 0 {
		return false
	}
	raft := w.hosts[l].replica.Core()
	st, c := raft.Status(), raft.Configuration()
	if st.Successor != 0 || st.Commit < c.Index || c.IsJoint() || !c.Votes(st.ID) && !c.Promotes(st.ID) {
		return false
	}
	promotes := false
	for _, op := range c.Planned {
		if op.Kind == confchange.Promote {
			if !w.inTouch(l, op.ID) {
				return true // the whole plan waits for this replica forever
			}
			promotes = true
		}
	}
	if !promotes {
		return true
	}
	next := c.Enter()
	silent := 0
	for _, id := range next.Voters {
		if !w.inTouch(l, id) {
			silent++
		}
	}
	// The leader does not enter a configuration in which nothing could be committed.
	return 2*silent >= len(next.Voters)
}

// inTouch reports whether a replica exchanges messages with the leader, and counts.
func (w *world) inTouch(leader int, id core.ReplicaID) bool {
	h := &w.hosts[int(id)-1]
	return h.index == leader || h.replica != nil && !h.lost && w.links.Both(leader, h.index)
}

// quiet reports whether no client waits and no replica owes an answer.
func (w *world) quiet() bool {
	for i := range w.clients {
		if w.clients[i].state != clientIdle {
			return false
		}
	}
	for i := range w.requests.slots {
		if w.requests.slots[i].out {
			return false
		}
	}
	return true
}

// pace returns how fast the healed cluster can work. Data that a replica lacks moves as
// fast as the slowest of these allows: the link, or one window of appends or one chunk of
// a snapshot per round trip.
func (w *world) pace() *check.Pace {
	s := w.scenario
	p := &check.Pace{ElectionTicks: s.ElectionTicks, TickNanos: s.TickNanos, SlowestTickNanos: s.TickNanos, SyncNanos: s.SlowDisk.SyncNanos}
	owed := uint64(0)
	for i := range w.hosts {
		h := &w.hosts[i]
		if h.clock.rate != 0 {
			p.SlowestTickNanos = max(p.SlowestTickNanos, mulDiv(s.TickNanos, plan.ClockExact, h.clock.rate))
		}
		d := h.disk.memory.Durable()
		bytes := d.Snapshot.Size
		if h.replica != nil {
			c := h.replica.Core()
			st := c.Status()
			for j := st.First; j <= st.Last.Index; j++ {
				if e, ok := c.Entry(j); ok {
					bytes += e.Bytes()
				}
			}
		}
		owed = max(owed, bytes)
	}
	// A snapshot that is still to be taken may be just as huge.
	p.OwedBytes = owed + s.HugeBytes
	// A round trip, with a sync and a task at either end, and with one write of the slow
	// disk if there is one: each chunk of a snapshot waits for the previous one.
	trip := heartbeatNanos(s) + 4*s.TickNanos + p.SyncNanos
	l := &s.Limits
	window := min(l.InflightBytes, uint64(l.InflightMessages)*l.MessageBytes, uint64(l.ChunkBytes), l.ApplyBytes)
	p.BytesPerSecond = max(mulDiv(max(window, 64), 1e9, trip), 1)
	if b := s.Links.BytesPerSecond; b != 0 {
		p.BytesPerSecond = min(p.BytesPerSecond, b)
	}
	return p
}
