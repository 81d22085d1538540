package sim

import (
	"fmt"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// A read that cannot be answered is refused in time, so that its client can ask another replica. Nobody else would notice if it were
// not: clients have a patience of their own. A read waits at two places for 2 T of the replica's ticks at most, where T is its election
// timeout (docs/promises.md): at a follower for the leader's read index, and then for a state machine that has applied all that it has
// to see. Both are seen from outside: by the requests that the follower sends, and by the reads that the state machine gets.

// readWaits are the reads that a process has not answered, and since when, in its ticks, some have waited.
type readWaits struct {
	out     int // all of them
	queried int // those that the state machine has got
	// request is the latest request for a read index. The first read that waits for one does so since asked at the latest.
	request core.ReadID
	asked   uint64
	term    core.Term
	// sure is the term in which request is known to be the one that is out; zero: none. That is not known of one that is sent while the
	// replica is releasing what has waited for the disk: later ones may have overtaken it, or have been dropped.
	sure      core.Term
	releasing bool
	// stuck: there are reads that have their read index and are not with the state machine, and none has left them since.
	stuck bool
	since uint64
	// refused is when reads were refused last because one had waited for too long.
	refused uint64
}

// timedOut reports whether a read has waited there for as long as it may. Others that wait behind it are refused with it.
func (mon *replicaMonitor) timedOut() bool {
	now, least := mon.clock.Delivered, 2*uint64(min(mon.configured.own.election, mon.configured.agreed.election))
	if mon.layer != nil || mon.reads.refused == now {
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

// noteRead notes that the replica is asked for a read.
func (r *readWaits) noteRead(now uint64) {
	if r.out == r.queried {
		r.asked = now
	}
	r.out++
}

// noteRequest notes that a follower asks for a read index.
func (r *readWaits) noteRequest(m *core.Message, now uint64) {
	if id := m.ReadIndex.ID; id != r.request {
		r.request, r.asked = id, now
	}
	if r.sure = m.Term; r.releasing {
		r.sure = 0
	}
}

// noteQueries notes that the state machine has got reads.
func (r *readWaits) noteQueries(t *replica.Task) {
	if t.Kind == replica.TaskQuery {
		r.queried, r.stuck = t.Queries(), false
	}
}

// noteAnswer notes that a read was answered.
func (r *readWaits) noteAnswer(a *replica.Answer) {
	r.out--
	switch {
	case a.Kind != replica.AnswerRefused:
		r.queried--
	case a.Reason == core.RefusedTimeout:
		r.stuck = false
	}
}

// look notes how long reads have waited, before the next ticks. Followers' requests are counted as if they were reads, so it may overlook
// some.
func (r *readWaits) look(raft *core.Raft, now uint64) {
	s := raft.Status()
	if s.Term != r.term {
		r.term, r.asked = s.Term, now // a request has to wait until the term is durable
	}
	stuck := r.out-r.queried > s.ReadsWaiting
	if stuck && !r.stuck {
		r.since = now
	}
	r.stuck = stuck
}

// check fails the run if reads have waited for too long, after some ticks.
func (r *readWaits) check(h *host) {
	s := h.replica.Core().Status()
	now, told, agreed := h.clock.Delivered, uint64(h.configured.own.election), uint64(h.configured.agreed.election)
	if s.ReadsWaiting == 0 {
		r.asked = now
	}
	switch {
	case h.replica.Halted() != nil:
	case r.stuck && now-r.since >= 2*told && r.out-r.queried > s.ReadsWaiting:
		h.w.failAt(Safety, h.index, PropertyReadsRefused, fmt.Sprintf("a read has waited for the state machine for %d ticks, and the election timeout is %d", now-r.since, told))
	case s.Role == core.RoleFollower && s.ReadsWaiting > 0 && now-r.asked >= 2*max(told, agreed):
		h.w.failAt(Safety, h.index, PropertyReadsRefused, fmt.Sprintf("a read has waited for the leader for %d ticks, and the election timeout is %d", now-r.asked, max(told, agreed)))
	}
}
