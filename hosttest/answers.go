package hosttest

import (
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// requests holds the latest request of each tag. Reads have tags of their own.
type requests struct {
	proposals map[uint64]proposal
	reads     map[uint64]read
	// refused has the tags whose client was told that its request had no effect.
	refused map[uint64]bool
	// arrived has the tags of the requests that Arrived has announced, and that the core has not got since.
	arrived map[uint64]bool
	// turnedAway has the tags whose latest request was refused while it was in arrived.
	turnedAway map[uint64]bool
	// unannounced is set once the core has got a proposal that Arrived has not announced.
	unannounced bool
}

func newRequests() requests {
	return requests{
		proposals:  map[uint64]proposal{},
		reads:      map[uint64]read{},
		refused:    map[uint64]bool{},
		arrived:    map[uint64]bool{},
		turnedAway: map[uint64]bool{},
	}
}

// proposal is a command, a membership change or a leadership request.
type proposal struct {
	entry    core.EntryID // from Ready.Accepted
	done     bool
	refusal  core.RefusalReason
	answered bool // its client has learned that the entry is committed
}

// pending reports whether the core has said nothing about the proposal.
func (q proposal) pending() bool { return q == proposal{} }

type read struct {
	confirmed bool
	index     core.Index
	// answered is Cluster.answered at the time of the request.
	answered core.Index
}

// Arrived announces that the host has received a client's read, and will serve it after the InputRead with this tag. Call
// it before that input. Reads may share an InputRead if all of them have arrived before it; each InputRead needs a tag
// that no unanswered read has. A host of package replica need not call Arrived for reads.
//
// A host may also announce its proposals and membership changes, under tags that no unanswered read has; see Refused. It
// must then announce each one, including a client's retry.
func (p *Process) Arrived(tag uint64) {
	if p == nil {
		return
	}
	defer p.cluster.unlock()
	if !p.lock() {
		return
	}
	p.cluster.seen[sawArrived] = true
	p.note(topicRequests, "a request arrives for tag %d", tag)

	delete(p.requests.turnedAway, tag)
	p.requests.arrived[tag] = true
}

// Replied takes the place of Answered, Refused and Read in a host of package replica. Call it with every Answer that the
// host gets, before a client learns of it. A host that refuses a proposal by itself still calls Refused.
func (p *Process) Replied(a *replica.Answer) {
	if p == nil {
		return
	}
	p.cluster.noteReplicaHost()

	switch {
	case a.Read: // the Replica has served it, under a tag of its own
	case a.Kind == replica.AnswerApplied:
		p.Answered(a.Tag)
	case a.Kind == replica.AnswerRefused:
		p.Refused(a.Tag)
	}
}

// Answered announces that a client is about to learn that its proposal, membership change or leadership request has
// succeeded. tag is the one that the core, or the Replica, got with that request.
func (p *Process) Answered(tag uint64) {
	if p == nil {
		return
	}
	c := p.cluster
	defer c.unlock()
	if !p.lock() {
		return
	}
	c.seen[sawAnswered] = true
	c.checked[checkedAnswers]++

	const success = "the host reports success for tag %d, but "
	q, known := p.requests.proposals[tag]
	e, committed := c.committed[q.entry.Index]
	switch {
	case !known:
		p.fail(trueOutcomes, success+"the core got no proposal with that tag. For a read, a host of package core "+
			"calls Read. A host of package replica passes each Answer to Replied, which looks at Answer.Read", tag)
	case q.done:
	case q.refusal != core.RefusedNone:
		p.fail(trueOutcomes, success+"the core has refused it: %v", tag, q.refusal)
	case !committed:
		p.fail(trueOutcomes, success+"its entry %v is not committed", tag, q.entry)
	case e.EntryID != q.entry:
		p.fail(trueOutcomes, success+"its entry %v was replaced by %v", tag, q.entry, e.EntryID)
	default:
		c.answered = max(c.answered, q.entry.Index)
		q.answered = true
		p.requests.proposals[tag] = q
	}
}

// Refused announces that a client is about to learn that its proposal or membership change had no effect, and is safe
// to retry. tag is as in Answered. An unknown outcome needs no call, and neither does a read that has failed.
//
// If the host itself refuses a request that Arrived has announced, the core must not get that tag until it arrives again.
// In all other cases, a later proposal with the same tag counts as a new request. So does a refusal after Answered,
// unless the host announces all its proposals.
func (p *Process) Refused(tag uint64) {
	if p == nil {
		return
	}
	c := p.cluster
	defer c.unlock()
	if !p.lock() {
		return
	}
	c.seen[sawRefused] = true
	c.checked[checkedAnswers]++

	q, proposed := p.requests.proposals[tag]
	if asked, isRead := p.requests.reads[tag]; isRead && !asked.confirmed && (!proposed || q.answered) {
		return // it is a read that has failed, and a later proposal may have the same tag
	}
	p.note(topicRequests, "the host reports that tag %d had no effect", tag)
	if p.requests.arrived[tag] {
		delete(p.requests.arrived, tag)
		p.requests.turnedAway[tag] = true
		return // q belongs to an earlier request
	}
	if q.answered && p.requests.unannounced {
		return // a new request may have the tag, and this host would not have announced it
	}
	p.requests.refused[tag] = true

	entry := q.entry
	if entry.Index == 0 {
		return // it has not entered the log
	}

	const refusal = "the host reports that tag %d had no effect, but its entry %v "
	e, committed := c.committed[entry.Index]
	switch {
	case committed && e.EntryID == entry:
		p.fail(trueOutcomes, refusal+"is committed", tag, entry)
	case !committed && c.commitTerm <= entry.Term:
		p.fail(trueOutcomes, refusal+"may still be committed", tag, entry)
	}
}

// Read announces that the host is about to query its state machine for the InputRead with this tag. It is for hosts of
// the bare core: package replica serves reads itself.
func (p *Process) Read(tag uint64) {
	if p == nil {
		return
	}
	defer p.cluster.unlock()
	if !p.lock() {
		return
	}
	p.cluster.seen[sawRead] = true
	p.cluster.checked[checkedReads]++

	const serves = "the host serves read %d from the state at entry %d, but "
	q, current := p.requests.reads[tag], p.readable()
	switch {
	case !q.confirmed:
		p.fail(readsCurrent, serves+"Ready.Reads has not confirmed it", tag, current)
	case p.requests.arrived[tag]:
		p.fail(readsCurrent, serves+"a read with that tag has arrived after its InputRead", tag, current)
	case current < q.index:
		p.fail(readsCurrent, serves+"its read index is %d", tag, current, q.index)
	case current < q.answered:
		p.fail(readsCurrent, serves+"a client had learned of entry %d before the read began", tag, current, q.answered)
	case p.machine.current() < q.index:
		p.failIfAnnounced(&p.member.applies, readsCurrent, serves+"its read index is %d", tag, p.machine.current(), q.index)
	}
}

// readable returns the entry up to which a read sees the state. Without calls of Applied, that is at most what the core
// has delivered.
func (p *Process) readable() core.Index {
	if p.member.applies.made {
		return p.machine.current()
	}
	return max(p.machine.delivered, p.machine.ahead)
}

// noteRequests records the requests of an input.
func (p *Process) noteRequests(in *core.Input) {
	switch in.Kind {
	case core.InputPropose:
		for i := range in.Proposals {
			p.noteProposal(in.Proposals[i].Tag)
		}
	case core.InputChange:
		p.noteProposal(in.Tag)
	case core.InputTransfer, core.InputCampaign, core.InputResign:
		delete(p.requests.refused, in.Tag) // these add no entry, so a repetition does no harm
		delete(p.requests.arrived, in.Tag)
		p.requests.proposals[in.Tag] = proposal{}
	case core.InputRead:
		p.note(topicRequests, "the core gets read %d", in.Tag)
		delete(p.requests.arrived, in.Tag)
		p.requests.reads[in.Tag] = read{answered: p.cluster.answered}
	}
}

// noteProposal records a command or a membership change, and checks that its client has not been refused.
func (p *Process) noteProposal(tag uint64) {
	r := &p.requests
	if r.turnedAway[tag] {
		p.fail(trueOutcomes, "the core gets a proposal with tag %d, but the host has reported that it had no effect. "+
			"If this is a new request, announce it with Arrived", tag)
	}

	r.unannounced = r.unannounced || !r.arrived[tag]
	delete(r.turnedAway, tag)
	delete(r.refused, tag)
	delete(r.arrived, tag)
	r.proposals[tag] = proposal{}
}

// noteOutcomes records what the latest step says about requests.
func (p *Process) noteOutcomes() {
	r, out, seen := &p.requests, &p.out, &p.cluster.seen
	for _, a := range out.Accepted {
		p.note(topicRequests, "the core accepts tag %d as entry %v", a.Tag, a.ID)
		if r.refused[a.Tag] {
			p.fail(trueOutcomes, "the core accepts tag %d as entry %v, but the host has reported that it had no effect", a.Tag, a.ID)
		}
		r.proposals[a.Tag] = proposal{entry: a.ID}
	}
	for _, d := range out.Done {
		r.proposals[d.Tag] = proposal{done: true}
	}
	for _, f := range out.Refusals {
		p.note(topicRequests, "the core refuses tag %d: %v", f.Tag, f.Reason)
		// The tag may be that of a read, and a proposal with the same tag has an outcome already.
		q, known := r.proposals[f.Tag]
		if known && q.pending() {
			r.proposals[f.Tag] = proposal{refusal: f.Reason}
		}
	}

	for _, confirmed := range out.Reads {
		p.note(topicRequests, "the core confirms read %d at index %d", confirmed.Tag, confirmed.Index)
		r.reads[confirmed.Tag] = read{confirmed: true, index: confirmed.Index, answered: r.reads[confirmed.Tag].answered}
		seen[sawReadConfirmed] = true
		seen[sawReadWait] = seen[sawReadWait] || confirmed.Index > p.readable()
	}

	if out.LostLeadership {
		p.note(topicRequests, "the core loses its leadership")
		status := p.raft.Status()
		seen[sawProposalOrphaned] = seen[sawProposalOrphaned] || status.Commit < status.Last.Index || out.Truncate != 0
	}
}
