package check

import (
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/progress"
)

// A leader that no majority answers can commit nothing, and another may lead already. So it steps down an election timeout after it last heard a majority
// (dissertation §6.2), and its clients look elsewhere.

// audience is whom a leader has heard, and when, in its own ticks. All have a full timeout from the moment when it began to lead these members; but it must
// not have appended a configuration whose majority was silent, because it could never commit that.
type audience struct {
	term    core.Term
	members core.EntryID
	since   uint64
	heard   []uint64 // by position
	sent    []uint64 // by position: when the latest message that each has answered was sent, in ticks since it leads
	looked  uint64   // it was checked at this tick
}

// noteHeard notes that leader i hears of replica k.
func (c *Checker) noteHeard(i, k int, m *core.Message) {
	r := &c.replicas[i]
	if k < 0 || m.Term != r.st.Term {
		return
	}
	a := &r.audience
	a.heard[k] = c.view.Ticks(i)
	if m.Kind == core.KindAppendEntriesResponse && a.term == m.Term {
		a.sent[k] = max(a.sent[k], m.AppendEntriesResponse.Sent)
	}
}

// checkLeaseMissed: a leader without a lease has a reason for that: its answers are too old, its term is not open yet, or it has asked another replica
// to take over. Otherwise each read by lease costs a round.
func (c *Checker) checkLeaseMissed(i int, driftPPM uint32) *violation {
	r, now := &c.replicas[i], c.ledFor(i)
	a := &r.audience
	least, most := c.view.ElectionTicks()
	term, _, _ := r.core.Position(r.st.Commit)
	if a.term != r.st.Term || term != r.st.Term || least != most || c.terms.at(term).asked != 0 {
		return nil
	}
	r.core.Peers(func(p *progress.Progress) {
		if k := c.position(p.ID); k >= 0 && (p.Lost || p.Missing || p.MissingBoot != 0) {
			a.sent[k] = 0 // not all answers of a damaged disk count
		}
	})
	const spare = 3 // ticks
	if quorum(c.configuration(i), func(id core.ReplicaID) bool {
		k := c.position(id)
		return k == i || k >= 0 && a.sent[k] != 0 && c.leaseLasts(i, now-a.sent[k]+spare, driftPPM)
	}) {
		return c.violation(i, PropertyLeaseValidity, "it leads term %d and has no lease at tick %d of its leadership, although others have answered messages that it sent at ticks %v (by position); a lease lasts for %d ticks",
			r.st.Term, now, a.sent, c.view.LeaseTicks(i))
	}
	return nil
}

// checkAudience: a leader has heard a majority within an election timeout, and of new members too when it appends them.
func (c *Checker) checkAudience(i int, now uint64) *violation {
	r := &c.replicas[i]
	a := &r.audience
	a.looked = now
	_, most := c.view.ElectionTicks()
	heard := a.term != r.st.Term || quorum(c.configuration(i), func(id core.ReplicaID) bool {
		k := c.position(id)
		return k == i || k >= 0 && now-max(a.heard[k], a.since) <= uint64(most)
	})
	if a.term != r.st.Term || a.members != r.st.Configuration {
		if a.term != r.st.Term {
			clear(a.sent)
		}
		a.term, a.members, a.since = r.st.Term, r.st.Configuration, now
	}
	if !heard {
		return c.violation(i, PropertyAudience, "it leads term %d at its tick %d, and has heard others at ticks %v (by position): no majority of %s for an election timeout of %d ticks",
			r.st.Term, now, a.heard, members(c.configuration(i)), most)
	}
	return nil
}
