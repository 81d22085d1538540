package replica

import "github.com/seaworthy-raft/seaworthy/core"

// pending holds the proposals that this replica appended as leader and whose entries have not been passed to the state
// machine yet.
//
//	index    7       8        9       12
//	        tag a   tag b    tag c   tag d      (10 and 11 have no waiter)
//	         ^ the next one to be committed
//
// They are in index order. All were accepted in the same term, because a replica abandons them when it loses
// leadership.
type pending struct {
	queue ring[proposal]
}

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
