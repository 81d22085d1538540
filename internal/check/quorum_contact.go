package check

import (
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/check/exempt"
	"github.com/seaworthy-raft/seaworthy/internal/check/spec"
)

// A leader without a responsive majority cannot commit, and another replica may already lead. So it must step down one
// election timeout after its last contact with a majority (CheckQuorum, dissertation §6.2), and its clients then try
// elsewhere.

// audience records when a leader last received a message from each replica, in its own ticks. Every member gets a full
// timeout from the moment at which the leader began to lead it. But the leader must not append a configuration whose
// majority is silent, because it could never commit it.
type audience struct {
	term    core.Term
	members core.EntryID
	elected uint64   // the tick of the first check in that term
	since   uint64   // the tick of the first check with those members
	heard   []uint64 // by position
	sent    []uint64 // by position: when the latest message that it has answered was sent, in ticks since the election
	looked  uint64   // the tick of the last check
}

// noteHeard records that leader i has received a message from replica k.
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

// checkLeaseMissed checks that a leader without a lease has a reason: its responses are too old, it has not committed
// an entry of its term, or it has sent TimeoutNow. Otherwise each lease read would needlessly cost a heartbeat round.
func (c *Checker) checkLeaseMissed(i int, driftPPM uint32) *violation {
	r, now := &c.replicas[i], c.ledFor(i)
	a := &r.audience
	least, most := c.view.ElectionTicks()
	term, _, _ := r.core.Position(r.st.Commit)
	if a.term != r.st.Term || term != r.st.Term {
		return nil
	}
	// A TimeoutNow voids the lease for the rest of the term, and a change of the timeouts suspends it.
	if least != most || c.terms.at(term).asked != 0 {
		return c.excuse(exempt.LeaseNotExpected)
	}
	r.core.Peers(func(p *core.Progress) {
		if k := c.position(p.ID); k >= 0 && (p.Lost || p.Missing || p.MissingBoot != 0) {
			a.sent[k] = 0 // not all responses from a replica with a damaged disk count
		}
	})
	const spare = 3 // ticks
	if spec.Quorum(c.configuration(i), func(id core.ReplicaID) bool {
		k := c.position(id)
		return k == i || (k >= 0 && a.sent[k] != 0 && c.leaseLasts(i, now-a.sent[k]+spare, driftPPM))
	}) {
		return c.violation(i, PropertyLeaseValidity,
			"it leads term %d and has no lease at tick %d of its leadership, although others have answered messages that it sent at ticks %v (by position); a lease lasts for %d ticks",
			r.st.Term, now, a.sent, c.view.LeaseTicks(i))
	}
	return nil
}

// checkAudience checks that a leader has had contact with a majority within an election timeout, including a majority
// of any new configuration that it appends.
func (c *Checker) checkAudience(i int, now uint64) *violation {
	r := &c.replicas[i]
	a := &r.audience
	a.looked = now
	_, most := c.view.ElectionTicks()
	if a.term != r.st.Term {
		clear(a.sent)
		a.term, a.members = r.st.Term, r.st.Configuration
		a.elected, a.since = now, now
		return nil
	}

	// inContact reports whether a quorum is in contact, if each replica counts as heard at the tick assumed.
	inContact := func(assumed uint64) bool {
		return spec.Quorum(c.configuration(i), func(id core.ReplicaID) bool {
			k := c.position(id)
			return k == i || (k >= 0 && now-max(a.heard[k], assumed) <= uint64(most))
		})
	}
	heard := inContact(a.elected)
	if !heard && inContact(a.since) {
		c.excuse(exempt.ContactAfterChange) // a new member gets a full timeout to respond
		heard = true
	}
	if a.members != r.st.Configuration {
		a.members, a.since = r.st.Configuration, now
	}
	if !heard {
		return c.violation(i, PropertyAudience,
			"it leads term %d at its tick %d, and last received messages at ticks %v (by position): no majority of %s for an election timeout of %d ticks",
			r.st.Term, now, a.heard, members(c.configuration(i)), most)
	}
	return nil
}
