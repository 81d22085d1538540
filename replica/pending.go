package replica

import "github.com/seaworthy-raft/seaworthy/core"

// pending holds the proposals that this replica appended as leader and whose entries have not been passed to the state
// machine yet.
//
//	index    7       8        9       12
//	        tag a   tag b    tag c   tag d      (10 and 11 have no waiter)
//	         ^ the next one to be committed
//
// They are in index order, and the log has all their entries. Some may be of a term that has ended; see
// Replica.abandonUncertain.
type pending struct {
	queue ring[proposal]
	// handoverTicks is the time that a successor has left to commit them. It is zero unless one was asked to take over.
	handoverTicks uint32
}

// handoverElections is the longest time of a leadership transfer, in election timeouts.
const handoverElections = 10

type proposal struct {
	id  core.EntryID
	tag uint64
}

// add notes that tag waits for the entry id.
func (p *pending) add(id core.EntryID, tag uint64) {
	s := p.queue.push()
	s.id, s.tag = id, tag
}

// take removes the proposal that waits for the entry id and returns its tag. A proposal that
// waits for an earlier entry, or for a different entry at the same index, stays in front;
// overtaken reports that there is one.
func (p *pending) take(id core.EntryID) (tag uint64, waits, overtaken bool) {
	if p.queue.len() == 0 {
		return 0, false, false
	}
	f := p.queue.front()
	if f.id == id {
		return p.queue.pop().tag, true, false
	}
	return 0, false, f.id.Index <= id.Index
}

// abandonUncertain answers those proposals of a former leader with AnswerUnknown whose replies it cannot expect. It keeps
// the committed ones, which only wait for the state machine. After a transfer it also keeps the others for a while, because
// the successor has their entries and is about to commit them.
func (r *Replica) abandonUncertain() {
	commit := r.core.Status().Commit
	for range r.pending.queue.len() {
		p := *r.pending.queue.pop()
		term, _, ok := r.core.Position(p.id.Index)
		inLog := ok && term == p.id.Term && p.id.Index > r.handed // a snapshot has no replies
		if inLog && (p.id.Index <= commit || r.pending.handoverTicks > 0) {
			r.pending.add(p.id, p.tag)
			continue
		}
		r.answer = Answer{Tag: p.tag, Kind: AnswerUnknown, Leader: r.leader}
		r.host.Answer(&r.answer)
	}
}

// awaitsSuccessor reports whether proposals may wait for another leader to commit them.
func (r *Replica) awaitsSuccessor() bool {
	return r.pending.handoverTicks > 0 && r.pending.queue.len() > 0 && r.core.SoftState().Role != core.RoleLeader
}

// tickHandover ends the wait for a successor when its time is over.
func (r *Replica) tickHandover(ticks uint32) {
	waited := r.awaitsSuccessor()
	r.pending.handoverTicks -= min(r.pending.handoverTicks, ticks)
	if waited && r.pending.handoverTicks == 0 {
		r.abandonUncertain()
	}
}
