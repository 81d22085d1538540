package sim

import (
	"math/bits"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/check"
	"github.com/seaworthy-raft/seaworthy/internal/choice"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim/internal/plan"
)

// The operator changes the membership and transfers leadership, at bad moments and with incomplete knowledge. It asks
// any replica, repeats requests before they are answered, and requests invalid changes. It makes full use of what an
// operator may rely on:
//
//   - A spare is installed with an empty disk when its addition is requested, or some time later. Its ID is one more
//     than the highest ID that the asked replica knows. If the request fails, the next one reuses that ID, and the same
//     machine with its disk.
//   - A replica may be decommissioned, with its disk, once its removal is known to be committed. Until then, every
//     machine comes back.
//   - A replica that was asked to resign is restarted.

// votersMost is the largest number of voters that the operator asks for.
const votersMost = 7

// operator is the driver that sends administrative requests, either at once or at a trigger. Whatever is unfinished
// when the faults end, the cluster must finish by itself.
type operator struct {
	w       *world
	moves   choice.Stream
	details choice.Stream
	times   choice.Stream
	odds    *choice.Weights
	kinds   []plan.Request // by position in odds; the first means none
	stopped bool

	triggerWait
	ambush plan.Request // the request that waits for its trigger

	removed uint64 // the replicas known to be removed, as a bit set
	updates int
	seen    core.EntryID // the configuration that the previous request was made for
}

func (o *operator) begin() {
	w := o.w
	o.moves = w.stream("operator/move", 0, 0)
	o.details = w.stream("operator/detail", 0, 0)
	o.times = w.stream("operator/time", 0, 0)
	s := &w.scenario.Operator
	weights := []uint32{1}
	o.kinds = []plan.Request{plan.OpNone}
	for k := plan.OpNone + 1; k < plan.OpCount; k++ {
		if int(k) < len(s.Requests) && s.Requests[k] != 0 {
			o.kinds = append(o.kinds, k)
			weights = append(weights, s.Requests[k])
		}
	}
	if s.EveryNanos == 0 || len(weights) == 1 {
		return
	}
	o.odds = choice.NewWeights(weights...)
	w.queue.push(o.pause(), eventOperate, 0, 0)
}

func (o *operator) handle(e event) {
	switch e.kind {
	case eventOperate:
		o.move()
	case eventShutDown:
		o.shutDown(int(e.who), e.arg)
	case eventRetire:
		o.retire(int(e.who))
	}
}

// operatorTriggers are the triggers that a request may wait for. The most valuable one, a new leader that has committed
// nothing yet, is listed twice.
var operatorTriggers = [...]trigger{
	triggerLeader, triggerMembers, triggerJoint, triggerCommitted, triggerTransfer, triggerTimeoutNow,
	triggerCandidate, triggerLeader, triggerTruncate, triggerPublish, triggerInstall, triggerUnsynced,
}

// pause returns the time of the next move.
func (o *operator) pause() uint64 {
	return o.w.now + o.w.scenario.Operator.EveryNanos/8*uint64(1+o.w.source.Choose(o.times, 16))
}

// delay draws a duration of up to eight election timeouts, with each order of magnitude equally likely.
func (o *operator) delay() uint64 {
	timeout := max(electionNanos(o.w.scenario), 8)
	return o.w.source.ChooseLog(o.times, timeout/8, timeout*8)
}

// move handles an eventOperate.
func (o *operator) move() {
	w := o.w
	if o.stopped {
		return
	}
	s := &w.scenario.Operator
	if kind := o.kinds[w.source.Pick(o.moves, o.odds)]; kind != plan.OpNone {
		if o.armed == triggerNone && w.source.Chance(o.moves, uint32(s.Ambush), 100) {
			o.ambush = kind
			o.arm(w, o.moves, operatorTriggers[:])
			if o.armed == triggerLeader {
				o.countdown = 0
			}
		} else {
			o.ask(kind, -1)
		}
	}
	w.queue.push(o.pause(), eventOperate, 0, 0)
}

// fire implements ambusher. It sends the request whose trigger has occurred.
func (o *operator) fire() {
	if o.pending {
		o.pending = false
		o.ask(o.ambush, o.chosen)
	}
}

// addressee returns the replica to ask, usually the leader or the one at which the trigger occurred. It returns -1 if
// that replica is down.
func (o *operator) addressee(kind plan.Request, chosen int) int {
	w := o.w
	anywhere := w.source.Chance(o.moves, uint32(w.scenario.Operator.Anywhere), 100)
	at := w.leader()
	switch {
	case chosen >= 0 && !anywhere:
		at = chosen
	case anywhere || at < 0 || kind == plan.OpCampaign:
		set := w.machines()
		at = nth(set, w.source.Choose(o.moves, bits.OnesCount64(set)))
	}
	if w.hosts[at].replica == nil {
		return -1
	}
	return at
}

// ask builds a request of this kind and sends it, possibly more than once.
func (o *operator) ask(kind plan.Request, chosen int) {
	w := o.w
	at := o.addressee(kind, chosen)
	if at < 0 {
		return
	}
	var change core.Change
	var target core.ReplicaID
	switch kind {
	case plan.OpTransfer:
		target = o.target(at)
	case plan.OpCampaign, plan.OpResign:
	default:
		c := w.hosts[at].replica.Core().Configuration()
		change.Operations = o.operations(kind, at, &c)
		if change.Operations == nil {
			return
		}
		if kind == plan.OpInvalid || w.source.Chance(o.moves, uint32(w.scenario.Operator.Conditional), 100) {
			change.If, change.IfSet = c.EntryID, true
			if kind != plan.OpInvalid && w.source.Choose(o.details, 4) == 1 {
				change.If = o.seen
			}
		}
		o.seen = c.EntryID
	}
	o.send(kind, at, change, target)
	for w.source.Chance(o.moves, uint32(w.scenario.Operator.Repeat), 100) {
		if w.source.Chance(o.moves, 1, 2) {
			set := w.machines()
			at = nth(set, w.source.Choose(o.moves, bits.OnesCount64(set)))
		}
		o.send(kind, at, change, target)
	}
}

// send sends a request to the current process of the host at position at.
func (o *operator) send(kind plan.Request, at int, change core.Change, target core.ReplicaID) {
	w := o.w
	h := &w.hosts[at]
	if h.replica == nil {
		return
	}
	o.address(&change)
	change.AnyOrder = w.scenario.Host.AnyOrder
	slot := w.requests.take()
	q := &w.requests.slots[slot]
	q.admin.kind, q.host, q.incarnation = kind, uint8(at), h.incarnation
	q.admin.change, q.admin.target, q.read = change, target, kind == plan.OpBarrier
	w.queue.push(w.now, eventAdmin, uint8(at), slot)
	if kind == plan.OpResign {
		// The process is shut down when it has answered, or when that takes too long.
		h.resigned = true
		w.queue.push(w.now+o.delay(), eventShutDown, uint8(at), h.incarnation)
	}
}

// sawAnswer implements answerObserver.
func (o *operator) sawAnswer(h *host, q *adminRequest, a *replica.Answer) {
	if a.Kind == replica.AnswerApplied {
		o.moved(&q.change)
	}
	// A replica that has resigned is shut down now, or at the time that send has scheduled.
	if q.kind == plan.OpResign && o.w.source.Chance(o.times, 1, 2) {
		o.w.queue.push(o.w.now, eventShutDown, uint8(h.index), h.incarnation)
	}
}

// sawEvent implements eventObserver.
func (o *operator) sawEvent(h *host, e core.Event) {
	o.act(h, e)
	if e.Kind == core.EventRemoved {
		o.sawRemoved(int(e.Replica) - 1)
	}
}

// sawRemoved handles the report that the removal of the replica at position i is committed.
func (o *operator) sawRemoved(i int) {
	w := o.w
	if i >= len(w.hosts) || o.removed>>i&1 != 0 || o.stopped {
		return
	}
	o.removed |= 1 << i
	if w.source.Chance(o.details, uint32(w.scenario.Operator.Retire), 100) {
		at := w.now
		if w.source.Choose(o.details, 2) == 1 {
			at += o.delay()
		}
		w.queue.push(at, eventRetire, uint8(i), 0)
	}
}

// retire handles an eventRetire.
func (o *operator) retire(i int) {
	h := &o.w.hosts[i]
	if o.stopped || h.retired {
		return
	}
	o.w.mark(check.MarkRemovedStopped)
	h.stop(downRetired)
	h.retired = true
}

// shutDown handles an eventShutDown: the process exits cleanly, and restarts later.
func (o *operator) shutDown(i int, incarnation uint32) {
	h := &o.w.hosts[i]
	if o.stopped || h.replica == nil || h.incarnation != incarnation {
		return
	}
	h.stop(downOrderly)
	o.w.queue.push(o.w.now+o.delay(), eventStart, uint8(i), h.incarnation)
}

// heal implements faultDriver. It shuts down the processes that were asked to resign; the world then starts every
// replica that is down.
func (o *operator) heal() {
	o.stopped = true
	o.disarm()
	for i := range o.w.hosts {
		if h := &o.w.hosts[i]; h.resigned {
			h.stop(downOrderly)
		}
	}
}

// act lets the host or its operator react to an event, if the scenario is Attentive.
func (o *operator) act(h *host, e core.Event) {
	w := h.w
	if !w.scenario.Attentive || w.phase != phaseFaults {
		return
	}
	st := w.stream("attentive", h.index, 0)
	switch {
	case e.Kind == core.EventRemoved && e.Replica == h.id:
		w.queue.push(w.now, eventRetire, uint8(h.index), 0)
	case e.Kind == core.EventDiskStalled && w.source.Chance(st, 1, 2):
		w.queue.push(w.now, eventShutDown, uint8(h.index), h.incarnation)
	case e.Kind == core.EventTransfer && w.source.Chance(st, 1, 2):
		target := e.Replica
		if w.source.Chance(st, 1, 2) {
			target = 0
		}
		o.send(plan.OpTransfer, h.index, core.Change{}, target)
	}
}
