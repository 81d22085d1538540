package sim

import (
	"fmt"
	"math/bits"
	"strings"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/core/quorum"
	"github.com/seaworthy-raft/seaworthy/internal/choice"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim/check"
	"github.com/seaworthy-raft/seaworthy/sim/internal/plan"
)

// The operator changes the members of the cluster and transfers leadership, at bad
// moments and with incomplete knowledge. It asks any replica, repeats requests before
// they are answered, and asks for invalid changes. It makes full use of what an operator
// may rely on:
//
//   - A spare replica is installed with an empty disk when its addition is requested, or
//     some time later. Its id is one more than the highest id that the replica asked
//     knows of. If the request comes to nothing, the next one uses the same id, and the
//     same machine with its disk.
//   - A replica may be taken away for good, with its disk, once its removal is known to
//     be committed. Until then, every machine comes back.
//   - A replica that was asked to resign is started again.

// votersMost is how many voters the operator wants at most.
const votersMost = 7

// operator makes one request after another, at once or at the moment at which it does the
// most harm. Whatever is unfinished when the faults end, the cluster has to finish by
// itself.
type operator struct {
	w       *world
	moves   choice.Stream
	details choice.Stream
	times   choice.Stream
	odds    *choice.Weights
	kinds   []plan.Request // by position in odds; the first is none
	stopped bool

	triggerWait
	ambush plan.Request // the request that waits for its moment

	removed uint64 // replicas known to be removed, as bits
	updates int
	seen    core.EntryID // the configuration that the previous request was made for
}

func (o *operator) begin(w *world) {
	o.w = w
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

// operatorTriggers are the moments that its requests may wait for; above all the one at
// which a new leader has committed nothing yet.
var operatorTriggers = [...]trigger{
	triggerLeader, triggerMembers, triggerJoint, triggerCommitted, triggerTransfer, triggerTimeoutNow,
	triggerCandidate, triggerLeader, triggerTruncate, triggerPublish, triggerInstall, triggerUnsynced,
}

// pause returns when the next move comes.
func (o *operator) pause() uint64 {
	return o.w.now + o.w.scenario.Operator.EveryNanos/8*uint64(1+o.w.source.Choose(o.times, 16))
}

// while draws a time up to eight election timeouts, with each order of magnitude equally
// likely.
func (o *operator) while() uint64 {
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

// fire makes the request whose moment has come, between two events.
func (o *operator) fire() {
	if o.pending {
		o.pending = false
		o.ask(o.ambush, o.chosen)
	}
}

// addressee returns the replica to ask: mostly the leader, or the replica at which a
// trigger has fired. It returns -1 if that replica is down.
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

// ask makes a request of this kind and sends it, perhaps more than once.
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

// send gives a request to the process that runs now.
func (o *operator) send(kind plan.Request, at int, change core.Change, target core.ReplicaID) {
	w := o.w
	h := &w.hosts[at]
	if h.replica == nil {
		return
	}
	o.address(&change)
	slot := w.requests.take()
	q := &w.requests.slots[slot]
	q.operator.ask, q.host, q.incarnation = kind, uint8(at), h.incarnation
	q.operator.change, q.operator.target, q.read = change, target, kind == plan.OpBarrier
	w.queue.push(w.now, eventOperatorRequest, uint8(at), slot)
	if kind == plan.OpResign {
		// It is shut down when it has answered, or when that takes too long.
		h.resigned = true
		w.queue.push(w.now+o.while(), eventShutDown, uint8(at), h.incarnation)
	}
}

// operatorRequest passes a request of the operator to the replica.
func (h *host) operatorRequest(slot uint32) {
	w := h.w
	q := &w.requests.slots[slot]
	if q.incarnation != h.incarnation {
		w.forgetRequest(slot)
		return
	}
	was := h.replica.Core().SoftState()
	q.out, q.since, q.operator.led, q.operator.term = true, w.now, was.Role == core.RoleLeader, was.Term
	tag := w.requests.tag(slot)
	w.emitWith(TraceAsk, h.index, uint64(q.operator.ask), tag, uint64(q.operator.target), uint64(len(q.operator.change.Operations)),
		func() string { return changeText(&q.operator.change) })
	w.checker.OnRequest(h.index, q.operator.change.Operations)
	switch q.operator.ask {
	case plan.OpTransfer:
		h.replica.Transfer(tag, q.operator.target)
	case plan.OpCampaign:
		w.mark(check.MarkCampaignAsked)
		h.replica.Campaign(tag)
	case plan.OpResign:
		w.checker.OnResign(h.index)
		h.replica.Resign(tag)
	case plan.OpBarrier:
		q.ticks = h.clock.delivered
		h.reads.noteRead(q.ticks)
		q.asked = w.checker.OnRead(h.index, false)
		h.replica.Barrier(tag)
	default:
		h.replica.Change(tag, q.operator.change)
	}
	w.checker.OnRequested(h.index)
	if q.out && (q.operator.ask == plan.OpTransfer || q.operator.ask == plan.OpResign) {
		h.awaited.tag, h.awaited.askedAt = tag, h.clock.delivered
	}
}

// answered handles the answer to a request.
func (o *operator) answered(h *host, q *request, a *replica.Answer) {
	w := o.w
	what := uint64(a.Index)
	switch {
	case a.Kind == replica.AnswerRefused:
		what = uint64(a.Reason)
	case q.operator.ask >= plan.OpTransfer:
		what = uint64(a.Leader)
	}
	w.emit(TraceAnswered, h.index, uint64(q.operator.ask), a.Tag, uint64(a.Kind), what)
	if a.Kind == replica.AnswerApplied {
		o.moved(&q.operator.change)
	}
	if q.operator.late && (a.Kind != replica.AnswerRefused || a.Reason != core.RefusedHalted) {
		w.failAt(Safety, h.index, PropertyHalted, fmt.Sprintf("it answers a request that came later: %v, %v", a.Kind, a.Reason))
	}
	switch q.operator.ask {
	case plan.OpTransfer:
		switch {
		case a.Kind == replica.AnswerApplied && (a.Leader == 0 || q.operator.target != 0 && a.Leader != q.operator.target):
			w.failAt(Safety, h.index, PropertyTransferAnswered, fmt.Sprintf("a transfer to replica %d (0: any) was answered as done, but the leader is replica %d (0: none)", q.operator.target, a.Leader))
		case a.Kind == replica.AnswerUnknown:
			w.failAt(Safety, h.index, PropertyTransferAnswered, "a transfer was answered with an unknown outcome")
		case a.Kind == replica.AnswerApplied:
			w.checker.OnTransferred(h.index, a.Leader, q.operator.term)
		}
	case plan.OpResign:
		if a.Kind == replica.AnswerApplied {
			w.checker.OnResigned(h.index)
			if q.operator.led && a.Leader != 0 {
				w.mark(check.MarkResigned)
			}
		}
		if w.source.Chance(o.times, 1, 2) { // otherwise at the time that send has planned
			w.queue.push(w.now, eventShutDown, uint8(h.index), h.incarnation)
		}
	case plan.OpBarrier:
		w.drilled.passed = w.drilled.passed || a.Kind == replica.AnswerApplied
	case plan.OpInvalid:
		if a.Kind != replica.AnswerRefused {
			w.failAt(Safety, h.index, PropertyRefusal, fmt.Sprintf("an invalid change was not refused, but answered: %v", a.Kind))
		}
	}
}

// operations returns the operations of a change to the configuration c; nil: there is
// nothing to ask for.
func (o *operator) operations(kind plan.Request, at int, c *core.Configuration) []core.Operation {
	w := o.w
	var ops []core.Operation
	used := uint64(0)
	add := func(kind confchange.OperationKind, id core.ReplicaID) {
		if id != 0 && used>>id&1 == 0 {
			used |= 1 << id
			ops = append(ops, core.Operation{Kind: kind, ID: id})
		}
	}
	next := c.HighestID()
	grow := func(kind confchange.OperationKind) bool {
		if !o.mayInstall(int(next)) {
			return false
		}
		next++
		add(kind, next)
		o.install(int(next) - 1)
		return true
	}
	few := len(c.Voters) <= 2
	switch kind {
	case plan.OpAddVoter:
		if !grow(confchange.AddVoter) {
			add(confchange.Promote, o.anyOf(c.Learners))
		}
	case plan.OpAddLearner:
		if !grow(confchange.AddLearner) {
			add(confchange.Demote, o.anyOf(c.Voters))
		}
	case plan.OpPromote:
		add(confchange.Promote, o.anyOf(c.Learners))
	case plan.OpDemote:
		add(confchange.Demote, o.anyOf(c.Voters))
	case plan.OpRemove:
		switch {
		case few && len(c.Learners) > 0:
			add(confchange.Remove, o.anyOf(c.Learners))
		default:
			add(confchange.Remove, o.member(c))
		}
	case plan.OpRemoveLeader:
		id := w.hosts[at].replica.Leader()
		if l := w.leader(); l >= 0 {
			id = w.hosts[l].id
		}
		if c.Has(id) {
			add(confchange.Remove, id)
		}
	case plan.OpReplace:
		for k := 1 + w.source.Choose(o.details, 3); k > 0; k-- {
			if grow(confchange.AddVoter) {
				add(confchange.Remove, o.anyOf(c.Voters))
			} else {
				add(confchange.Promote, o.anyOf(c.Learners))
				add(confchange.Demote, o.anyOf(c.Voters))
			}
		}
	case plan.OpShuffle:
		for _, id := range c.Voters {
			if w.source.Choose(o.details, 3) == 1 {
				add(confchange.Demote, id)
			}
		}
		for _, id := range c.Learners {
			switch w.source.Choose(o.details, 6) {
			case 1, 2, 3:
				add(confchange.Promote, id)
			case 4:
				add(confchange.Remove, id)
			}
		}
	case plan.OpUpdate:
		add(confchange.Update, o.member(c))
		o.updates++
		for i := range ops {
			ops[i].Address = fmt.Sprintf("m%d.%d", ops[i].ID, o.updates)
			ops[i].Priority = uint8(w.source.Choose(o.details, 4))
			switch w.source.Choose(w.stream("operator/fields", 0, 0), 4) {
			case 1:
				ops[i].Address = ""
			case 2:
				ops[i].Priority = 0
			}
		}
	case plan.OpInvalid:
		return o.wrong(c)
	}
	if few && w.source.Choose(o.details, 4) != 1 && !keepsVoters(ops) {
		return nil
	}
	if begun, err := c.Begin(ops); err == nil {
		if end := begun.Enter(); len(end.Voters) > votersMost || len(begun.Voters) > votersMost {
			return nil
		}
	}
	return ops
}

// keepsVoters reports whether no replica is removed or demoted.
func keepsVoters(ops []core.Operation) bool {
	for i := range ops {
		if k := ops[i].Kind; k == confchange.Remove || k == confchange.Demote {
			return false
		}
	}
	return true
}

// wrong returns a change that a leader has to refuse. It is asked for on the condition
// that the leader's configuration is still c.
func (o *operator) wrong(c *core.Configuration) []core.Operation {
	nobody := core.ReplicaID(len(o.w.hosts) + 1)
	switch o.w.source.Choose(o.details, 11) {
	case 1:
		return []core.Operation{{Kind: confchange.Remove, ID: nobody}}
	case 2:
		return []core.Operation{{Kind: confchange.AddVoter, ID: 1}} // id 1 was used before, and no id is used twice
	case 3:
		return []core.Operation{{Kind: confchange.Promote, ID: nobody}, {Kind: confchange.Promote, ID: nobody}}
	case 4:
		return []core.Operation{{Kind: confchange.Demote, ID: nobody}}
	case 5:
		// No voter would be left.
		var ops []core.Operation
		for _, id := range c.Voters {
			ops = append(ops, core.Operation{Kind: confchange.Remove, ID: id})
		}
		return ops
	case 6:
		return []core.Operation{{Kind: confchange.AddLearner}}
	case 7:
		// If c has no members, the founders meet the condition too: no entry names either.
		highest := max(c.HighestID(), core.ReplicaID(o.w.scenario.Replicas))
		return []core.Operation{{Kind: confchange.AddLearner, ID: highest + confchange.IDLeapMax + 1}}
	case 8:
		someone := o.anyOf(c.Voters)
		return []core.Operation{{Kind: confchange.Update, ID: someone}, {Kind: confchange.Demote, ID: someone}}
	case 9:
		return []core.Operation{{Kind: confchange.Update, ID: o.anyOf(c.Voters), Address: strings.Repeat("a", confchange.AddressBytesMax+1)}}
	case 10:
		ops := make([]core.Operation, 2*quorum.VotersMax+1)
		for i := range ops {
			ops[i] = core.Operation{Kind: confchange.AddVoter, ID: c.HighestID() + core.ReplicaID(i) + 1}
		}
		return ops
	default:
		return []core.Operation{{Kind: confchange.Update, ID: nobody}}
	}
}

// mayInstall reports whether the machine at position i can be added as a new replica.
func (o *operator) mayInstall(i int) bool {
	return i < len(o.w.hosts) && !o.w.hosts[i].retired
}

// install starts the machine at position i, now or later, unless it was installed before.
func (o *operator) install(i int) {
	w := o.w
	if i < w.installed {
		return
	}
	w.installed = i + 1
	if w.source.Choose(o.details, 4) == 1 {
		w.queue.push(w.now+o.while(), eventStart, uint8(i), 0)
		return
	}
	w.restart(i, 0)
}

// anyOf draws a replica from a set, or zero if the set is empty. Half of the draws prefer
// a replica that is down or paused.
func (o *operator) anyOf(set []core.ReplicaID) core.ReplicaID {
	if len(set) == 0 {
		return 0
	}
	k := o.w.source.Choose(o.details, 2*len(set))
	if k >= len(set) {
		k -= len(set)
		for i := range set {
			if h := &o.w.hosts[set[(k+i)%len(set)]-1]; h.replica == nil || h.paused {
				return h.id
			}
		}
	}
	return set[k]
}

// member draws any member.
func (o *operator) member(c *core.Configuration) core.ReplicaID {
	var all []core.ReplicaID
	c.Each(func(id core.ReplicaID) { all = append(all, id) })
	return o.anyOf(all)
}

// target draws the target of a transfer by the replica at position at.
func (o *operator) target(at int) core.ReplicaID {
	w := o.w
	c := w.hosts[at].replica.Core().Configuration()
	switch w.source.Choose(o.details, 9) {
	default:
		return 0 // the most suitable one
	case 1, 2, 3:
		return o.anyOf(c.Voters)
	case 4, 5: // the voter whose log is shortest
		lagging := core.ReplicaID(0)
		least := core.Index(never)
		for _, id := range c.Voters {
			if last := w.hosts[id-1].disk.memory.Durable().Last.Index; last < least {
				lagging, least = id, last
			}
		}
		return lagging
	case 6:
		return o.anyOf(c.Learners)
	case 7:
		return w.hosts[at].id
	case 8: // any machine, member or not
		return w.hosts[w.source.Choose(o.details, w.installed)].id
	}
}

// heardRemoved handles the report that the removal of the replica at position i is
// committed.
func (o *operator) heardRemoved(i int) {
	w := o.w
	if i >= len(w.hosts) || o.removed>>i&1 != 0 || o.stopped {
		return
	}
	o.removed |= 1 << i
	if w.source.Chance(o.details, uint32(w.scenario.Operator.Retire), 100) {
		at := w.now
		if w.source.Choose(o.details, 2) == 1 {
			at += o.while()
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
	h.stop(downRetired, o.details)
	h.retired = true
}

// shutDown handles an eventShutDown: the process ends in good order, and starts again
// later.
func (o *operator) shutDown(i int, incarnation uint32) {
	h := &o.w.hosts[i]
	if o.stopped || h.replica == nil || h.incarnation != incarnation {
		return
	}
	h.stop(downOrderly, o.details)
	o.w.queue.push(o.w.now+o.while(), eventStart, uint8(i), h.incarnation)
}

// end stops the operator. Processes that were asked to resign are shut down; the world
// then starts every replica that is down.
func (o *operator) end() {
	o.stopped = true
	o.disarm()
	for i := range o.w.hosts {
		if h := &o.w.hosts[i]; h.resigned {
			h.stop(downOrderly, o.details)
		}
	}
}
