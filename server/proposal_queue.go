package server

import (
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/server/internal/transport"
)

// proposalQueue holds the proposals of all callers, local and forwarded, until the log takes them. It is a piece of the
// inbox, whose lock guards it.
//
// Each replica has a lane for the proposals of its callers, which leave it in order. The lanes share the log by their bytes, as in
// start-time fair queueing, so that a bulk load at one replica does not shut out the callers of the others. A proposal is set
// aside as late if it has too little time for the backlog. The late ones get their turn when no other waits, the newest first. A
// proposal that has not left near its deadline is refused.
type proposalQueue struct {
	lanes  []lane
	turn   uint64 // that of the latest proposal that was admitted
	length int
	late   []*request
	bytes  uint64 // of all
	added  uint64 // the serial of the latest
	// machineBound is set if proposals have last waited for the state machine.
	machineBound bool
	// canceled has the forwarded proposals that their callers have given up since the last sweep.
	canceled map[origin]struct{}
}

// lane holds the proposals from one replica that are not late.
type lane struct {
	from    core.ReplicaID // see origin.peer
	waiting []*request
	taken   int    // of waiting; zero except during proposalQueue.take
	turn    uint64 // the lane with the lowest goes next; it grows by the cost of each admitted proposal

	// The backlog leaves room for the timeout of a recent light proposal, until timeoutEnd. It is zero if there is none.
	timeout, timeoutEnd time.Duration
	light               time.Time // the deadline of one that makeRoom has not seen yet
}

// origin identifies a forwarded request.
type origin struct {
	conn *transport.Conn // nil: the request is local
	id   uint64
}

// peer returns the replica that has forwarded the request, or zero.
func (o origin) peer() core.ReplicaID {
	if o.conn == nil {
		return 0
	}
	return o.conn.Peer()
}

// place says whether a proposal or a change can still be withdrawn.
type place uint8

const (
	placeOutside place = iota
	placeQueued
	placeWithdrawn // still in the queue, but never to enter the log
)

const (
	// A proposal is refused when a quarter of its time is left, or reserveMax if that is less. The refusal of a forwarded one
	// must reach the follower before the deadline, or its outcome would be unknown.
	reserveMax = time.Second
	// lightMemory is how long a lane expects another light proposal.
	lightMemory = 5 * time.Second
	// canceledMax bounds proposalQueue.canceled. Further proposals stay queued, which their unknown outcome allows.
	canceledMax = 1 << 16
	// commandCostBytes stands for the state machine's work on a command, so that small ones share the log by their number.
	commandCostBytes = 1 << 10
)

func (q *proposalQueue) len() int { return q.length }

// hasWaiting reports whether any proposal is not late.
func (q *proposalQueue) hasWaiting() bool { return q.len() > len(q.late) }

// all returns the proposals in a new slice.
func (q *proposalQueue) all() []*request {
	all := make([]*request, 0, q.length)
	for i := range q.lanes {
		all = append(all, q.lanes[i].waiting...)
	}
	return append(all, q.late...)
}

func (q *proposalQueue) add(r *request) {
	q.added++
	r.serial = q.added
	r.place = placeQueued
	r.expiry = time.Time{}
	q.bytes += r.bytes()
	q.length++

	l := q.laneOf(r.origin.peer())
	r.light = len(l.waiting) == 0 && l.turn < q.turn
	if r.light {
		l.light = r.deadline
	}
	l.turn = max(l.turn, q.turn) // a lane saves nothing up while it is idle

	// The state machine may need no longer for a large command than for a small one, so an empty lane forgets its debt for the
	// bytes. If disks or links are the limit, that debt is real, and a few large callers would otherwise take every turn.
	if len(l.waiting) == 0 && q.machineBound {
		l.turn = min(l.turn, q.turn+commandCostBytes)
	}
	l.waiting = append(l.waiting, r)
}

// laneOf returns the lane of a replica. A new one takes the place of an idle one, so that former members leave nothing behind.
func (q *proposalQueue) laneOf(from core.ReplicaID) *lane {
	free := len(q.lanes)
	for i := range q.lanes {
		l := &q.lanes[i]
		if l.from == from {
			return l
		}
		if len(l.waiting) == 0 && l.turn <= q.turn && l.timeout == 0 {
			free = i
		}
	}

	if free == len(q.lanes) {
		q.lanes = append(q.lanes, lane{})
	}
	q.lanes[free].from = from
	return &q.lanes[free]
}

// passed returns the serial up to which all proposals have left the queue, or are late.
func (q *proposalQueue) passed() uint64 {
	serial := q.added
	for _, l := range q.lanes {
		if len(l.waiting) > 0 {
			serial = min(serial, l.waiting[0].serial-1)
		}
	}
	return serial
}

// withdraw keeps a local request from entering the log, and reports whether it was still queued.
func (q *proposalQueue) withdraw(r *request) bool {
	if r.place != placeQueued {
		return false
	}
	r.place = placeWithdrawn
	return true
}

// cancel has the next sweep refuse a forwarded proposal, if that is still queued.
func (q *proposalQueue) cancel(o origin) {
	if q.len() == 0 || len(q.canceled) >= canceledMax {
		return
	}
	if q.canceled == nil {
		q.canceled = map[origin]struct{}{}
	}
	q.canceled[o] = struct{}{}
}

// turnout is what has left the queue in one iteration of the loop.
type turnout struct {
	admitted, refused []*request
}

// take moves the proposals that the intake admits to out.
func (q *proposalQueue) take(in *intake, out *turnout) {
	for i := range q.lanes {
		q.lanes[i].makeRoom(in)
	}

	for q.hasWaiting() && in.open() {
		l := q.nextLane()
		r := l.waiting[l.taken]
		l.taken++

		if !q.release(r, in, out) {
			q.late = append(q.late, r)
		}
	}
	for i := range q.lanes {
		q.lanes[i].dropTaken()
	}

	// If the newest has too little time, the earlier ones usually have even less.
	for last := len(q.late) - 1; last >= 0 && in.open() && q.release(q.late[last], in, out); last-- {
		q.late[last] = nil
		q.late = q.late[:last]
	}
	if q.len() == 0 {
		q.canceled = nil
	} else {
		q.machineBound = in.obstacle == overloadMachine
	}
}

// makeRoom keeps the other lanes from building a backlog for which the light callers of this one have no time.
func (l *lane) makeRoom(in *intake) {
	if in.now >= l.timeoutEnd {
		l.timeout = 0
	}
	if !l.light.IsZero() {
		// A much longer timeout is that of another client.
		if left := l.light.Sub(in.gate.Now); l.timeout <= 0 || left/2 < l.timeout {
			l.timeout = left
			l.timeoutEnd = in.now + lightMemory
		}
		l.light = time.Time{}
	}
	in.gate.MakeRoom(l.timeout)
}

// charge counts an admitted proposal against the share of its lane.
func (q *proposalQueue) charge(r *request) {
	l := q.laneOf(r.origin.peer())
	q.turn = max(q.turn, l.turn)
	l.turn = q.turn + r.bytes() + commandCostBytes
}

// nextLane returns the lane whose turn it is, or nil if all are empty.
func (q *proposalQueue) nextLane() (next *lane) {
	for i := range q.lanes {
		if l := &q.lanes[i]; l.taken < len(l.waiting) && (next == nil || l.turn < next.turn) {
			next = l
		}
	}
	return next
}

// dropTaken drops the proposals that have left the lane. An empty lane keeps its memory.
func (l *lane) dropTaken() {
	clear(l.waiting[:l.taken])
	if l.taken == len(l.waiting) {
		l.waiting = l.waiting[:0]
	} else {
		l.waiting = l.waiting[l.taken:]
	}
	l.taken = 0
}

// release moves a proposal to out, unless it is late.
func (q *proposalQueue) release(r *request, in *intake, out *turnout) (released bool) {
	switch {
	case r.isObsolete(in.gate.Now):
		out.refused = append(out.refused, r)
	case !in.inTime(r):
		return false
	case in.takes(r):
		out.admitted = append(out.admitted, r)
		q.charge(r)
	default:
		out.refused = append(out.refused, r)
	}
	q.remove(r)
	return true
}

func (q *proposalQueue) remove(r *request) {
	r.place = placeOutside
	q.bytes -= r.bytes()
	q.length--
}

func (r *request) isObsolete(now time.Time) bool {
	return r.place == placeWithdrawn || r.isExpired(now)
}

func (r *request) isExpired(now time.Time) bool { return !r.expiry.IsZero() && !now.Before(r.expiry) }

// sweep refuses the proposals that have expired, or whose callers are gone. Its time grows with the queue.
func (q *proposalQueue) sweep(in *intake, out *turnout) {
	now := in.gate.Now
	gone := func(r *request) bool {
		// Most proposals never wait, so only now is it worth reading the clock for them.
		if r.expiry.IsZero() && !r.deadline.IsZero() {
			r.expiry = r.deadline.Add(-min(r.deadline.Sub(now)/4, reserveMax))
		}
		if r.since == 0 {
			r.since = in.now
		}

		_, canceled := q.canceled[r.origin]
		if !canceled && !r.isObsolete(now) && !in.isOverdue(r) && (r.origin.conn == nil || !isClosed(r.origin.conn.Done())) {
			return false
		}
		q.remove(r)
		out.refused = append(out.refused, r)
		return true
	}
	for i := range q.lanes {
		q.lanes[i].waiting = slices.DeleteFunc(q.lanes[i].waiting, gone)
	}
	q.late = slices.DeleteFunc(q.late, gone)
	q.canceled = nil
}

// drain empties the queue, and returns its proposals.
func (q *proposalQueue) drain() []*request {
	all := q.all()
	for _, r := range all {
		r.place = placeOutside
	}
	*q = proposalQueue{added: q.added}
	return all
}
