package sim

import (
	"fmt"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/exempt"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// A read that cannot be answered must be refused in time, so that its client can try another replica. The history would
// not reveal a violation, because clients have their own timeouts. A read may wait for up to two election timeouts in
// each of two places: at a follower for the leader's read index, and then for the state machine to catch up. The
// monitor sees both from outside, in the follower's requests and in the queries that the state machine gets.

// readWaits tracks the unanswered reads of a process. Times are in the replica's ticks.
type readWaits struct {
	out     int // all unanswered reads
	queried int // those that were handed to the state machine
	// request is the latest ReadIndex request. The oldest read that waits for a read index has done so since asked, or
	// longer.
	request core.ReadID
	asked   uint64
	term    core.Term
	// sure is the term in which request is known to be the outstanding one, or zero. That is not known for a request
	// sent while the replica is releasing messages that waited for the disk, because later ones may have overtaken it
	// or been dropped.
	sure      core.Term
	releasing bool
	// overlapped is set once the process has overlapped reads, so that several requests may be outstanding.
	overlapped bool
	// stuck is true if some reads have their read index and wait for the state machine, and no read has left that group
	// since the tick since.
	stuck bool
	since uint64
	// refused is when reads were last refused with a timeout.
	refused uint64
	// fit is the latest argument of SetMachineFit. Reads may then wait for the state machine without a limit.
	fit bool
}

// timedOut reports whether a read has waited for the maximum time. The reads queued behind it are refused with it.
func (mon *replicaMonitor) timedOut() bool {
	now, least := mon.clock.Delivered, 2*uint64(min(mon.configured.own.election, mon.configured.agreed.election))
	if mon.layer != nil {
		mon.w.excuse(exempt.Layered) // the layer may be holding the answer to the read that has waited
		return true
	}
	if mon.reads.refused == now {
		return true
	}
	for i := range mon.w.requests.slots {
		if q := &mon.w.requests.slots[i]; q.out && q.read && int(q.host) == mon.index && now-q.ticks >= least {
			mon.reads.refused = now
			return true
		}
	}
	return false
}

// noteRead records that the replica has received a read.
func (r *readWaits) noteRead(now uint64) {
	if r.out == r.queried {
		r.asked = now
	}
	r.out++
}

// noteRequest records that a follower has sent a ReadIndex request.
func (r *readWaits) noteRequest(m *core.Message, now uint64) {
	if id := m.ReadIndex.ID; id != r.request {
		r.request, r.asked = id, now
	}
	r.sure = m.Term
	if r.releasing {
		r.sure = 0
	}
}

// passOverlapReads checks that the waiting reads get their round or request in this step, and that the earlier ones
// keep waiting.
func (mon *replicaMonitor) passOverlapReads() {
	r := mon.replica.Core()
	leads, asked, results := r.SoftState().Role == core.RoleLeader, mon.reads.asked, mon.results
	mon.replica.OverlapReads()
	mon.reads.asked = asked // the oldest read has waited no less than before
	mon.reads.overlapped = true

	if leads {
		mon.w.result.RoundsOverlapped++
	} else {
		mon.w.result.RequestsOverlapped++
	}
	if r.CanOverlapReads() || (mon.layer == nil && mon.results != results) {
		mon.fail(PropertyPromises, "it was told to overlap reads, and must begin a round for all that wait and answer none")
	}
}

// noteQueries records that reads were handed to the state machine.
func (r *readWaits) noteQueries(t *replica.Task) {
	if t.Kind == replica.TaskQuery {
		r.queried, r.stuck = t.Queries(), false
	}
}

// noteAnswer records that a read was answered.
func (r *readWaits) noteAnswer(a *replica.Answer) {
	r.out--
	switch {
	case a.Kind != replica.AnswerRefused:
		r.queried--
	case a.Reason == core.RefusedTimeout:
		r.stuck = false
	}
}

// look updates the waiting times before ticks are delivered. Requests of followers count as reads, so it may overlook
// some waiting reads.
func (r *readWaits) look(raft *core.Raft, now uint64) {
	s := raft.Status()
	if s.Term != r.term {
		r.term, r.asked = s.Term, now // a request must wait until the term is durable
	}
	stuck := r.out-r.queried > s.ReadsWaiting
	if stuck && !r.stuck {
		r.since = now
	}
	r.stuck = stuck
}

// check fails the run if reads have waited too long. It is called after ticks are delivered.
func (r *readWaits) check(h *host) {
	s := h.replica.Core().Status()
	now, told, agreed := h.clock.Delivered, uint64(h.configured.own.election), uint64(h.configured.agreed.election)
	if s.ReadsWaiting == 0 {
		r.asked = now
	}

	overdue := r.stuck && now-r.since >= 2*told && r.out-r.queried > s.ReadsWaiting
	if overdue && r.fit {
		h.w.excuse(exempt.ReadBehindFitMachine) // the host has said that the state machine makes progress
		overdue = false
	}
	switch {
	case h.replica.Halted() != nil:
	case overdue:
		h.w.failAt(Safety, h.index, PropertyReadsRefused, fmt.Sprintf(
			"a read has waited for the state machine for %d ticks, and the election timeout is %d", now-r.since, told))
	case s.Role == core.RoleFollower && s.ReadsWaiting > 0 && now-r.asked >= 2*max(told, agreed):
		h.w.failAt(Safety, h.index, PropertyReadsRefused, fmt.Sprintf(
			"a read has waited for the leader for %d ticks, and the election timeout is %d",
			now-r.asked, max(told, agreed)))
	}
}
