package server

import (
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/server/internal/backpressure"
	"github.com/seaworthy-raft/seaworthy/server/internal/transport"
)

// proposalQueue holds the proposals of all callers, local and forwarded, until the log takes them. It is a piece of the
// inbox, whose lock guards it.
//
// Local and forwarded proposals share the log by their bytes, so that a bulk load at the leader does not shut out the callers of
// its followers. Those of each kind leave in order, and none overtakes one without a deadline. A proposal is set aside as late if
// it has too little time for the backlog. The late ones get their turn when no other waits, the newest first. A proposal that
// has not left near its deadline is refused.
type proposalQueue struct {
	waiting [lanes][]*request
	lead    int64 // by how many bytes the local lane has been preferred while both were in use
	patient int   // the proposals without a deadline
	late    []*request
	bytes   uint64 // of all
	added   uint64 // the serial of the latest
	// canceled has the forwarded proposals that their callers have given up since the last sweep.
	canceled map[origin]struct{}
}

// The lanes of proposalQueue.waiting.
const (
	laneLocal = iota
	laneForwarded
	lanes
)

// origin identifies a forwarded request.
type origin struct {
	conn *transport.Conn // nil: the request is local
	id   uint64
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
	// canceledMax bounds proposalQueue.canceled. Further proposals stay queued, which their unknown outcome allows.
	canceledMax = 1 << 16
	// commandCostBytes stands for the state machine's work on a command, so that small ones share the log by their number.
	commandCostBytes = 1 << 10
)

func (q *proposalQueue) len() int {
	return len(q.waiting[laneLocal]) + len(q.waiting[laneForwarded]) + len(q.late)
}

// hasWaiting reports whether any proposal is not late.
func (q *proposalQueue) hasWaiting() bool { return q.len() > len(q.late) }

// all returns the proposals in a new slice.
func (q *proposalQueue) all() []*request {
	return slices.Concat(q.waiting[laneLocal], q.waiting[laneForwarded], q.late)
}

func (q *proposalQueue) add(r *request) {
	q.added++
	r.serial = q.added
	r.place = placeQueued
	r.expiry = time.Time{}
	q.bytes += r.bytes()
	if r.deadline.IsZero() {
		q.patient++
	}

	lane := laneLocal
	if r.origin.conn != nil {
		lane = laneForwarded
	}
	q.waiting[lane] = append(q.waiting[lane], r)
}

// passed returns the serial up to which all proposals have left the queue, or are late.
func (q *proposalQueue) passed() uint64 {
	serial := q.added
	for _, lane := range q.waiting {
		if len(lane) > 0 {
			serial = min(serial, lane[0].serial-1)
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

// take moves the proposals that the gate admits to out.
func (q *proposalQueue) take(gate *backpressure.Gate, out *turnout) {
	var taken [lanes]int
	for left := q.len() - len(q.late); left > 0 && gate.Open(); left-- {
		lane := q.nextLane(&taken)
		r := q.waiting[lane][taken[lane]]
		taken[lane]++

		admitted := len(out.admitted)
		if !q.release(r, gate, out) {
			q.late = append(q.late, r)
		}
		if len(out.admitted) > admitted {
			q.charge(lane, r)
		}
	}
	for lane, n := range taken {
		q.waiting[lane] = withoutFirst(q.waiting[lane], n)
	}

	// If the newest has too little time, the earlier ones usually have even less.
	for last := len(q.late) - 1; last >= 0 && gate.Open() && q.release(q.late[last], gate, out); last-- {
		q.late[last] = nil
		q.late = q.late[:last]
	}
	if q.len() == 0 {
		q.canceled = nil
	}
}

// nextLane returns the lane whose turn it is, given how many have been taken from each. One of them must have more.
func (q *proposalQueue) nextLane(taken *[lanes]int) int {
	local, forwarded := q.waiting[laneLocal][taken[laneLocal]:], q.waiting[laneForwarded][taken[laneForwarded]:]
	var isLocal bool
	switch {
	case len(local) == 0 || len(forwarded) == 0:
		isLocal = len(local) > 0
		q.lead = 0 // a lane saves nothing up while it is idle
	case q.patient > 0:
		isLocal = local[0].serial < forwarded[0].serial
		q.lead = 0
	default:
		isLocal = q.lead < 0
	}

	if isLocal {
		return laneLocal
	}
	return laneForwarded
}

// charge counts an admitted proposal against the share of its lane.
func (q *proposalQueue) charge(lane int, r *request) {
	cost := int64(r.bytes()) + commandCostBytes
	if lane == laneForwarded {
		cost = -cost
	}
	q.lead += cost
}

// withoutFirst drops the first n requests of a lane. An empty lane keeps its memory.
func withoutFirst(lane []*request, n int) []*request {
	clear(lane[:n])
	if n == len(lane) {
		return lane[:0]
	}
	return lane[n:]
}

// release moves a proposal to out, unless it is late.
func (q *proposalQueue) release(r *request, gate *backpressure.Gate, out *turnout) (released bool) {
	switch {
	case r.isObsolete(gate.Now):
		out.refused = append(out.refused, r)
	case gate.InTime(r.deadline):
		gate.Admit(r.bytes())
		out.admitted = append(out.admitted, r)
	default:
		return false
	}
	q.remove(r)
	return true
}

func (q *proposalQueue) remove(r *request) {
	r.place = placeOutside
	q.bytes -= r.bytes()
	if r.deadline.IsZero() {
		q.patient--
	}
}

func (r *request) isObsolete(now time.Time) bool {
	return r.place == placeWithdrawn || r.isExpired(now)
}

func (r *request) isExpired(now time.Time) bool { return !r.expiry.IsZero() && !now.Before(r.expiry) }

// sweep refuses the proposals that have expired, or whose callers are gone. Its time grows with the queue.
func (q *proposalQueue) sweep(now time.Time, out *turnout) {
	gone := func(r *request) bool {
		// Most proposals never wait, so only now is it worth reading the clock for them.
		if r.expiry.IsZero() && !r.deadline.IsZero() {
			r.expiry = r.deadline.Add(-min(r.deadline.Sub(now)/4, reserveMax))
		}

		_, canceled := q.canceled[r.origin]
		if !canceled && !r.isObsolete(now) && (r.origin.conn == nil || !isClosed(r.origin.conn.Done())) {
			return false
		}
		q.remove(r)
		out.refused = append(out.refused, r)
		return true
	}
	for lane := range q.waiting {
		q.waiting[lane] = slices.DeleteFunc(q.waiting[lane], gone)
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
