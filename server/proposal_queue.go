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
// Proposals leave in order, except that one with a deadline can be set aside as late: if it has too little time for the
// backlog, or has already waited for a quarter of its time. Under lasting overload, every proposal would otherwise enter the
// log at its last moment. The late ones get their turn when no other waits, the newest first. A proposal that has not left
// near its deadline is refused.
type proposalQueue struct {
	waiting, late []*request
	bytes         uint64 // of both
	added         uint64 // the serial of the latest
	// canceled has the forwarded proposals that their callers have given up since the last sweep.
	canceled map[origin]struct{}
}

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
)

func (q *proposalQueue) len() int { return len(q.waiting) + len(q.late) }

func (q *proposalQueue) add(r *request) {
	q.added++
	r.serial = q.added
	r.place = placeQueued
	r.expiry = time.Time{}
	q.waiting = append(q.waiting, r)
	q.bytes += r.bytes()
}

// passed returns the serial up to which all proposals have left the queue, or are late.
func (q *proposalQueue) passed() uint64 {
	if len(q.waiting) == 0 {
		return q.added
	}
	return q.waiting[0].serial - 1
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
	n := 0
	for ; n < len(q.waiting) && gate.Open(); n++ {
		r := q.waiting[n]
		overdue := !r.expiry.IsZero() && gate.Now.After(r.lateAt)
		if overdue || !q.release(r, gate, out) {
			q.late = append(q.late, r)
		}
	}
	clear(q.waiting[:n])
	if n == len(q.waiting) {
		q.waiting = q.waiting[:0]
	} else {
		q.waiting = q.waiting[n:]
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

// release moves a proposal to out, unless it is late.
func (q *proposalQueue) release(r *request, gate *backpressure.Gate, out *turnout) (released bool) {
	switch {
	case r.isObsolete(gate.Now):
		out.refused = append(out.refused, r)
	case gate.InTime(r.deadline):
		gate.Admit()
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
			quarter := r.deadline.Sub(now) / 4
			r.lateAt = now.Add(quarter)
			r.expiry = r.deadline.Add(-min(quarter, reserveMax))
		}

		_, canceled := q.canceled[r.origin]
		if !canceled && !r.isObsolete(now) && (r.origin.conn == nil || !isClosed(r.origin.conn.Done())) {
			return false
		}
		q.remove(r)
		out.refused = append(out.refused, r)
		return true
	}
	q.waiting = slices.DeleteFunc(q.waiting, gone)
	q.late = slices.DeleteFunc(q.late, gone)
	q.canceled = nil
}

// drain empties the queue, and returns its proposals.
func (q *proposalQueue) drain() []*request {
	all := slices.Concat(q.waiting, q.late)
	for _, r := range all {
		r.place = placeOutside
	}
	*q = proposalQueue{added: q.added}
	return all
}
