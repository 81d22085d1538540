package sim

import (
	"fmt"
	"strings"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/linearizability"
	"github.com/seaworthy-raft/seaworthy/sim/check"
	"github.com/seaworthy-raft/seaworthy/sim/internal/plan"
)

// request is a request on its way to a replica, or waiting there for its answer.
type request struct {
	client      uint8
	host        uint8
	read        bool
	out         bool // with the replica, to be answered
	used        bool
	epoch       uint32
	incarnation uint32 // of the process it was sent to
	serial      uint32
	op          linearizability.OpID
	bytes       []byte
	since       uint64            // when the replica was asked
	ticks       uint64            // of a read: the replica's, then
	asked       check.PendingRead // of a read: how things were when it was asked
	reading     reading
	operator    operatorPart // zero: it is a client's
}

// operatorPart is what only a request of the operator has.
type operatorPart struct {
	ask    plan.Request
	change core.Change
	target core.ReplicaID
	led    bool // the replica led when it was asked
	term   core.Term
	late   bool // the replica had halted before
}

// requests holds requests in slots that are reused. A tag is a slot and a serial.
type requests struct {
	slots []request
	free  []uint32
	next  uint32
}

const tagSerialBits = 31

func (r *requests) take() uint32 {
	r.next = (r.next + 1) & (1<<tagSerialBits - 1)
	var slot uint32
	if n := len(r.free); n > 0 {
		slot = r.free[n-1]
		r.free = r.free[:n-1]
	} else {
		r.slots = append(r.slots, request{})
		slot = uint32(len(r.slots) - 1)
	}
	r.slots[slot] = request{used: true, serial: r.next}
	return slot
}

func (r *requests) tag(slot uint32) uint64 {
	return uint64(r.slots[slot].serial)<<32 | uint64(slot)
}

// find returns the request with this tag if it waits for its answer, or nil.
func (r *requests) find(tag uint64) (uint32, *request) {
	slot := uint32(tag)
	if int(slot) >= len(r.slots) {
		return 0, nil
	}
	q := &r.slots[slot]
	if !q.used || !q.out || uint64(q.serial) != tag>>32 {
		return 0, nil
	}
	return slot, q
}

func (w *world) forgetRequest(slot uint32) {
	q := &w.requests.slots[slot]
	if q.used {
		*q = request{}
		w.requests.free = append(w.requests.free, slot)
	}
}

// abandonRequests forgets the requests that a process has not answered when it ends, and
// cuts its connections.
func (w *world) abandonRequests(host int) {
	for slot := range w.requests.slots {
		if q := &w.requests.slots[slot]; q.out && int(q.host) == host {
			w.forgetRequest(uint32(slot))
		}
	}
	for i := range w.clients {
		w.clients[i].cut(host)
	}
}

// request handles the arrival of a client's request.
func (h *host) request(slot uint32, at uint64) {
	w := h.w
	p := &w.packets.slots[slot]
	r := p.request
	from := p.from
	arrives := w.clients[from].conns[h.index].Arrives(p.epoch, at)
	w.packets.release(slot)
	q := &w.requests.slots[r]
	if !arrives || q.incarnation != h.incarnation {
		if w.sink != nil {
			w.tellLost(h.index, fmt.Sprintf("request of c%d, whose connection was cut on its way", from))
		}
		w.forgetRequest(r)
		return
	}
	w.result.Deliveries++
	q.out, q.since = true, w.now
	tag := w.requests.tag(r)
	w.emit(TraceRequest, h.index, uint64(q.client), uint64(q.op), flag(q.read), 0)
	if q.read {
		q.asked = w.checker.OnRead(h.index, q.reading == readByLease)
	} else {
		w.checker.OnPropose(h.index)
	}
	switch {
	case q.read:
		room, query := h.room(), q.bytes
		q.ticks = h.clock.delivered
		h.reads.noteRead(q.ticks)
		h.refusal = refusal{tag: tag}
		h.read(tag, q)
		h.checkRead(&room, query)
	case w.scenario.BatchNanos != 0:
		if len(h.batch) == 0 {
			w.queue.push(w.now+w.scenario.BatchNanos, eventBatch, uint8(h.index), h.incarnation)
		}
		h.batch = append(h.batch, core.Proposal{Tag: tag, Data: q.bytes})
	default:
		h.one[0] = core.Proposal{Tag: tag, Data: q.bytes}
		h.propose(h.one[:])
	}
}

// read passes a read to the replica.
func (h *host) read(tag uint64, q *request) {
	switch q.reading {
	case readByLease:
		h.replica.ReadLease(tag, q.bytes, h.w.scenario.LeaseDriftPPM)
		h.w.checker.OnLease(h.index, &q.asked, h.w.scenario.LeaseDriftPPM)
	case readBarrier:
		h.replica.Barrier(tag)
	default:
		h.replica.Read(tag, q.bytes)
	}
}

// propose passes proposals to the replica, and notes which entries they became: those
// that were not refused at once are in the log, in their order.
func (h *host) propose(proposals []core.Proposal) {
	w := h.w
	before := h.room()
	last := before.last
	h.refusal = refusal{tag: proposals[0].Tag}
	h.proposing = true
	h.replica.ProposeBatch(proposals)
	h.proposing = false
	h.endTurn() // for the refusals
	h.checkProposed(&before, proposals[0].Data)
	var s core.Status
	h.replica.Core().ReadStatus(&s)
	for i := range proposals {
		if _, q := w.requests.find(proposals[i].Tag); q != nil {
			last++
			w.ledger.add(core.EntryID{Term: s.Term, Index: last}, q.op, w.allowed())
		}
	}
	if last != s.Last.Index {
		w.failAt(Safety, h.index, PropertyAccepted, fmt.Sprintf("the accepted proposals end at index %d, but the log ends at %d", last, s.Last.Index))
	}
	if last > before.last {
		w.saw(triggerProposal, h)
	}
}

// ledger maps every entry that was ever proposed, by EntryID, to its operation. Several
// entries of different terms may have had the same index; at most one of them is applied.
type ledger struct {
	heads   []int32 // by index: the last proposal put there, + 1
	entries []proposed
	applied core.Index // the highest index that any replica has applied
}

type proposed struct {
	id     core.EntryID
	op     linearizability.OpID
	before int32 // another proposal of the same index, + 1
	// allowed is what world.allowed returned then.
	allowed uint64
}

// grow makes room for n proposals.
func (l *ledger) grow(n int) {
	l.heads, l.entries = make([]int32, 0, n), make([]proposed, 0, n)
}

func (l *ledger) add(id core.EntryID, op linearizability.OpID, allowed uint64) {
	for len(l.heads) <= int(id.Index) {
		l.heads = append(l.heads, 0)
	}
	l.entries = append(l.entries, proposed{id, op, l.heads[id.Index], allowed})
	l.heads[id.Index] = int32(len(l.entries))
}

// find returns the proposal that became this entry, or nil.
func (l *ledger) find(id core.EntryID) *proposed {
	if int(id.Index) >= len(l.heads) {
		return nil
	}
	for at := l.heads[id.Index]; at != 0; at = l.entries[at-1].before {
		if l.entries[at-1].id == id {
			return &l.entries[at-1]
		}
	}
	return nil
}

// attempts returns, as text, the entries that an operation became: one for each time that
// a leader accepted it.
func (l *ledger) attempts(op linearizability.OpID) string {
	var ids []string
	for i := range l.entries {
		if e := &l.entries[i]; e.op == op {
			ids = append(ids, e.id.String())
		}
	}
	return strings.Join(ids, ", ")
}

// noteApplied records where an operation took effect, when its entry is
// applied for the first time.
func (w *world) noteApplied(h *host, e *core.Entry, time uint64) {
	if e.Index <= w.ledger.applied {
		return
	}
	w.ledger.applied = e.Index
	if m, ok := w.model.(linearizability.Timed); ok && m.Passes(e.Data) {
		w.history.Passed(uint64(e.Index), time)
	}
	p := w.ledger.find(e.EntryID)
	own := p == nil && w.ownCommands[string(e.Data)]
	w.inspector.AppliedFirst(h.machine.machine, own)
	if own {
		w.checkLogTime(h, e, 0)
		return
	}
	if p == nil {
		w.failAt(Safety, h.index, PropertyRequested, fmt.Sprintf("entry %v, %s, was applied, but no client asked for it", e.EntryID, w.describe(e.Data, nil)))
		return
	}
	w.checkLogTime(h, e, p.allowed)
	op := p.op
	c := appliedCommand{index: e.Index, time: time, op: op}
	if w.revisions != nil {
		c.revision = w.revisions.Revision(h.machine.machine)
	}
	w.applied = append(w.applied, c)
	if w.sessions != nil && w.sessions.Repeated(h.machine.machine) {
		w.repeats++
		return
	}
	w.history.Wrote(op, uint64(e.Index))
	if again := w.history.Op(op).Again; again != 0 {
		w.failAt(Safety, h.index, PropertyAppliedOnce, w.twiceText(op, again))
	}
}
